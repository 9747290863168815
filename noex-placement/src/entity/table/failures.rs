//! Pure: what happens to the mailbox of an entity when its process ends.
//!
//! A call brings the next start of a failing key forward, but for an overdue key only to a second
//! after the last one. Otherwise each call would move up to 16 MiB of casts into a mailbox and
//! back, under the lock of the slot.

use std::time::{Duration, Instant};

use noex_gen_server::ending::Cause;

use crate::start_limits::{FAILED_STARTS_MAX, RESTART_DELAY_MIN, init_timeout, restart_delay};

/// A key is only *overdue* when its starts have failed for this long. Each call tries a
/// start too, so [`FAILED_STARTS_MAX`] alone could be reached at once.
const FAILING_TIME_MAX: Duration = Duration::from_secs(50);

/// The least delay after a failed start of an overdue key. Each start moves all of its casts twice.
const OVERDUE_DELAY_MIN: Duration = Duration::from_secs(1);

/// The starts of a key, since it has last handled a message.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Failures {
    count: u32,
    since: Option<Instant>,
    last: Option<Instant>,
    slow_inits: u32,
}

/// What happens to the messages that an entity leaves behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mailbox {
    /// They go to the next process.
    Passed,
    /// The same, but not before this time.
    Delayed(Instant),
    /// The calls fail, and the casts wait until this time.
    CastsWait(Instant),
    /// The same for an overdue key. Its casts wait in the buffer of `failing_keys.rs`.
    CastsBuffered(Instant),
}

impl Failures {
    /// Records the end of a process, which `has_progressed` if it has taken a message.
    pub(crate) fn ended(&mut self, cause: Cause, has_progressed: bool, now: Instant) -> Mailbox {
        match cause {
            _ if has_progressed => *self = Self::default(),
            Cause::Asked => {}
            Cause::SlowInit => self.slow_inits += 1,
            // While the runtime shuts down, each new process is killed at once.
            Cause::Killed => return Mailbox::Delayed(now + RESTART_DELAY_MIN),
            Cause::Itself => {
                let delay = restart_delay(self.count);
                self.since.get_or_insert(now);
                self.last = Some(now);
                self.count = self.count.saturating_add(1);
                if self.overdue_since(now).is_some() {
                    return Mailbox::CastsBuffered(now + delay);
                }
                return Mailbox::CastsWait(now + delay);
            }
        }
        Mailbox::Passed
    }

    /// Lets [`FAILING_TIME_MAX`] begin again, so that the key is not overdue.
    pub(crate) const fn extend_time(&mut self) {
        self.since = None;
    }

    /// Returns the time of the first failure, if the key is overdue.
    pub(crate) fn overdue_since(self, now: Instant) -> Option<Instant> {
        self.since
            .filter(|since| self.count >= FAILED_STARTS_MAX && now >= *since + FAILING_TIME_MAX)
    }

    /// Returns the time to which a call brings the next start forward.
    pub(crate) fn start_for_call(self, now: Instant) -> Instant {
        match self.last {
            Some(last) if self.overdue_since(now).is_some() => now.max(last + OVERDUE_DELAY_MIN),
            Some(_) | None => now,
        }
    }

    pub(crate) const fn init_timeout(self) -> Duration {
        init_timeout(self.slow_inits)
    }

    pub(crate) const fn is_none(self) -> bool {
        self.count == 0 && self.slow_inits == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::now;

    #[test]
    fn a_key_is_overdue_after_the_tenth_failed_start_in_a_row() {
        let mut failures = Failures::default();
        let mut now = now();
        let mut starts = 1;
        while let Mailbox::CastsWait(at) = failures.ended(Cause::Itself, false, now) {
            now = at;
            starts += 1;
        }
        assert_eq!(starts, 10);
        assert_eq!(failures.ended(Cause::Itself, true, now), Mailbox::Passed);
        assert!(failures.is_none());
    }

    #[test]
    fn many_calls_that_fail_to_start_a_key_do_not_make_it_overdue() {
        let mut failures = Failures::default();
        let now = now();
        for _ in 0..1_000 {
            let mailbox = failures.ended(Cause::Itself, false, now);
            assert!(matches!(mailbox, Mailbox::CastsWait(_)));
        }
    }

    #[test]
    fn the_time_limit_of_init_doubles() {
        let mut failures = Failures::default();
        for seconds in [30, 60, 120] {
            assert_eq!(failures.init_timeout().as_secs(), seconds);
            assert_eq!(
                failures.ended(Cause::SlowInit, false, now()),
                Mailbox::Passed
            );
        }
    }
}
