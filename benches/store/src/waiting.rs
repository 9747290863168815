//! Measures `until`: how soon a caller learns of a commit, and what callers cost while they wait.

use std::fs;
use std::time::{Duration, Instant};

use noex::prelude::*;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::rounds::{header, line, medians, micros, scaled, time};
use crate::scratch_store::ScratchStore;
use crate::spy::Spy;

/// Callers have read and begun to wait after this time.
const SETTLE_TIME: Duration = Duration::from_millis(5);

#[derive(Serialize, Deserialize)]
struct Gauge(u64);

#[noex::server(entity, durable, protocol = "gauge")]
impl Gauge {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    const fn add(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }

    #[call]
    const fn value(&self) -> u64 {
        self.0
    }
}

pub(crate) async fn measure(scratch: &ScratchStore) {
    let (node, _store, spy) = scratch.start_node().await;
    Gauge::host(()).await.unwrap();
    let latency = medians(500, async || {
        let last = Gauge::of(0).add().await.unwrap();
        let waiter = tokio::spawn(wait_for(0, last + 1));
        sleep(SETTLE_TIME).await;
        let sent = Instant::now();
        let call = time(Gauge::of(0).add()).await;
        [micros(waiter.await.unwrap() - sent), call]
    })
    .await;

    // Each caller has an entity of its own, which runs in both measurements.
    let count = scaled(10_000, 50);
    let starts = (1..=count).map(|key| async move { Gauge::of(key).value().await.unwrap() });
    JoinSet::from_iter(starts).join_all().await;
    let without = idle_cost(&spy).await;
    let waiters = JoinSet::from_iter((1..=count).map(|key| wait_for(key, 1)));
    sleep(Duration::from_secs(1)).await;
    let with = idle_cost(&spy).await;
    for key in 1..=count {
        Gauge::of(key).add().await.unwrap();
    }
    waiters.join_all().await;

    header(&format!("{}: until", scratch.name()), ["with", "without"]);
    line(
        "µs from a call to its waiter; a durable call",
        latency,
        "≤ 3",
    );
    let requests = format!("requests to the store, while {count} callers wait");
    line(&requests, [with[0], without[0]], "1");
    let processor = [with[1], without[1]];
    line("µs of processor time a second", processor, "< 50000 µs");
    node.stop().await;
}

async fn wait_for(key: u64, wanted: u64) -> Instant {
    let gauge = Gauge::of(key);
    let reached = gauge.value().until(|value| *value >= wanted);
    reached.timeout(Duration::from_hours(1)).await.unwrap();
    Instant::now()
}

/// Returns the requests to the store, and the processor time of a second. It measures for longer
/// than a server takes to look for callers that have gone away.
async fn idle_cost(spy: &Spy) -> [f64; 2] {
    let seconds = scaled(20, 1);
    spy.take_requests();
    let before = processor_time();
    sleep(Duration::from_secs(seconds)).await;
    let used = processor_time().saturating_sub(before);
    [spy.take_requests() as f64, micros(used) / seconds as f64]
}

/// Adds up the threads of this process. Only Linux has these files.
fn processor_time() -> Duration {
    let mut nanos = 0;
    for thread in fs::read_dir("/proc/self/task").unwrap() {
        let times = fs::read_to_string(thread.unwrap().path().join("schedstat"));
        let times = times.unwrap_or_else(|_has_ended| "0".into());
        nanos += times.split(' ').next().unwrap().parse::<u64>().unwrap();
    }
    Duration::from_nanos(nanos)
}
