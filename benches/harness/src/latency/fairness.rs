//! The workloads in which a busy server must not wait for its worker. They have no probes.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use super::bench::{Bench, work_for};

/// The body of all handlers of a [`Stage`].
pub type Work = Box<dyn FnMut() + Send>;

/// A reference to a server that runs a closure for each message.
pub trait Stage: Clone + Send + Sync + 'static {
    /// The server passes each cast on to `next`, after its `work`.
    fn start(work: Work, next: Option<Self>) -> impl Future<Output = Self> + Send;
    fn cast(&self);
    fn call(&self) -> impl Future<Output = ()> + Send;
}

const ITEMS: usize = 1_000;

impl Bench {
    /// Reports how much longer three stages take than one. Their handlers sleep for 1 ms, so the
    /// result does not depend on the number of cores.
    pub fn pipeline<S: Stage>(&self) {
        let ratio = self.time_of_stages::<S>(3) / self.time_of_stages::<S>(1);
        self.report("time", ratio, "times one stage");
    }

    /// Reports the longest pause of a server with a backlog, whose receiver blocks once for 1 s.
    pub fn blocked_receiver<S: Stage>(&self) {
        let mut pause = Duration::from_secs(1);
        let block = move || thread::sleep(std::mem::take(&mut pause));
        let receiver = self.run(S::start(Box::new(block), None));
        let (tx, rx) = mpsc::channel();
        let work = move || {
            work_for(Duration::from_micros(100));
            tx.send(Instant::now()).expect("all times are read");
        };
        self.fill(self.run(S::start(Box::new(work), Some(receiver))));

        let times = Vec::from_iter(rx.iter().take(ITEMS));
        let pauses = times.windows(2).map(|pair| pair[1] - pair[0]);
        self.report_time("pause", pauses.max().expect("there are items"));
    }

    /// Reports how many calls of a loop pass while another server handles 100 ms of queued casts.
    pub fn backlog_beside_calls<S: Stage>(&self) {
        const HANDLER_TIME: Duration = Duration::from_micros(100);
        let handled = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&handled);
        let count = move || {
            work_for(HANDLER_TIME);
            counted.fetch_add(1, Ordering::Relaxed);
        };

        let calls = self.run(async move {
            let behind = S::start(Box::new(count), None).await;
            let called = S::start(Box::new(|| work_for(HANDLER_TIME)), None).await;
            for _ in 0..ITEMS {
                behind.cast();
            }
            let mut calls = 0.0;
            while handled.load(Ordering::Relaxed) < ITEMS as u64 {
                called.call().await;
                calls += 1.0;
            }
            calls
        });
        self.report("passed", calls, "calls");
    }

    fn time_of_stages<S: Stage>(&self, stages: usize) -> f64 {
        let sleep = || thread::sleep(Duration::from_millis(1));
        let (tx, rx) = mpsc::channel();
        let last = move || {
            sleep();
            tx.send(()).expect("all items are counted");
        };
        let mut first = self.run(S::start(Box::new(last), None));
        for _ in 1..stages {
            first = self.run(S::start(Box::new(sleep), Some(first)));
        }

        let began = Instant::now();
        self.fill(first);
        assert_eq!(rx.iter().take(ITEMS).count(), ITEMS);
        began.elapsed().as_secs_f64()
    }

    fn fill<S: Stage>(&self, stage: S) {
        self.run(async move {
            for _ in 0..ITEMS {
                stage.cast();
            }
        });
    }
}
