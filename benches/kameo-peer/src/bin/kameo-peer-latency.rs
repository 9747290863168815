//! kameo 0.22, default features. Its mailbox is bounded at 64, and `tell` waits for room.

use harness::latency::{Bench, Casts, Server};
use kameo::prelude::*;

#[derive(Actor)]
struct Quiet;
struct Ping;

impl Message<Ping> for Quiet {
    type Reply = ();

    async fn handle(&mut self, _: Ping, _: &mut Context<Self, ()>) {}
}

#[derive(Clone)]
struct Peer(ActorRef<Quiet>);

impl Server for Peer {
    async fn start() -> Self {
        Self(Quiet::spawn(Quiet))
    }

    async fn call(&self) {
        self.0.ask(Ping).await.expect("the actor replies");
    }
}

impl Casts for Peer {
    async fn cast_wait(&self) {
        self.0.tell(Ping).await.expect("the actor runs");
    }
}

fn main() {
    let bench = Bench::new("kameo");
    match bench.input() {
        "T0.local" => bench.quiet_node::<Peer>(),
        "T1" => bench.loop_of_casts::<Peer>(),
        input => panic!("unknown figure: {input}"),
    }
    bench.exit();
}
