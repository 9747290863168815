//! F1: the first process publishes bursts for a second. A worker has the readers, each in a task.
//! The next burst begins when all readers have the last value of the previous one.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{AcqRel, Relaxed};
use std::time::{Duration, Instant};

use fanout::{Requests, Worker, answer};
use futures_util::future::join_all;
use harness::scaled;
use noex::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::peer::{Peer, Role, Value};
use crate::report;

const TOPIC: &str = "news";
const BURST: u64 = 100;
const WARM_UP: u64 = 10;
/// What has not arrived after this time counts as lost.
const BURST_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Serialize, Deserialize)]
enum Request {
    WaitForBurst,
    CountDeliveries,
}

pub async fn run<P: Peer>(role: Role, readers: u64, size: usize) {
    let peer = P::start(role).await;
    let Role::First(addr) = role else {
        return serve(&peer, readers).await;
    };
    let mut worker = Worker::start(addr);
    peer.own(std::iter::once(TOPIC.to_owned())).await;
    // The first answer comes when the readers are ready.
    worker.ask::<u64>(Request::CountDeliveries).await;
    let payload = Bytes::from(vec![7; size]);
    burst(&peer, &mut worker, WARM_UP, &payload).await;
    let before: u64 = worker.ask(Request::CountDeliveries).await;

    let duration = Duration::from_millis(scaled(1_000));
    let start = Instant::now();
    let mut sent = 0;
    while start.elapsed() < duration {
        burst(&peer, &mut worker, BURST, &payload).await;
        sent += BURST * readers;
    }
    let seconds = start.elapsed().as_secs_f64();

    let after: u64 = worker.ask(Request::CountDeliveries).await;
    let rate = (after - before) as f64 / seconds;
    let lost = (WARM_UP * readers + sent) as f64 - after as f64;
    report(P::NAME, "", rate, "deliveries/s");
    report(P::NAME, ".lost", lost, "deliveries");
}

async fn burst(peer: &impl Peer, worker: &mut Worker, count: u64, payload: &Bytes) {
    for number in 1..=count {
        let value = Value {
            ends_burst: number == count,
            payload: payload.clone(),
        };
        peer.publish(TOPIC, &value);
    }
    worker.ask(Request::WaitForBurst).await
}

struct Progress {
    received: Vec<Count>,
    /// How often a reader has reached the end of a burst.
    finished: AtomicU64,
    burst_read: Notify,
}

/// Has a cache line of its own, so that counting costs a reader next to nothing.
#[derive(Default)]
#[repr(align(64))]
struct Count(AtomicU64);

async fn serve<P: Peer>(peer: &P, count: u64) {
    let progress = Arc::new(Progress {
        received: (0..count).map(|_| Count::default()).collect(),
        finished: AtomicU64::new(0),
        burst_read: Notify::new(),
    });
    peer.settled().await;
    let readers = join_all((0..count).map(|_| peer.reader(TOPIC))).await;
    for (index, reader) in readers.into_iter().enumerate() {
        tokio::spawn(read::<P>(reader, index, Arc::clone(&progress)));
    }
    peer.settled().await;

    let mut requests = Requests::open();
    while let Some(request) = requests.recv().await {
        match request {
            Request::WaitForBurst => {
                let _counted_as_lost = timeout(BURST_TIMEOUT, progress.burst_read.notified()).await;
                answer(());
            }
            Request::CountDeliveries => {
                let counts = progress.received.iter().map(|count| count.0.load(Relaxed));
                answer(counts.sum::<u64>());
            }
        }
    }
}

async fn read<P: Peer>(mut reader: P::Reader, index: usize, progress: Arc<Progress>) {
    let readers = progress.received.len() as u64;
    let received = &progress.received[index].0;
    while let Some(value) = P::recv(&mut reader).await {
        received.store(received.load(Relaxed) + 1, Relaxed);
        if value.ends_burst {
            let finished = progress.finished.fetch_add(1, AcqRel) + 1;
            if finished.is_multiple_of(readers) {
                progress.burst_read.notify_one();
            }
        }
    }
}
