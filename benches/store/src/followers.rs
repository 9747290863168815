//! Compares ten followers for each of a thousand logs with one, on one node.

use std::time::{Duration, Instant};

use noex::prelude::*;
use noex::store::Store;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::long_log::{Journal, JournalClient};
use crate::rounds::{header, line, medians, medians_of, micros, scaled, time, total};
use crate::scratch_store::ScratchStore;
use crate::speed::{Durable, DurableClient};
use crate::spy::Spy;

const FOLLOWERS: [u64; 2] = [10, 1];

/// A node reads the followed logs once a second, so this is a whole number of seconds.
const LIVE_TIME: Duration = Duration::from_secs(1);

/// An entry has reached a follower.
struct Arrival {
    key: u64,
    number: u64,
    time: Instant,
}

pub(crate) async fn measure(scratch: &ScratchStore) {
    let (node, store, spy) = scratch.start_node().await;
    Journal::host(()).await.unwrap();
    Durable::host(()).await.unwrap();
    let logs = scaled(1_000, 20);
    total(logs, |key| async move {
        Journal::of(key).write().await.unwrap()
    })
    .await;
    let figures = medians(5, async || {
        let many = follow(&store, &spy, logs, FOLLOWERS[0]).await;
        let few = follow(&store, &spy, logs, FOLLOWERS[1]).await;
        [many[0], few[0], many[1], few[1], many[2], many[3]]
    })
    .await;
    let [many, few] = FOLLOWERS.map(|followers| (followers * logs).to_string());
    let title = format!("{}: followers of {logs} logs", scratch.name());
    header(&title, [&many, &few]);
    let pairs = figures.as_chunks().0;
    line(
        "requests to the store until all have the last entry",
        pairs[0],
        "1",
    );
    line(
        "requests to the store in a second of live entries",
        pairs[1],
        "1",
    );
    line(
        "µs from a call to its 10th follower; a durable call",
        pairs[2],
        "≤ 2",
    );
    node.stop().await;
}

/// Returns the requests at the start and while entries arrive, the time from a call until the last
/// follower has its entry, and the time of a plain durable call.
async fn follow(store: &Store, spy: &Spy, logs: u64, followers: u64) -> [f64; 4] {
    let mut lasts = Vec::new();
    for key in 0..logs {
        lasts.push(store.log::<Journal>(key).numbers().await.unwrap().end - 1);
    }
    spy.take_log_requests();
    let (tx, mut rx) = mpsc::channel((logs * followers) as usize);
    let mut tasks = JoinSet::new();
    for key in (0..logs).cycle().take((logs * followers) as usize) {
        let log = store.log::<Journal>(key);
        let tx = tx.clone();
        let mut follow = log.follow(lasts[key as usize] - 1);
        tasks.spawn(async move {
            while let Some(entry) = follow.recv().await {
                let (number, _) = entry.unwrap();
                let arrival = Arrival {
                    key,
                    number,
                    time: Instant::now(),
                };
                tx.send(arrival).await.unwrap();
            }
        });
    }
    for _ in 0..logs * followers {
        let Arrival { key, number, .. } = rx.recv().await.unwrap();
        assert_eq!(number, lasts[key as usize]);
    }
    let at_start = spy.take_log_requests();
    let live = async {
        let began = Instant::now();
        let mut times = Vec::new();
        while began.elapsed() < LIVE_TIME {
            let key = rand::random_range(0..logs);
            let sent = Instant::now();
            let number = Journal::of(key).write().await.unwrap();
            let mut latest = sent;
            for _ in 0..followers {
                let arrival = rx.recv().await.unwrap();
                assert_eq!((arrival.key, arrival.number), (key, number));
                latest = latest.max(arrival.time);
            }
            let call = time(async { Durable::of(0).add().await.unwrap() }).await;
            times.push([micros(latest - sent), call]);
        }
        medians_of(times)
    };
    let count = async {
        sleep(LIVE_TIME).await;
        spy.take_log_requests()
    };
    let ([arrival, call], while_live) = tokio::join!(live, count);
    tasks.shutdown().await;
    [at_start as f64, while_live as f64, arrival, call]
}
