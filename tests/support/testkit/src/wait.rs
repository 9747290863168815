//! Waiting for conditions that should hold soon, but cause no event.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use crate::assert_in_time;

/// How long to wait for something that should happen soon.
pub const TIMEOUT: Duration = Duration::from_secs(20);

/// The pause between two checks of a condition.
const PAUSE: Duration = Duration::from_millis(10);

/// Waits until `condition` returns `true`, for at most [`TIMEOUT`].
pub async fn eventually(what: &str, condition: impl AsyncFnMut() -> bool) {
    eventually_within(TIMEOUT, what, condition).await;
}

/// Waits until `condition` returns `true`, for at most `timeout`.
pub async fn eventually_within(
    timeout: Duration,
    what: &str,
    mut condition: impl AsyncFnMut() -> bool,
) {
    let wait = async {
        while !condition().await {
            tokio::time::sleep(PAUSE).await;
        }
    };
    let outcome = tokio::time::timeout(timeout, wait).await;
    assert_in_time!(outcome.is_ok(), "{what}");
}

/// Blocks the thread until `condition` returns `true`, for at most `timeout`.
#[track_caller]
pub fn block_until(timeout: Duration, what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + timeout;
    while !condition() {
        assert_in_time!(Instant::now() < deadline, "{what}");
        thread::sleep(PAUSE);
    }
}

/// Blocks the thread until `check` returns a value, for at most `timeout`.
#[track_caller]
pub fn poll<T>(timeout: Duration, mut check: impl FnMut() -> Option<T>) -> T {
    let mut found = None;
    block_until(timeout, "there is a value", || {
        found = check();
        found.is_some()
    });
    found.unwrap()
}

/// Runs `future` on this thread without tokio, for at most [`TIMEOUT`].
pub fn block_on<F: IntoFuture>(future: F) -> F::Output {
    let deadline = Instant::now() + TIMEOUT;
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut future = pin!(future.into_future());
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        thread::park_timeout(deadline.saturating_duration_since(Instant::now()));
        assert_in_time!(Instant::now() < deadline, "the future completes");
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}
