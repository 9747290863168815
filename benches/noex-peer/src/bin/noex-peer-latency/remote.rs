//! A quiet server that another node calls, and its busy neighbours.

use harness::latency::{BACKLOG, Handler, PATIENCE, RemoteServer};
use noex::prelude::*;

use crate::node;

struct Quiet;

#[noex::server(protocol = "bench.Quiet")]
impl Quiet {
    fn init() -> Self {
        Self
    }

    #[call]
    fn handled(&self) -> u64 {
        harness::latency::handled()
    }
}

struct Busy(Handler);

#[noex::server(local)]
impl Busy {
    fn init(handler: Handler) -> Self {
        Self(handler)
    }

    #[cast]
    fn fill(&self, cx: &mut Context<Self>) {
        for _ in 0..BACKLOG {
            cx.this().work().expect("the backlog fits");
        }
    }

    #[cast]
    fn work(&mut self, cx: &mut Context<Self>) {
        self.0.run();
        cx.this().work().expect("the backlog fits");
    }
}

#[derive(Clone)]
pub struct Client(ServerRef<Quiet>);

impl RemoteServer for Client {
    async fn listen(port: u16) {
        node::listen(port).await;
        let start = Quiet::start(()).name(Global("quiet"));
        start.await.expect("the server starts");
    }

    async fn start_busy(handler: Handler) {
        let busy = Busy::start(handler).await.expect("the server starts");
        busy.fill().expect("the mailbox is empty");
    }

    async fn connect(port: u16) -> Self {
        node::join(port).await;
        let holder = Global("quiet").wait_for_holder().await;
        Self(ServerRef::from_pid(holder.expect("the node runs")))
    }

    async fn call(&self) -> u64 {
        let call = self.0.handled().timeout(PATIENCE);
        call.await.expect("the server replies")
    }
}
