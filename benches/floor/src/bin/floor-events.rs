//! Plain tokio: a task with one `select!` over a stop signal, the events and an inbox.
//!
//! By default, the `select!` is `biased`, and the inbox comes last. That is the fastest loop, but a
//! source that is always ready starves its inbox. The variant `fair` has tokio's random order.

use harness::{Events, Meter, arg, events_main};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

type Request = oneshot::Sender<u64>;

async fn run_biased(mut meter: Meter, mut inbox: UnboundedReceiver<Request>) {
    loop {
        tokio::select! {
            biased;
            _ = &mut meter.stop => return,
            Some(reading) = meter.readings.recv() => meter.handle(reading),
            Some(reply) = inbox.recv() => reply.send(meter.sum()).expect("the caller waits"),
        }
    }
}

async fn run_fair(mut meter: Meter, mut inbox: UnboundedReceiver<Request>) {
    loop {
        tokio::select! {
            _ = &mut meter.stop => return,
            Some(reading) = meter.readings.recv() => meter.handle(reading),
            Some(reply) = inbox.recv() => reply.send(meter.sum()).expect("the caller waits"),
        }
    }
}

struct Floor<const IS_FAIR: bool>;

impl<const IS_FAIR: bool> Events for Floor<IS_FAIR> {
    const NAME: &'static str = if IS_FAIR {
        "floor:fair"
    } else {
        "floor:biased"
    };
    type Actor = UnboundedSender<Request>;

    async fn start(meter: Meter) -> Self::Actor {
        let (tx, rx) = unbounded_channel();
        if IS_FAIR {
            tokio::spawn(run_fair(meter, rx));
        } else {
            tokio::spawn(run_biased(meter, rx));
        }
        tx
    }

    async fn sum(actor: &Self::Actor) -> u64 {
        let (tx, rx) = oneshot::channel();
        actor.send(tx).expect("it runs");
        rx.await.expect("it answers")
    }
}

fn main() {
    match arg("--variant").as_deref() {
        Some("fair") => events_main::<Floor<true>>(),
        _ => events_main::<Floor<false>>(),
    }
}
