//! `Load`: callers that change counters, each with one call at a time.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use crate::counters::{Counters, FIRST_KEY};

#[derive(Clone)]
pub(crate) struct Load {
    pub(crate) counters: Counters,
    callers: usize,
    /// The callers take these keys in turn, and start over after the last one.
    keys: Arc<[u32]>,
    changes: Arc<AtomicUsize>,
}

impl Load {
    pub(crate) fn new(counters: &Counters, callers: usize, keys: &[u32]) -> Self {
        Self {
            counters: counters.clone(),
            callers,
            keys: keys.into(),
            changes: Arc::default(),
        }
    }

    /// Runs until either limit is reached, and returns the latency of each call in microseconds.
    pub(crate) async fn run(&self, time: Duration, changes_max: usize) -> Vec<u64> {
        let calls_max = changes_max / self.callers;
        let mut callers = JoinSet::new();
        for _ in 0..self.callers {
            callers.spawn(self.clone().call(time, calls_max));
        }
        callers.join_all().await.concat()
    }

    /// Returns the number of changes in all runs.
    pub(crate) fn changes(&self) -> usize {
        self.changes.load(Ordering::Relaxed)
    }

    async fn call(self, time: Duration, calls_max: usize) -> Vec<u64> {
        let began = Instant::now();
        let mut latencies = Vec::new();
        while latencies.len() < calls_max && began.elapsed() < time {
            let turn = self.changes.fetch_add(1, Ordering::Relaxed);
            let key = self.keys[turn % self.keys.len()];
            let sent = Instant::now();
            let count = self.counters.add(key).await;
            latencies.push(sent.elapsed().as_micros() as u64);
            assert!(count > 1, "the stored counter {key} was not found");
        }
        latencies
    }
}

/// Returns the keys of a table with this many rows, always in the same random order.
pub(crate) fn shuffled_keys(rows: u32) -> Vec<u32> {
    let mut keys = Vec::from_iter(FIRST_KEY..FIRST_KEY + rows);
    let mut random = 0_u64;
    for last in (1..keys.len()).rev() {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        keys.swap(last, (random >> 33) as usize % (last + 1));
    }
    keys
}
