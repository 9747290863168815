//! kameo with its defaults, and an `Actor::next` that selects on the events and the mailbox.
//!
//! `next` can only return a signal of the mailbox, so it handles the events in a loop of its own. As
//! in the floor's `biased` loop, a source that is always ready starves the mailbox.

use harness::{Events, Meter, events_main};
use kameo::error::Infallible;
use kameo::mailbox::{MailboxReceiver, Signal};
use kameo::prelude::*;

struct Metering(Meter);

impl Actor for Metering {
    type Args = Meter;
    type Error = Infallible;

    async fn on_start(meter: Meter, _: ActorRef<Self>) -> Result<Self, Infallible> {
        Ok(Self(meter))
    }

    async fn next(
        &mut self,
        _: WeakActorRef<Self>,
        mailbox: &mut MailboxReceiver<Self>,
    ) -> Result<Option<Signal<Self>>, Infallible> {
        loop {
            tokio::select! {
                biased;
                _ = &mut self.0.stop => return Ok(None),
                Some(reading) = self.0.readings.recv() => self.0.handle(reading),
                signal = mailbox.recv() => return Ok(signal),
            }
        }
    }
}

struct Sum;

impl Message<Sum> for Metering {
    type Reply = u64;

    async fn handle(&mut self, _: Sum, _: &mut Context<Self, u64>) -> u64 {
        self.0.sum()
    }
}

struct Kameo;

impl Events for Kameo {
    const NAME: &'static str = "kameo";
    type Actor = ActorRef<Metering>;

    async fn start(meter: Meter) -> Self::Actor {
        Metering::spawn(meter)
    }

    async fn sum(actor: &Self::Actor) -> u64 {
        actor.ask(Sum).await.expect("it answers")
    }
}

fn main() {
    events_main::<Kameo>();
}
