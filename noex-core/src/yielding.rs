//! How long work lets other tasks run. All of it depends on tokio's clock, so nothing yields while
//! that clock is paused, and seeded tests keep their order. See `docs/design/pauses.md`.

use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Waker};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::task::yield_now;
use tokio::time::Instant;

use crate::task::is_clock_paused;

/// How long a loop runs between two yields on a quiet runtime.
const SLICE_MIN: Duration = Duration::from_micros(200);

/// How long it runs at most on a busy one.
const SLICE_MAX: Duration = Duration::from_millis(4);

/// A loop waits for the tasks that a slice has woken at most this many times as long as the slice.
const BACKLOG_WAIT_FACTOR: u32 = 8;

/// The address of the vtable that the wakers of all tokio tasks share, once a process has run.
static TASK_VTABLE: AtomicUsize = AtomicUsize::new(0);

/// Remembers what the waker of a tokio task looks like.
#[inline]
pub(crate) fn note_task_waker(waker: &Waker) {
    if TASK_VTABLE.load(Ordering::Relaxed) == 0 {
        TASK_VTABLE.store(vtable_of(waker), Ordering::Relaxed);
    }
}

/// Wakes a task that yields. If possible, that happens after the worker has polled its sockets and
/// timers. After `wake_by_ref`, a worker with other work would only do so after 61 further tasks.
#[cold]
pub fn wake_after_driver(cx: &Context<'_>) {
    // Another waker may be that of a nested `block_on`, which keeps the worker from ever waking it.
    let is_task = vtable_of(cx.waker()) == TASK_VTABLE.load(Ordering::Relaxed);
    if !is_task || is_clock_paused() {
        return cx.waker().wake_by_ref();
    }
    // tokio offers this only through the first poll of `yield_now`.
    let _pending = pin!(yield_now()).poll(&mut Context::from_waker(cx.waker()));
}

fn vtable_of(waker: &Waker) -> usize {
    std::ptr::from_ref(waker.vtable()).addr()
}

/// Divides a long loop into time slices.
#[derive(Debug)]
pub struct Slices {
    end: Instant,
    length: Duration,
    /// How many tasks were waiting for any worker when the slice began.
    backlog: usize,
}

impl Slices {
    /// Begins the first slice.
    #[must_use]
    pub fn new(now: Instant) -> Self {
        Self::with_length(now, SLICE_MIN)
    }

    /// Yields if the slice is over. The next slice is as long as the other tasks have taken, within
    /// limits, so that a busy runtime still leaves the loop a fair share.
    pub async fn yield_if_over(&mut self) {
        let paused_at = Instant::now();
        if paused_at < self.end || is_clock_paused() {
            return;
        }
        yield_now().await;
        let others_took = paused_at.elapsed();

        // A loop can wake tasks faster than they run. All later work would queue behind them.
        let wait_max = self.length * BACKLOG_WAIT_FACTOR;
        while backlog() > self.backlog && paused_at.elapsed() < wait_max {
            yield_now().await;
        }
        *self = Self::with_length(Instant::now(), others_took.clamp(SLICE_MIN, SLICE_MAX));
    }

    fn with_length(now: Instant, length: Duration) -> Self {
        Self {
            end: now + length,
            length,
            backlog: backlog(),
        }
    }
}

/// Returns the length of the runtime's shared queue, into which the workers' own queues overflow.
fn backlog() -> usize {
    Handle::try_current().map_or(0, |runtime| runtime.metrics().global_queue_depth())
}

#[cfg(all(test, not(noex_loom)))]
mod tests {
    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn the_next_slice_waits_for_the_tasks_that_the_last_one_has_woken() {
        let mut on_worker = JoinSet::new();
        on_worker.spawn(async {
            // The slice is over, and was so long that the wait can't reach its limit.
            let mut slices = Slices::with_length(Instant::now(), Duration::from_mins(1));
            slices.end = Instant::now();
            let _woken: JoinSet<()> = (0..10_000).map(|_| async {}).collect();
            assert!(backlog() > 9_000);
            slices.yield_if_over().await;
            backlog()
        });
        assert_eq!(on_worker.join_all().await, [0]);
    }
}
