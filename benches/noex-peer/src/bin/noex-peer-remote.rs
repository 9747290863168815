//! noex between two processes, with a secret and its defaults: encryption, flow control, a bounded
//! mailbox, a deadline of 5 s for each call. The counter is found by name, and called by pid.

use std::sync::{Arc, LazyLock, Once, OnceLock};
use std::time::Duration;

use harness::{Remote, arg, ready, remote_main, tokio_builder};
use noex::prelude::*;
use noex::process::LocalNode;
use noex::{Bytes, CastError};
use noex_peer::Traced;
use tokio::runtime::Runtime;

/// Every thread of the runtime belongs to this node, as with `#[noex::main]`.
static NODE: LazyLock<Arc<OnceLock<LocalNode>>> = LazyLock::new(Arc::default);

struct Counter {
    sum: u64,
    received: u64,
}

#[noex::server(protocol = "bench.Counter")]
impl Counter {
    fn init() -> Self {
        Self {
            sum: 0,
            received: 0,
        }
    }

    #[call]
    fn add(&mut self, value: u64) -> u64 {
        self.sum += value;
        self.sum
    }

    #[call]
    fn take_received(&mut self) -> u64 {
        std::mem::take(&mut self.received)
    }

    #[call]
    async fn hang(&mut self) {
        std::future::pending().await
    }

    #[cast]
    fn data(&mut self, payload: Bytes) {
        self.received += payload.len() as u64;
    }
}

#[derive(Clone)]
struct Client {
    _node: Node,
    counter: ServerRef<Counter>,
}

impl Remote for Client {
    const NAME: &'static str = "noex";

    async fn serve(port: u16) {
        let _node = start_node(ClusterConfig::new("server").port(port)).await;
        let started = Counter::start(()).name(Global("counter")).await;
        let _counter = started.expect("the counter starts");
        ready();
        std::future::pending().await
    }

    async fn connect(port: u16) -> Self {
        let seed = format!("127.0.0.1:{port}");
        let node = start_node(ClusterConfig::new("client").port(0).seed(seed)).await;
        let holder = Global("counter").wait_for_holder().await;
        Self {
            _node: node,
            counter: ServerRef::from_pid(holder.expect("the counter has its name")),
        }
    }

    async fn call(&self, value: u64) -> u64 {
        loop {
            match self.counter.add(value).await {
                Err(CallError::Full) => back_off().await,
                reply => return reply.expect("the counter replies"),
            }
        }
    }

    async fn cast(&self, payload: Vec<u8>) {
        static WARNING: Once = Once::new();
        let payload = Bytes::from(payload);
        let mut message = CounterCast::Data { payload };
        loop {
            match self.counter.cast_wait(message).await {
                Ok(()) => return,
                Err(CastError::Full(refused)) => message = refused,
                // The harness counts the cast as lost.
                Err(error) => return WARNING.call_once(|| eprintln!("noex: cast failed: {error}")),
            }
            back_off().await;
        }
    }

    async fn take_received(&self) -> u64 {
        loop {
            match self.counter.take_received().await {
                Err(CallError::Full) => back_off().await,
                reply => return reply.expect("the counter replies"),
            }
        }
    }

    async fn down(&self) {
        self.counter.ended().await;
    }

    fn unanswered_call(&self) -> Option<impl Future<Output = ()> + Send> {
        Some(async {
            let lost = CallError::NoConnection { sent: true };
            assert_eq!(self.counter.hang().await, Err(lost));
        })
    }

    fn runtime(name: &str) -> Runtime {
        let bind = || LocalNode::bind_thread(Arc::clone(&NODE));
        bind();
        let built = tokio_builder(name).on_thread_start(bind).build();
        built.expect("the runtime starts")
    }
}

async fn start_node(config: ClusterConfig) -> Node {
    let secret = Secret::new("a secret that is only used for benchmarks");
    let config = config.listen("127.0.0.1").secret(secret);
    let node = Node::start(config).await.expect("the node starts");
    NODE.get_or_init(|| node.local().clone());
    node
}

async fn back_off() {
    static WARNING: Once = Once::new();
    WARNING.call_once(|| eprintln!("noex: a message was refused with Full, retrying"));
    tokio::time::sleep(Duration::from_millis(1)).await;
}

fn main() {
    match arg("--variant").as_deref() {
        Some("traced") => remote_main::<Traced<Client, false>>(),
        Some("exported") => remote_main::<Traced<Client, true>>(),
        _ => remote_main::<Client>(),
    }
}
