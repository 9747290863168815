//! ractor 0.16, default features. Its mailbox is unbounded, so it has no cast that waits.

use std::time::Instant;

use harness::latency::{Bench, Server, Timers, count_timer};
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};

struct Quiet;

enum Message {
    Call(RpcReplyPort<()>),
    Timer,
}

// With the feature `cluster`, ractor does not implement this for all types.
#[cfg(feature = "remote")]
impl ractor::Message for Message {}

impl Actor for Quiet {
    type Msg = Message;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Message>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle(
        &self,
        _: ActorRef<Message>,
        message: Message,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Call(reply) => reply.send(())?,
            Message::Timer => count_timer(),
        }
        Ok(())
    }
}

#[derive(Clone)]
struct Peer(ActorRef<Message>);

impl Server for Peer {
    async fn start() -> Self {
        Self(Actor::spawn(None, Quiet, ()).await.expect("it starts").0)
    }

    async fn call(&self) {
        let result = self.0.call(Message::Call, None).await;
        assert!(result.is_ok_and(|reply| reply.is_success()));
    }
}

impl Timers for Peer {
    async fn set_timers(&self, count: u64, due: Instant) {
        for number in 0..count {
            let delay = due.saturating_duration_since(Instant::now());
            self.0.send_after(delay, || Message::Timer);
            // The delay of a timer only begins once its task has run.
            if number % 32 == 0 {
                tokio::task::yield_now().await;
            }
        }
    }
}

fn main() {
    let bench = Bench::new("ractor");
    match bench.input() {
        "T0.local" => bench.quiet_node::<Peer>(),
        "T4.many" | "T4.few" => bench.timers::<Peer>(),
        input => panic!("unknown figure: {input}"),
    }
    bench.exit();
}
