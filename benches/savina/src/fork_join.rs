//! Fork-join, in its form that measures throughput: one task sends the numbers from 1 to 10,000 to
//! each of 60 workers in turn. A worker computes a little for each message.

use std::hint::black_box;

use crate::reporter::Reports;
use crate::{Reporter, Savina};

const WORKERS: usize = 60;

pub struct Worker {
    left: u64,
    sum: u64,
    reporter: Reporter,
}

impl Worker {
    pub fn work(&mut self, number: u64) {
        black_box((number as f64).sin().powi(2));
        self.sum += number;
        self.left -= 1;
        if self.left == 0 {
            self.reporter.report(self.sum);
        }
    }
}

pub(crate) async fn run<P: Savina>() {
    let rounds = harness::scaled(10_000);
    let mut reports = Reports::new();
    let workers = (0..WORKERS).map(|_| Worker {
        left: rounds,
        sum: 0,
        reporter: reports.reporter(),
    });
    let workers = workers.collect();
    let _actors = P::fork_join(workers, rounds).await;
    assert_eq!(reports.all().await, [rounds * (rounds + 1) / 2; WORKERS]);
}
