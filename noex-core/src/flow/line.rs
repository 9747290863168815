//! Pure: `Line`, which decides which calls are not sent when a mailbox on another node has room again.
//!
//! Each free place takes a round trip, so the server can't refuse calls as fast as they come. They
//! would all wait on their own node until their replies are late. `docs/design/overload.md` has the
//! reasons for the rules.

use std::time::{Duration, Instant};

/// How long a failure counts. Without this end, callers in a loop that just fit would fail for ever
/// after one hiccup.
const FAILURE_TIME: Duration = Duration::from_secs(10);

/// What is known of the calls of this node that wait for one receiver. It ends when none waits.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Line {
    failure: Option<Failure>,
}

/// A call that has timed out, or that its server has refused.
#[derive(Debug, Clone, Copy)]
struct Failure {
    at: Instant,
    waited: Duration,
}

impl Failure {
    fn is_recent(self, now: Instant) -> bool {
        now.saturating_duration_since(self.at) < FAILURE_TIME
    }
}

impl Line {
    /// Records that a call has failed after it has `waited` so long for room, without this line's refusal.
    pub fn handle_failed(&mut self, waited: Duration, now: Instant) {
        // A call with a shorter time-out says nothing about the others.
        let is_shorter = |known: Failure| known.is_recent(now) && waited < known.waited;
        if !self.failure.is_some_and(is_shorter) {
            self.failure = Some(Failure { at: now, waited });
        }
    }

    /// Returns `true` if a call that has `waited` so long must leave the room to a later one.
    #[must_use]
    pub fn is_too_late(&self, timeout: Duration, waited: Duration, now: Instant) -> bool {
        // A call with an id that got `Full` earlier than this would be repeated.
        let wait_max = timeout - timeout / 3;
        let is_as_long = |failure: Failure| failure.is_recent(now) && failure.waited >= wait_max;
        waited > wait_max && self.failure.is_some_and(is_as_long)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = secs(6);

    const fn secs(secs: u64) -> Duration {
        Duration::from_secs(secs)
    }

    fn now() -> Instant {
        tokio::time::Instant::now().into_std()
    }

    #[test]
    fn a_call_needs_a_third_of_its_time_for_a_while_after_one_has_failed() {
        let mut line = Line::default();
        let now = now();
        assert!(!line.is_too_late(TIMEOUT, secs(5), now));

        line.handle_failed(TIMEOUT, now);
        assert!(line.is_too_late(TIMEOUT, secs(5), now));
        assert!(!line.is_too_late(TIMEOUT, secs(4), now));
        assert!(!line.is_too_late(TIMEOUT, secs(5), now + FAILURE_TIME));
    }

    #[test]
    fn a_call_with_a_short_time_out_says_nothing_about_the_others() {
        let mut line = Line::default();
        let now = now();
        line.handle_failed(secs(1), now);
        assert!(!line.is_too_late(TIMEOUT, secs(5), now));

        line.handle_failed(TIMEOUT, now);
        line.handle_failed(secs(3), now);
        assert!(line.is_too_late(TIMEOUT, secs(5), now));
    }
}
