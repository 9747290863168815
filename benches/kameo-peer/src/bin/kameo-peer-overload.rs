//! kameo 0.22, default features. Its mailbox is bounded at 64. It has one time-out for the wait for
//! room, and another one for the reply, so each gets half of the time.

use std::time::Duration;

use harness::{Overload, overload_main, work};
use kameo::prelude::*;

#[derive(Actor)]
struct Worker;
struct Work;

impl Message<Work> for Worker {
    type Reply = ();

    async fn handle(&mut self, _: Work, _: &mut Context<Self, ()>) {
        work();
    }
}

struct Peer(ActorRef<Worker>);

impl Overload for Peer {
    const NAME: &'static str = "kameo";

    async fn start() -> Self {
        Self(Worker::spawn(Worker))
    }

    async fn call(&self, timeout: Duration) -> bool {
        let ask = self.0.ask(Work).mailbox_timeout(timeout / 2);
        ask.reply_timeout(timeout / 2).await.is_ok()
    }
}

fn main() {
    overload_main::<Peer>();
}
