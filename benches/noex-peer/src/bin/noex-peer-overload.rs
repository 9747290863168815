//! noex with its defaults, except for the length of the time-out. The variant `fail` also sets
//! `fail_on_overload`.

use std::time::Duration;

use harness::{Overload, arg, overload_main, work};
use noex::prelude::*;
use noex::process::LocalNode;

struct Worker;

#[noex::server]
impl Worker {
    fn init() -> Self {
        Self
    }

    #[call]
    fn work(&mut self) {
        work();
    }
}

struct Peer<const FAILS: bool> {
    worker: ServerRef<Worker>,
    _node: LocalNode,
}

impl<const FAILS: bool> Overload for Peer<FAILS> {
    const NAME: &'static str = if FAILS { "noex:fail" } else { "noex" };

    async fn start() -> Self {
        let node = LocalNode::start("peer@127.0.0.1:1".parse().expect("it is an id"));
        node.fail_on_overload(FAILS);
        Self {
            worker: Worker::start(()).on(&node).await.expect("it starts"),
            _node: node,
        }
    }

    async fn call(&self, timeout: Duration) -> bool {
        self.worker.work().timeout(timeout).await.is_ok()
    }
}

fn main() {
    match arg("--variant").as_deref() {
        Some("fail") => overload_main::<Peer<true>>(),
        _ => overload_main::<Peer<false>>(),
    }
}
