//! noex as the guide teaches it, with its defaults: a `#[next]` method with a `biased` `select!`.

use harness::{Events, Meter, Reading, events_main};
use noex::prelude::*;

struct Metering(Meter);

enum Event {
    Stop,
    Reading(Reading),
}

#[noex::server]
impl Metering {
    fn init(meter: Meter) -> Self {
        Self(meter)
    }

    #[next(then = handle_event)]
    async fn next_event(&mut self) -> Event {
        tokio::select! {
            biased;
            _ = &mut self.0.stop => Event::Stop,
            Some(reading) = self.0.readings.recv() => Event::Reading(reading),
        }
    }

    fn handle_event(&mut self, event: Event) -> Flow {
        match event {
            Event::Stop => return Flow::Stop(ExitReason::Normal),
            Event::Reading(reading) => self.0.handle(reading),
        }
        Flow::Continue
    }

    #[call]
    fn sum(&self) -> u64 {
        self.0.sum()
    }
}

struct Noex;

impl Events for Noex {
    const NAME: &'static str = "noex";
    type Actor = ServerRef<Metering>;

    async fn start(meter: Meter) -> Self::Actor {
        Metering::start(meter).await.expect("it starts")
    }

    async fn sum(actor: &Self::Actor) -> u64 {
        actor.sum().await.expect("it answers")
    }

    async fn run(workloads: impl Future<Output = ()> + Send + 'static) {
        let _node = Node::start_local().await;
        noex::spawn(workloads).await.expect("the workloads end");
    }
}

fn main() {
    events_main::<Noex>();
}
