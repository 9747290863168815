//! `Bench`: the runtime of one figure, and its output.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, Runtime};

use super::probes::Probes;
use crate::{arg, emit, pct, scaled, tokio_builder};

/// The limit of every wait. A slow answer should be measured instead of timing out.
pub const PATIENCE: Duration = Duration::from_secs(90);

/// Measures the figure in `--only`. It has N workers if its name ends in `.Nw`, and otherwise two.
pub struct Bench {
    peer: &'static str,
    figure: String,
    workers: usize,
    pub(super) runtime: Runtime,
}

impl Bench {
    pub fn new(peer: &'static str) -> Self {
        Self::with_builder(peer, &mut tokio_builder("mt2"))
    }

    pub fn with_builder(peer: &'static str, builder: &mut Builder) -> Self {
        let figure = arg("--only").expect("--only names a figure");
        let (_, workers) = split_workers(&figure);
        builder.worker_threads(workers);
        Self {
            peer,
            figure,
            workers,
            runtime: builder.build().expect("the runtime starts"),
        }
    }

    /// Ends the process, without the time that it takes to drop a million tasks.
    pub fn exit(self) -> ! {
        std::process::exit(0)
    }

    /// Returns the name of the figure, without its number of workers.
    pub fn input(&self) -> &str {
        split_workers(&self.figure).0
    }

    /// Runs `work` as a task on a worker, and waits for it.
    pub fn run<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> T {
        let task = self.runtime.spawn(work);
        self.runtime.block_on(task).expect("no task panics")
    }

    /// Makes probes until `load` has returned, and at least for the usual period. Then reports
    /// their times.
    pub fn probe_during<F, T>(
        &self,
        probe: impl Fn() -> F + Send + 'static,
        load: impl FnOnce() -> T,
    ) -> T
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let is_over = Arc::new(AtomicBool::new(false));
        let mut watcher = None;
        if self.workers == 1 {
            let gap = longest_gap(Instant::now(), Arc::clone(&is_over));
            watcher = Some(self.runtime.spawn(gap));
        }

        let end = Instant::now() + period();
        let probes = Probes::start(self.runtime.handle().clone(), probe);
        let output = load();
        thread::sleep(end.saturating_duration_since(Instant::now()));
        let mut times = probes.finish();
        is_over.store(true, Ordering::Relaxed);

        for (name, share) in [("p50", 0.5), ("p99", 0.99), ("p99.9", 0.999), ("max", 1.0)] {
            self.report(name, pct(&mut times, share) / 1e3, "µs");
        }
        if let Some(watcher) = watcher {
            let gap = self.runtime.block_on(watcher).expect("no task panics");
            self.report_time("held", gap);
        }
        output
    }

    pub fn report_time(&self, name: &str, time: Duration) {
        self.report(name, time.as_secs_f64() * 1e3, "ms");
    }

    pub fn report(&self, name: &str, value: f64, unit: &str) {
        let runtime = format!("mt{}", self.workers);
        let figure = format!("{}.{name}", self.figure);
        emit(self.peer, &runtime, &figure, value, unit);
    }
}

fn split_workers(figure: &str) -> (&str, usize) {
    if let Some((input, suffix)) = figure.rsplit_once('.')
        && let Some(workers) = suffix.strip_suffix('w')
        && let Ok(workers) = workers.parse()
    {
        return (input, workers);
    }
    (figure, 2)
}

/// Blocks until `is_done` returns `true`, and asks it every millisecond.
pub fn wait_until(what: &str, mut is_done: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_done() {
        assert!(began.elapsed() < PATIENCE, "timed out waiting until {what}");
        thread::sleep(Duration::from_millis(1));
    }
}

/// Returns the shortest time for which a figure makes probes.
pub(super) fn period() -> Duration {
    Duration::from_millis(scaled(3_000).max(200))
}

/// Keeps the thread busy, as a computation does.
pub(super) fn work_for(time: Duration) {
    let began = Instant::now();
    while began.elapsed() < time {}
}

/// Yields in a loop, and returns its longest wait for a turn. With one worker, no poll of another
/// task can have taken longer.
async fn longest_gap(mut last_turn: Instant, is_over: Arc<AtomicBool>) -> Duration {
    let mut longest = Duration::ZERO;
    loop {
        let now = Instant::now();
        longest = longest.max(now - last_turn);
        last_turn = now;
        if is_over.load(Ordering::Relaxed) {
            return longest;
        }
        // A task that wakes itself would get more turns. But the worker's own queue would then
        // never be empty, and the tasks in the shared queue would take far longer to run.
        tokio::task::yield_now().await;
    }
}
