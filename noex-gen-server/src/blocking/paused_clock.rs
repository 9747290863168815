//! Keeps the paused clock of a test from jumping while a thread works.
//!
//! When all tasks wait, tokio sets a paused clock to the next timer, unless it has blocking work of
//! its own. It does not know the thread of a server, so each wait for that would time out at once.

use std::time::Duration;

use crossbeam_channel::{Sender, bounded};
use noex_core::task::{is_clock_paused, run_blocking_on, spawn_on};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::call::is_on_server_thread;

/// A paused clock stands until a thread has worked this long in real time.
const GRACE: Duration = Duration::from_millis(100);

/// After that, the clock advances by this much at a time, and then stands for as long.
const STEP: Duration = Duration::from_millis(5);

/// After this time, a thread no longer slows the clock down, so that a test can still skip a day.
const PACED_MAX: Duration = Duration::from_secs(10);

/// How many jobs the thread takes in a row before it checks again whether the clock is paused. The
/// check takes about as long as passing a message.
const UNCHECKED_MAX: u8 = 32;

/// Lets a paused clock follow the real time for which a thread works. A short job takes no time.
/// The clock can't just stand, because a job may hang, or wait for a timer.
///
/// Jobs without a pause between them count as one. Otherwise, a server that polls in a loop of
/// casts would stop the clock for ever.
#[derive(Default)]
pub(super) struct Pace {
    /// When the last job has ended, by the paused clock.
    ended: Option<Instant>,
    /// The real time since the last step.
    worked: Duration,
    /// The sum of the steps.
    paced: Duration,
    /// How many more jobs can assume that the clock still runs.
    unchecked: u8,
}

impl Pace {
    /// Returns `true` if the clock is paused, so that the next job needs [`wait`](Self::wait).
    pub(super) fn is_needed(&mut self) -> bool {
        if self.unchecked > 0 && is_on_server_thread() {
            self.unchecked -= 1;
            return false;
        }
        let is_paused = is_clock_paused();
        self.unchecked = if is_paused { 0 } else { UNCHECKED_MAX };
        is_paused
    }

    /// Waits for the result of a job, while the clock is paused.
    pub(super) async fn wait<T>(&mut self, result: impl Future<Output = T>) -> T {
        if self.ended != Some(Instant::now()) {
            *self = Self::default();
        }

        // The thread must never wake the task with the timer. If it is interrupted in the middle of
        // a wake-up, the timer can't wake that task, and nothing would hold the clock.
        let (working, done) = oneshot::channel();
        let pacing = spawn_on(&Handle::current(), std::mem::take(self).until(done));
        let result = result.await;
        drop(working);
        *self = pacing.await.unwrap_or_default();
        result
    }

    async fn until(mut self, mut done: oneshot::Receiver<()>) -> Self {
        while self.paced < PACED_MAX {
            let began = real_now();
            let step_end = Instant::now() + STEP;
            let limit = if self.paced.is_zero() { GRACE } else { STEP };
            let _held = hold_paused_clock(limit.saturating_sub(self.worked));
            let waited = timeout(STEP, &mut done).await;
            self.worked += real_now() - began;
            if Instant::now() >= step_end {
                self.worked = Duration::ZERO;
                self.paced += STEP;
            }
            if waited.is_ok() {
                break;
            }
        }
        self.ended = Some(Instant::now());
        self
    }
}

/// Stops a paused clock until the result is dropped, and for at most `limit` of real time.
pub(super) fn hold_paused_clock(limit: Duration) -> Option<Sender<()>> {
    if limit.is_zero() || !is_clock_paused() {
        return None;
    }
    let (hold, released) = bounded(0);
    let _detached = run_blocking_on(&Handle::current(), move || released.recv_timeout(limit));
    Some(hold)
}

#[expect(clippy::disallowed_methods, reason = "a thread works in real time")]
fn real_now() -> std::time::Instant {
    std::time::Instant::now()
}
