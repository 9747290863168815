//! The workloads for an actor that waits for events in its own state, beside its inbox.

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

use crate::{arg, emit, scaled, timed, tokio_rt, wanted};

/// The number of readings that are in the channel when an actor starts.
const BURST: u64 = 100_000;

/// An event, which adds `value` to the sum.
pub struct Reading {
    value: u64,
    wants_sum: bool,
}

/// The state of the actor. Each peer selects on `stop` and `readings`, in this order.
pub struct Meter {
    pub stop: oneshot::Receiver<()>,
    pub readings: UnboundedReceiver<Reading>,
    sums: UnboundedSender<u64>,
    sum: u64,
}

impl Meter {
    pub fn handle(&mut self, reading: Reading) {
        self.sum += reading.value;
        if reading.wants_sum {
            self.sums.send(self.sum).expect("the benchmark waits");
        }
    }

    pub fn sum(&self) -> u64 {
        self.sum
    }
}

/// The primitives of a peer.
pub trait Events: 'static {
    const NAME: &'static str;
    type Actor: Send + Sync;

    fn start(meter: Meter) -> impl Future<Output = Self::Actor> + Send;
    /// Asks through the inbox, which is open and empty while the clock runs.
    fn sum(actor: &Self::Actor) -> impl Future<Output = u64> + Send;

    /// Runs the workloads, after anything that the peer needs first.
    fn run(workloads: impl Future<Output = ()> + Send + 'static) -> impl Future<Output = ()> {
        async { tokio::spawn(workloads).await.expect("the workloads end") }
    }
}

pub fn events_main<P: Events>() {
    let name = arg("--rt").unwrap_or_else(|| "mt2".into());
    let runtime = tokio_rt(&name);
    runtime.block_on(P::run(async move {
        if wanted("E1.ready") {
            emit(P::NAME, &name, "E1.ready", ready::<P>().await, "events/s");
        }
        if wanted("E1.woken") {
            emit(P::NAME, &name, "E1.woken", woken::<P>().await, "events/s");
        }
    }));
    runtime.shutdown_background();
}

/// The channel is filled before the clock starts, so that only the actor's loop is timed.
async fn ready<P: Events>() -> f64 {
    let bursts = scaled(300);
    let mut total_seconds = 0.0;
    for _ in 0..bursts {
        let (mut sensor, meter) = Sensor::new();
        for count in 1..=BURST {
            sensor.send(count == BURST);
        }
        let (seconds, actor) = timed(async {
            let actor = P::start(meter).await;
            assert_eq!(sensor.sums.recv().await, Some(BURST), "no event is lost");
            actor
        })
        .await;
        total_seconds += seconds;

        assert_eq!(P::sum(&actor).await, BURST, "the inbox works");
        sensor.stop().await;
    }
    (bursts * BURST) as f64 / total_seconds
}

/// Each reading is sent after the answer to the previous one, so it wakes the actor's task.
async fn woken<P: Events>() -> f64 {
    let (mut sensor, meter) = Sensor::new();
    let actor = P::start(meter).await;
    let events = scaled(3_000_000);
    let (seconds, ()) = timed(async {
        for count in 1..=events {
            sensor.send(true);
            assert_eq!(sensor.sums.recv().await, Some(count), "no event is lost");
        }
    })
    .await;

    assert_eq!(P::sum(&actor).await, events, "the inbox works");
    sensor.stop().await;
    events as f64 / seconds
}

/// The other ends of the channels of a [`Meter`].
struct Sensor {
    stop: oneshot::Sender<()>,
    readings: UnboundedSender<Reading>,
    sums: UnboundedReceiver<u64>,
}

impl Sensor {
    fn new() -> (Self, Meter) {
        let (stop_tx, stop_rx) = oneshot::channel();
        let (readings_tx, readings_rx) = unbounded_channel();
        let (sums_tx, sums_rx) = unbounded_channel();
        let sensor = Self {
            stop: stop_tx,
            readings: readings_tx,
            sums: sums_rx,
        };
        let meter = Meter {
            stop: stop_rx,
            readings: readings_rx,
            sums: sums_tx,
            sum: 0,
        };
        (sensor, meter)
    }

    fn send(&self, wants_sum: bool) {
        let reading = Reading {
            value: 1,
            wants_sum,
        };
        self.readings.send(reading).expect("the actor runs");
    }

    /// Returns when the actor has dropped its state.
    async fn stop(mut self) {
        self.stop.send(()).expect("the actor runs");
        assert_eq!(self.sums.recv().await, None);
    }
}
