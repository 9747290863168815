//! Pure: detects slow handlers, long mailboxes, refused calls and frequent time-outs, and limits
//! how often they are reported.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use noex_core::EventKind;

/// A handler counts as slow after this time, which is well below the default time-out of a call.
const SLOW_HANDLER: Duration = Duration::from_secs(2);

/// A handler counts as a failure after this time, which is the default time-out of a call.
const HUNG_HANDLER: Duration = Duration::from_secs(5);

/// The minimum length at which a mailbox can be reported as growing.
const GROWING_LEN: usize = 100;

/// A mailbox is reported after it has grown in this many scans in a row.
const GROWING_SCANS: u32 = 3;

/// Like [`GROWING_SCANS`], for the registry. It gets a burst of messages from each node that stops.
const REGISTRY_GROWING_SCANS: u32 = 15;

/// A mailbox counts as full at or above this percentage of its capacity. It is below 100 because an
/// overloaded process still takes a message from time to time.
const FULL_PERCENT: u64 = 90;

/// A mailbox is reported after it has been full in this many scans in a row. A single scan could
/// find a small mailbox full by chance.
const FULL_SCANS: u32 = 2;

/// A server counts as overloaded for this time after its last refusal. Its callers report their
/// failures for 10 s, and those reports take some seconds to reach other nodes.
const OVERLOAD_TIME: Duration = Duration::from_secs(20);

/// Time-outs are reported if there are at least `TIMEOUTS_MIN` of them, and they make up at least
/// `TIMEOUTS_PERCENT` percent of the calls.
const TIMEOUTS_MIN: u64 = 3;
const TIMEOUTS_PERCENT: u64 = 10;

/// The minimum time between two reports with the same event kind and subject.
const QUIET_TIME: Duration = Duration::from_mins(1);

/// The measurements of one process in one scan.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Reading {
    pub(crate) len: usize,
    pub(crate) capacity: Option<usize>,
    pub(crate) dropped: u64,
    /// The calls that the process has refused since its start.
    pub(crate) refused: u64,
    /// The calls that have expired in its mailbox since its start.
    pub(crate) expired: u64,
    /// Whether the process is still handling the same message as in the previous scan.
    pub(crate) is_same_handler: bool,
    /// Whether the store does not answer, and the process may depend on it.
    pub(crate) lacks_store: bool,
}

/// The signs of overload that successive scans have found in one process. Most processes have none,
/// so only values that differ from the default are stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct History {
    /// The length of the mailbox if it is at least [`GROWING_LEN`], otherwise 0.
    long_len: usize,
    growing_scans: u32,
    full_scans: u32,
    pub(crate) dropped: u64,
    /// The current handler has been running for at least this long.
    pub(crate) busy_for: Duration,
    /// The part of `busy_for` in which the process has lacked its store.
    stalled_for: Duration,
    refused: u64,
    expired: u64,
    /// `None` unless the process is overloaded.
    pub(crate) refusals: Option<Refusals>,
}

/// The calls that a server has refused since it became overloaded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Refusals {
    pub(crate) count: u64,
    pub(crate) in_last_scan: u64,
    /// The time since the last scan that found a refusal.
    age: Duration,
}

impl History {
    /// Adds a reading that was taken `elapsed` after the previous one.
    pub(crate) fn after(self, reading: Reading, elapsed: Duration) -> Self {
        let Reading {
            len,
            capacity,
            dropped,
            refused,
            expired,
            is_same_handler,
            lacks_store,
        } = reading;
        let long_len = if len >= GROWING_LEN { len } else { 0 };
        let is_full =
            capacity.is_some_and(|capacity| len as u64 * 100 >= capacity as u64 * FULL_PERCENT);
        let in_a_row = |scans: u32, holds| if holds { scans.saturating_add(1) } else { 0 };
        Self {
            long_len,
            growing_scans: in_a_row(self.growing_scans, long_len > self.long_len && !lacks_store),
            // A mailbox that drops its oldest messages is full by design, so it is not reported.
            full_scans: in_a_row(self.full_scans, is_full && dropped == 0),
            dropped,
            busy_for: if is_same_handler {
                self.busy_for + elapsed
            } else {
                Duration::ZERO
            },
            stalled_for: match (is_same_handler, lacks_store) {
                (true, true) => self.stalled_for + elapsed,
                (true, false) => self.stalled_for,
                (false, _) => Duration::ZERO,
            },
            refused,
            expired,
            refusals: self.refusals_after(refused.saturating_sub(self.refused), elapsed),
        }
    }

