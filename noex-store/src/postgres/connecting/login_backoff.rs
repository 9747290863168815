//! Pure: `LoginBackoff`, the pause after a login that the server has refused.
//!
//! The pause is a fifth of the time for which logins have been refused, so a short outage stays short.
//! A server that is down, starting or a standby causes no pause, so a fail-over is not delayed.

use std::time::{Duration, Instant};

const PAUSE_MAX: Duration = Duration::from_secs(5);

/// A refusal that comes later than this after the last one begins a new outage.
const GAP_MAX: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(super) struct LoginBackoff(Option<Refusals>);

#[derive(Debug)]
struct Refusals {
    first: Instant,
    last: Instant,
    error: String,
}

impl LoginBackoff {
    pub(super) fn handle_refusal(&mut self, error: &str, now: Instant) {
        let first = match &self.0 {
            Some(refusals) if now - refusals.last <= GAP_MAX => refusals.first,
            Some(_) | None => now,
        };
        self.0 = Some(Refusals {
            first,
            last: now,
            error: error.into(),
        });
    }

    pub(super) fn reset(&mut self) {
        self.0 = None;
    }

    /// Returns the error of the last login, if it is too early for the next one.
    pub(super) fn error_at(&self, now: Instant) -> Option<&str> {
        let Refusals { first, last, error } = self.0.as_ref()?;
        let pause = ((*last - *first) / 5).min(PAUSE_MAX);
        if now < *last + pause {
            Some(error)
        } else {
            None
        }
    }
}
