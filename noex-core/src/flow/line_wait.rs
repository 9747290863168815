//! `LineWait`: how long a message has waited, and whether its [`Line`] may refuse it for that.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::line::Line;

/// The wait of one message. Its methods lock the line, so the line's lock must not be held.
#[derive(Debug)]
pub(super) struct LineWait {
    since: Instant,
    /// How long the message has waited, once it is sent.
    waited: Option<Duration>,
    /// Set if the message waits for room in the mailbox, and not for bytes, or was sent from a line.
    pub(super) line: Option<Arc<Mutex<Line>>>,
    /// Whether the message is a call that its line may still refuse.
    pub(super) is_refusable: bool,
}

impl LineWait {
    pub(super) fn begin() -> Self {
        Self {
            since: Instant::now(),
            waited: None,
            line: None,
            is_refusable: false,
        }
    }

    /// Records that the message is sent, and returns how long it has waited.
    pub(super) fn end(&mut self) -> Duration {
        *self.waited.insert(self.since.elapsed())
    }

    /// Returns `true` if the line refuses a call with this `timeout`.
    pub(super) fn refuse_if_late(&mut self, timeout: Duration) -> bool {
        let Some(line) = self.refusing_line() else {
            return false;
        };
        let now = Instant::now();
        let waited = now - self.since;
        let is_late = line.lock().is_too_late(timeout, waited, now.into_std());
        // The failure of a refused call must not prolong the refusals.
        self.is_refusable = !is_late;
        is_late
    }

    /// Tells the line that the call has timed out, or that its server has refused it.
    pub(super) fn note_failure(&self) {
        if let Some(line) = self.refusing_line() {
            let now = Instant::now();
            let waited = self.waited.unwrap_or_else(|| now - self.since);
            line.lock().handle_failed(waited, now.into_std());
        }
    }

    fn refusing_line(&self) -> Option<&Mutex<Line>> {
        self.line.as_deref().filter(|_| self.is_refusable)
    }
}
