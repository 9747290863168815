//! How long work lets other tasks run. Time slices depend on tokio's clock, so none ends while that
//! clock is paused, and seeded tests keep their order. See `docs/design/cores.md`.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use crate::task::is_clock_paused;

/// How long a loop runs between two yields on a quiet runtime.
const SLICE_MIN: Duration = Duration::from_micros(200);

/// How long it runs at most on a busy one.
const SLICE_MAX: Duration = Duration::from_millis(4);

/// How often a loop checks whether the tasks that it has woken have run.
const BACKLOG_CHECK_INTERVAL: Duration = Duration::from_millis(1);

/// Puts the task at the end of its run queue, where any idle worker can steal it. With `yield_now`,
/// the task would wait for its own worker, however long that is busy or blocked.
pub(crate) async fn let_others_run() {
    let mut has_yielded = false;
    poll_fn(|cx| {
        if has_yielded {
            return Poll::Ready(());
        }
        has_yielded = true;
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Divides a long loop into time slices.
#[derive(Debug)]
pub struct Slices {
    end: Instant,
    /// How many tasks were waiting for any worker when the slice began. `None` once the workers
    /// have been too busy to end a pause in time.
    backlog: Option<usize>,
}

impl Slices {
    /// Begins the first slice.
    #[must_use]
    pub fn new(now: Instant) -> Self {
        Self {
            end: now + SLICE_MIN,
            backlog: Some(backlog()),
        }
    }

    /// Yields if the slice is over. The next slice is as long as the other tasks have taken, within
    /// limits, so that a busy runtime still leaves the loop a fair share.
    pub async fn yield_if_over(&mut self) {
        let now = Instant::now();
        if now >= self.end && !is_clock_paused() {
            self.pause(now, SLICE_MAX).await;
        }
    }

    async fn pause(&mut self, paused_at: Instant, wait_max: Duration) {
        let_others_run().await;
        let others_took = paused_at.elapsed();
        if let Some(earlier) = self.backlog.take() {
            wait_for_backlog(earlier, paused_at + wait_max).await;
            if paused_at.elapsed() < 2 * wait_max {
                self.backlog = Some(backlog());
            }
        }
        self.end = Instant::now() + others_took.clamp(SLICE_MIN, SLICE_MAX);
    }
}

/// Waits until the backlog is back to its `earlier` length. A loop can wake tasks faster than they
/// run, and all later work would queue behind them.
async fn wait_for_backlog(earlier: usize, deadline: Instant) {
    let began = Instant::now();
    while backlog() > earlier && Instant::now() < deadline {
        // While its own queue has a task, a worker only takes one from the shared queue now and
        // then. That is soon enough for a few tasks, but many need a worker without other work.
        if began.elapsed() < SLICE_MIN {
            let_others_run().await;
        } else {
            sleep(BACKLOG_CHECK_INTERVAL).await;
        }
    }
}

/// Returns the length of the runtime's shared queue, into which the workers' own queues overflow.
fn backlog() -> usize {
    Handle::try_current().map_or(0, |runtime| runtime.metrics().global_queue_depth())
}

#[cfg(all(test, not(noex_loom)))]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_busy_task_gets_one_turn_between_two_slices() {
        let mut on_worker = JoinSet::new();
        on_worker.spawn(async {
            let turns = Arc::new(AtomicUsize::new(0));
            let counted = Arc::clone(&turns);
            let mut busy = JoinSet::new();
            busy.spawn(async move {
                loop {
                    counted.fetch_add(1, Ordering::Relaxed);
                    let_others_run().await;
                }
            });
            for _ in 0..100 {
                let now = Instant::now();
                Slices::new(now).pause(now, SLICE_MAX).await;
            }
            turns.load(Ordering::Relaxed)
        });
        let turns = on_worker.join_all().await[0];
        assert!((100..=200).contains(&turns), "{turns}");
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_loop_waits_for_the_tasks_that_it_has_woken() {
        let mut on_worker = JoinSet::new();
        on_worker.spawn(async {
            let mut slices = Slices::new(Instant::now());
            let _woken: JoinSet<()> = (0..10_000).map(|_| async {}).collect();
            assert!(backlog() > 9_000);
            slices.pause(Instant::now(), Duration::from_mins(1)).await;
            backlog()
        });
        assert_eq!(on_worker.join_all().await, [0]);
    }
}
