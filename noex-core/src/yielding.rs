//! How long work lets other tasks run. All of it depends on tokio's clock, so nothing yields while
//! that clock is paused, and seeded tests keep their order. See `docs/design/pauses.md`.

use std::pin::pin;
use std::task::Context;
use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::Instant;

/// How long a loop runs between two yields on a quiet runtime.
const SLICE_MIN: Duration = Duration::from_micros(200);

/// How long it runs at most on a busy one.
const SLICE_MAX: Duration = Duration::from_millis(4);

/// Wakes the task after the worker has polled its sockets and timers. After `wake_by_ref`, a worker
/// with other work would only do that after 61 further tasks.
#[cold]
pub fn wake_after_driver(cx: &Context<'_>) {
    // tokio offers this only through the first poll of `yield_now`.
    let _pending = pin!(yield_now()).poll(&mut Context::from_waker(cx.waker()));
}

/// Divides a long loop into time slices.
#[derive(Debug)]
pub struct Slices {
    end: Instant,
}

impl Slices {
    /// Begins the first slice.
    #[must_use]
    pub fn new(now: Instant) -> Self {
        Self {
            end: now + SLICE_MIN,
        }
    }

    /// Yields if the slice is over. The next slice is as long as the other tasks have taken, within
    /// limits, so that a busy runtime still leaves the loop a fair share.
    pub async fn yield_if_over(&mut self) {
        let paused_at = Instant::now();
        if paused_at < self.end {
            return;
        }
        yield_now().await;
        let now = Instant::now();
        self.end = now + (now - paused_at).clamp(SLICE_MIN, SLICE_MAX);
    }
}
