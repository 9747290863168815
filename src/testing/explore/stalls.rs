//! `Stalls`: the signs that a run makes no progress.
//!
//! All limits on a run are counts or simulated times, so a slow machine can't fail a test. A loop
//! that never waits is stopped by unwinding from a hook.

use std::time::Duration;

use noex_core::CallError;
use tokio::time::Instant;

/// A loop never waits if it has this many turns at one simulated moment.
const TURNS_MAX: usize = 1_000_000;

#[derive(Default)]
pub(super) struct Stalls {
    /// How many messages there were at the latest moment.
    turns: Option<(Instant, usize)>,
    failed_calls: Option<(usize, Duration, Duration)>,
    /// The last error that the scenario has got.
    last_error: Option<CallError>,
    /// A deadlock that no call has ended yet, and when it was found.
    pub(super) deadlock: Option<(String, Duration)>,
}

impl Stalls {
    /// Returns `true` if the running code never lets the clock go on.
    pub(super) fn add_turns(&mut self, count: usize, now: Instant) -> bool {
        let turns = match self.turns {
            Some((at, turns)) if at == now => turns + count,
            Some(_) | None => count,
        };
        self.turns = Some((now, turns)).filter(|_| turns < TURNS_MAX);
        turns >= TURNS_MAX
    }

    /// Handles the end of a call of the scenario.
    pub(super) fn handle_call(&mut self, error: Option<&CallError>, now: Duration) {
        let (count, first, _) = self.failed_calls.unwrap_or((0, now, now));
        self.failed_calls = error.map(|_| (count + 1, first, now));
    }

    pub(super) fn handle_error(&mut self, error: &CallError) {
        self.last_error = Some(error.clone());
    }

    /// Returns how many calls of the scenario have failed in a row, and when the first and the last
    /// did.
    pub(super) const fn failed_calls(&self) -> Option<(usize, Duration, Duration)> {
        self.failed_calls
    }

    pub(super) fn into_error_of_last_call(self) -> Option<CallError> {
        self.failed_calls.and(self.last_error)
    }

    pub(super) fn last_error_text(&self) -> String {
        let error = self.last_error.as_ref();
        error.map_or_else(String::new, |error| format!(". The last error: {error}"))
    }
}