    pub(crate) fn is_slow(self) -> bool {
        self.busy_for >= SLOW_HANDLER + self.stalled_for
    }

    /// Whether the handler would count as slow if the store had answered.
    pub(crate) fn waits_for_store(self) -> bool {
        self.busy_for >= SLOW_HANDLER && !self.is_slow()
    }

    pub(crate) fn begins_to_hang(self, before: Self) -> bool {
        self.busy_for >= HUNG_HANDLER && before.busy_for < HUNG_HANDLER
    }

    /// Whether the handler has hung for once more as long as it takes to count as a failure.
    pub(crate) const fn hangs_again(self, before: Self) -> bool {
        let period = HUNG_HANDLER.as_millis();
        self.busy_for.as_millis() / period > before.busy_for.as_millis() / period
    }

    /// Returns how many calls were refused or have expired since the scan `before`.
    pub(crate) const fn missed_calls_since(self, before: Self) -> u64 {
        (self.refused + self.expired).saturating_sub(before.refused + before.expired)
    }

    /// Whether the store has held up a handler since the scan `before`. The calls behind that handler
    /// only count as expired once it has returned.
    pub(crate) const fn was_stalled_since(self, before: Self) -> bool {
        !self.stalled_for.is_zero() || !before.stalled_for.is_zero()
    }

    pub(crate) const fn is_full(self) -> bool {
        self.full_scans >= FULL_SCANS
    }

    pub(crate) const fn is_long(self) -> bool {
        self.long_len > 0
    }

    pub(crate) const fn is_growing(self) -> bool {
        self.growing_scans >= GROWING_SCANS
    }

    /// Whether the mailbox of a server of this type has grown for long enough to be logged.
    pub(crate) fn grows_unusually(self, server: &str) -> bool {
        let is_registry = server.starts_with("noex_registry::");
        self.is_growing() && (!is_registry || self.growing_scans >= REGISTRY_GROWING_SCANS)
    }

    pub(crate) const fn is_overloaded(self) -> bool {
        self.refusals.is_some()
    }

    fn refusals_after(self, new: u64, elapsed: Duration) -> Option<Refusals> {
        let age = if new > 0 {
            Duration::ZERO
        } else {
            self.refusals?.age + elapsed
        };
        if age >= OVERLOAD_TIME {
            return None;
        }
        Some(Refusals {
            count: self.refusals.unwrap_or_default().count + new,
            in_last_scan: new,
            age,
        })
    }
}

/// The number of calls with one message type, and how many of them timed out.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct CallCounts {
    pub(crate) calls: u64,
    pub(crate) timeouts: u64,
}

impl CallCounts {
    /// Returns the number of time-outs since the baseline `self`, if they should be reported, and
    /// makes `now` the new baseline. If the time-outs reach `TIMEOUTS_PERCENT` but not
    /// `TIMEOUTS_MIN`, the baseline is kept, so that they count towards the next check.
    pub(crate) fn check(&mut self, now: Self) -> Option<u64> {
        let calls = now.calls - self.calls;
        let timeouts = now.timeouts - self.timeouts;
        let is_frequent = timeouts * 100 >= calls * TIMEOUTS_PERCENT;
        if is_frequent && timeouts < TIMEOUTS_MIN {
            return None;
        }
        *self = now;
        if is_frequent { Some(timeouts) } else { None }
    }
}

/// Allows one report per minute for each pair of event kind and subject. Subjects are names of
/// server types and messages, so the map can't grow without limit.
#[derive(Debug, Default)]
pub(crate) struct ReportLimiter<Subject> {
    due: BTreeMap<(EventKind, Subject), Instant>,
}

