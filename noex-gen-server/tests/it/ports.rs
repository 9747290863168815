//! The port of a server that has ended.
//!
//! No test of this program may start another one, which would keep the port open for a moment.

use std::future::pending;
use std::net::TcpListener;

use noex_core::{ExitReason, LocalNode};
use noex_gen_server::{Context, Flow, GenServer};
use noex_testkit::free_port;
use noex_testkit::memory::id;

struct Acceptor;

impl GenServer for Acceptor {
    type Args = u16;
    type Call = ();
    type Cast = ();

    async fn init(port: u16, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        let listener = TcpListener::bind(("127.0.0.1", port)).map_err(ExitReason::error)?;
        cx.spawn(async move {
            pending::<()>().await;
            drop(listener);
        });
        Ok(Self)
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn contract_c89_the_port_of_a_task_is_free_after_the_stop_of_its_server() {
    let node = LocalNode::start(id(1));
    let port = free_port();
    for _ in 0..200 {
        let server = Acceptor::start(port).on(&node).await.unwrap();
        server.stop().await.unwrap();
    }
}