impl<Subject: Ord> ReportLimiter<Subject> {
    /// Returns whether an event of `kind` about `subject` may be reported now. If so, records it as
    /// reported.
    pub(crate) fn is_due(&mut self, kind: EventKind, subject: Subject, now: Instant) -> bool {
        let due = self.due.entry((kind, subject)).or_insert(now);
        let is_due = *due <= now;
        if is_due {
            *due = now + QUIET_TIME;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(readings: impl IntoIterator<Item = Reading>) -> History {
        let add = |history: History, reading| history.after(reading, Duration::from_secs(1));
        readings.into_iter().fold(History::default(), add)
    }

    fn mailbox(len: usize) -> Reading {
        Reading {
            len,
            capacity: Some(1_000),
            ..Reading::default()
        }
    }

    #[test]
    fn the_mailbox_of_the_registry_may_grow_for_longer() {
        let after = |growing_scans| History {
            growing_scans,
            ..History::default()
        };
        let registry = "noex_registry::server::RegistryServer";
        assert!(after(3).grows_unusually("shop::Till") && !after(3).grows_unusually(registry));
        assert!(after(15).grows_unusually(registry));
    }

    #[test]
    fn only_the_time_in_which_the_store_answers_makes_a_handler_slow() {
        let busy = |lacks_store| Reading {
            is_same_handler: true,
            lacks_store,
            ..Reading::default()
        };
        for (stalls, is_slow) in [
            ([false, true, true, true], false),
            ([true, true, true, false], false),
            ([false, false, true, true], true),
            ([true, true, false, false], true),
        ] {
            let history = after(stalls.map(busy));
            assert_eq!(history.is_slow(), is_slow, "{stalls:?}");
            assert_eq!(history.waits_for_store(), !is_slow, "{stalls:?}");
        }
    }

    #[test]
    fn a_stall_of_the_store_covers_the_scan_after_its_handler_and_no_later_one() {
        let reading = |is_same_handler, lacks_store| Reading {
            is_same_handler,
            lacks_store,
            ..Reading::default()
        };
        let readings = [
            reading(false, true),
            reading(true, false),
            reading(true, true),
            reading(false, false),
            reading(true, false),
        ];
        let history = |scans: usize| after(readings.into_iter().take(scans));
        let was_stalled = |scans: &usize| history(*scans).was_stalled_since(history(scans - 1));
        assert_eq!(Vec::from_iter((1..=5).filter(was_stalled)), [3, 4]);
    }

    #[test]
    fn a_burst_is_no_trouble_but_steady_growth_is() {
        let burst = after([1_000, 500, 200].map(mailbox));
        assert!(!burst.is_growing() && !burst.is_full());
        assert!(after([200, 300, 400].map(mailbox)).is_growing());
        assert_eq!(after([500, 3, 4].map(mailbox)), History::default());
    }

    #[test]
    fn a_mailbox_that_stays_almost_full_is_full_unless_it_drops_old_messages() {
        assert!(after([1_000, 990].map(mailbox)).is_full());
        assert!(
            !after(
                [Reading {
                    dropped: 1,
                    ..mailbox(1_000)
                }; 2]
            )
            .is_full()
        );
    }

    #[test]
    fn an_overload_ends_20_seconds_after_its_last_refusal_and_the_next_one_counts_from_zero() {
        let count = |totals: &[u64]| {
            let readings = totals.iter().map(|&refused| Reading {
                refused,
                ..Reading::default()
            });
            after(readings).refusals.map(|refusals| refusals.count)
        };
        assert_eq!(count(&[0, 0]), None);
        assert_eq!(count(&[0, 5, 5, 7]), Some(7));
        assert_eq!(count(&[7; 20]), Some(7));
        assert_eq!(count(&[7; 21]), None);
        assert_eq!(count(&[&[7; 21][..], &[9]].concat()), Some(2));
    }

    #[test]
    fn time_outs_are_reported_only_if_they_are_a_large_share_of_the_calls() {
        let mut seen = CallCounts::default();
        let totals = [(50_000, 150), (50_001, 151), (50_003, 153), (50_003, 153)];
        let reports = totals.map(|(calls, timeouts)| seen.check(CallCounts { calls, timeouts }));
        assert_eq!(
            reports.map(|report| report.is_some()),
            [false, false, true, false]
        );
    }

    #[test]
    fn a_handler_that_hangs_is_one_failure() {
        let busy = Reading {
            is_same_handler: true,
            ..Reading::default()
        };
        let begins =
            |scans: &usize| after(vec![busy; *scans]).begins_to_hang(after(vec![busy; scans - 1]));
        assert_eq!(Vec::from_iter((1..20).filter(begins)), [5]);
    }

    #[test]
    fn the_times_of_different_handlers_do_not_add_up() {
        let handler = |is_same_handler| Reading {
            is_same_handler,
            ..Reading::default()
        };
        assert!(!after([true, false, true].map(handler)).is_slow());
        assert!(after([false, true, true].map(handler)).is_slow());
    }
}
