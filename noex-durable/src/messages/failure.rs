//! Pure: what is stored for a message or a timer that has failed, or that may abort the program.
//!
//! Nothing can be written after an abort. So a row that may have caused one is stored as failed
//! *before* its handler runs, and the commit of the handler removes it as usual.

use std::sync::Arc;
use std::time::Duration;

use super::series::next_run;
use crate::backend::auxiliary::{Message, NextAttempt};
use crate::backend::{StoredTime, stored, with_trial_mark};

/// The limits of the delay before the next attempt, in milliseconds.
const BACKOFF_MIN: Duration = Duration::from_secs(1);
pub(crate) const BACKOFF_MAX: Duration = Duration::from_mins(5);

/// A message is parked after this many failures, which takes about an hour.
pub(crate) const FAILURES_MAX: u32 = stored!(failures_max);

/// The maximum size of the stored cause.
const ERROR_BYTES_MAX: usize = 1_024;

/// The stored cause from the beginning of such an attempt to its end.
const UNFINISHED: &str = "its handler has begun, and has not finished yet";

/// The stored cause of a message that is parked because its attempts have never ended.
const CRASHED: &str = "the program has crashed each time that it handled this message";

/// The number of failures that an attempt without an end counts as.
const CRASH_FAILURES: u32 = 5;

/// Begins the stored cause of a row that has an argument of a later release.
const AWAITS_RELEASE: &str = "it waits for a later release";

/// What must happen before the handler of a row runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Precaution {
    None,
    /// The attempt is [counted](before_attempt).
    Count,
    /// It is counted, and the row may have caused a crash.
    Suspect(Company),
    /// The row is parked instead.
    Park,
}

/// Which other suspects of a crash may run beside one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Company {
    Any,
    /// Those that may have any company.
    LessSuspect,
    /// Another crash parks it.
    None,
}

impl Precaution {
    /// A row `is_inherited` if it may have been running when a node crashed.
    pub(super) fn for_row(row: &Message, is_inherited: bool) -> Self {
        let has_crashed = row.error.as_deref() == Some(UNFINISHED);
        if has_crashed && row.failures >= FAILURES_MAX {
            Self::Park
        } else if (row.has_trials() && row.cause() == Some(UNFINISHED))
            || (has_crashed && row.failures + CRASH_FAILURES >= FAILURES_MAX)
        {
            Self::Suspect(Company::None)
        } else if has_crashed && row.failures >= 2 * CRASH_FAILURES {
            Self::Suspect(Company::LessSuspect)
        } else if has_crashed || (is_inherited && row.failures == 0) {
            Self::Suspect(Company::Any)
        } else if row.failures > 0 {
            Self::Count
        } else {
            Self::None
        }
    }
}

/// Returns the row of a message whose attempt begins at the time `now`.
pub(crate) fn before_attempt(message: Message, now: StoredTime) -> Message {
    let is_last = Precaution::for_row(&message, true) == Precaution::Suspect(Company::None);
    if message.has_trials() && !is_last {
        // It stays parked during its trial.
        return Message {
            due: NextAttempt::at(now),
            error: Some(with_trial_mark(UNFINISHED)),
            ..message
        };
    }

    let mut failures = message.failures.saturating_add(CRASH_FAILURES);
    if !is_last {
        // The crash may be the fault of another message.
        failures = failures.min(FAILURES_MAX - 1);
    }
    Message {
        due: NextAttempt::at(now),
        failures,
        error: Some(UNFINISHED.into()),
        ..message
    }
}

/// Returns the row of a message that is parked because its attempts have never ended.
pub(crate) fn after_crashes(message: Message) -> Message {
    Message {
        due: NextAttempt::PARKED,
        failures: message.failures.saturating_add(1),
        error: Some(CRASHED.into()),
        ..message
    }
}

/// Returns the row of a message after it has failed at the time `now`. A recurring timer is not
/// parked, and is tried again no later than at its next run. A row that is parked is tried after the
/// `trial_delay`.
pub(crate) fn after_failure(
    message: Message,
    cause: &str,
    trial_delay: Duration,
    now: StoredTime,
) -> Message {
    let earlier = message.failures;
    let earlier = earlier.saturating_sub(awaits_release(message.error.as_deref()).into());
    let failures = earlier.saturating_add(1);
    let retry = NextAttempt::at(now + backoff(earlier));
    let mut error = stored_cause(cause);
    let due = if let Ok(Some(next)) = next_run(&message, now) {
        retry.min(next.due)
    } else if failures >= FAILURES_MAX {
        error = with_trial_mark(&error);
        NextAttempt::at(now + trial_delay)
    } else {
        retry
    };
    Message {
        due,
        failures,
        error: Some(error),
        ..message
    }
}

/// Returns the row of a message with an `argument` of a later release. The store only holds back
/// its lane if it has a failure, but that one does not count.
pub(crate) fn awaiting_release(message: Message, argument: &str, now: StoredTime) -> Message {
    let is_first = !awaits_release(message.error.as_deref());
    let delay = if is_first {
        BACKOFF_MIN
    } else {
        (now.duration_since(message.since) / 4).clamp(BACKOFF_MIN, BACKOFF_MAX)
    };
    Message {
        due: NextAttempt::at(now + delay),
        failures: message.failures.saturating_add(is_first.into()),
        error: Some(stored_cause(&cause_of_wait(argument))),
        ..message
    }
}

/// Returns the cause for a message or a job with an `argument` of a later release.
pub(crate) fn cause_of_wait(argument: &str) -> String {
    format!(
        "{AWAITS_RELEASE}, which has the parameter `{argument}`; deploy that release, or ignore the \
         value with an optional parameter `_{argument}`"
    )
}

/// Returns `true` if the stored `error` of a row is a [`cause_of_wait`].
pub(crate) fn awaits_release(error: Option<&str>) -> bool {
    error.is_some_and(|error| error.starts_with(AWAITS_RELEASE))
}

/// Returns the delay in milliseconds after a failure that follows this many `earlier` ones.
pub(crate) fn backoff(earlier: u32) -> Duration {
    (BACKOFF_MIN * (1 << earlier.min(FAILURES_MAX))).min(BACKOFF_MAX)
}

/// Shortens the cause of a failure. PostgreSQL refuses a text with a zero byte.
pub(crate) fn stored_cause(cause: &str) -> Arc<str> {
    let cause = &cause[..cause.floor_char_boundary(ERROR_BYTES_MAX)];
    let mut cause = cause.replace('\0', " ");
    if cause.starts_with(stored!(trial_mark)) {
        // A user's error must not make its row count as parked.
        cause.insert(0, ' ');
    }
    cause.into()
}

#[cfg(test)]
mod tests {
    use noex_core::codec::encode_value;
    use serde_json::json;

    use super::super::intake::tests::row;
    use super::*;

    const HOUR: Duration = Duration::from_hours(1);
    const IN_AN_HOUR: NextAttempt = NextAttempt::from_stored(3_600_000);

    #[test]
    fn the_delay_doubles_up_to_five_minutes_and_the_twentieth_failure_parks() {
        let next =
            |message: &Message| Some(after_failure(message.clone(), "", HOUR, StoredTime::ZERO));
        let dues: Vec<_> = std::iter::successors(Some(row(1, 1, 0)), next)
            .map(|message| message.due)
            .take(21)
            .collect();
        assert_eq!(
            dues[1..4],
            [1_000, 2_000, 4_000].map(NextAttempt::from_stored)
        );
        assert_eq!(
            dues[9..11],
            [256_000, 300_000].map(NextAttempt::from_stored)
        );
        assert_eq!(
            dues[19..],
            [
                NextAttempt::at(StoredTime::from_millis(300_000)),
                IN_AN_HOUR
            ]
        );
    }

    #[test]
    fn a_recurring_timer_is_only_parked_if_its_schedule_is_unusable() {
        let due = |every| {
            let timer = Message {
                failures: 99,
                data: encode_value(&json!({ "every": every })).unwrap(),
                ..row(0, 0, 1)
            };
            after_failure(timer, "", HOUR, StoredTime::from_millis(10)).due
        };
        assert_eq!(
            due(json!({ "period": 500 })),
            NextAttempt::at(StoredTime::from_millis(501))
        );
        assert_eq!(
            due(json!({ "period": 900_000 })),
            NextAttempt::at(StoredTime::from_millis(300_010))
        );
        let cron = json!({ "cron": { "expression": "@daily", "zone": "Mars" } });
        for every in [cron, json!({ "period": 0 }), json!({ "tide": 1 })] {
            assert_eq!(due(every), NextAttempt::from_stored(3_600_010));
        }
    }

    #[test]
    fn a_message_is_only_parked_for_a_crash_that_it_was_alone_in() {
        let last = Precaution::Suspect(Company::None);
        let isolated = Precaution::Suspect(Company::LessSuspect);
        let precautions = |failures| {
            let first = Message {
                failures,
                ..row(1, 1, 0)
            };
            let next = |message: &Message| Some(before_attempt(message.clone(), StoredTime::ZERO));
            let rows = std::iter::successors(Some(first), next);
            Vec::from_iter(rows.map(|row| Precaution::for_row(&row, true)).take(5))
        };
        let any = Precaution::Suspect(Company::Any);
        assert_eq!(precautions(0), [any, any, isolated, last, Precaution::Park]);
        assert_eq!(
            precautions(19)[..3],
            [Precaution::Count, last, Precaution::Park]
        );
        assert_eq!(Precaution::for_row(&row(1, 1, 0), false), Precaution::None);
    }

    #[test]
    fn contract_c103_a_message_stays_parked_in_its_trial_and_crashes_end_its_trials() {
        let failed = Message {
            failures: 19,
            ..row(1, 1, 0)
        };
        let parked = after_failure(failed, "down", HOUR, StoredTime::ZERO);
        assert_eq!(
            parked.error.as_deref(),
            Some("parked, and retried about hourly: down")
        );
        assert_eq!(Precaution::for_row(&parked, false), Precaution::Count);

        let begun = before_attempt(parked, StoredTime::ZERO);
        assert!(begun.is_parked());
        let alone = Precaution::Suspect(Company::None);
        assert_eq!(Precaution::for_row(&begun, true), alone);

        let begun_alone = before_attempt(begun, StoredTime::ZERO);
        assert_eq!(Precaution::for_row(&begun_alone, true), Precaution::Park);
        assert!(!after_crashes(begun_alone).has_trials());
    }

    #[test]
    fn a_cause_that_looks_like_the_mark_parks_nothing() {
        let failed = Message {
            failures: 30,
            error: Some(stored_cause(&with_trial_mark("down"))),
            ..row(1, 1, 0)
        };
        assert!(!failed.is_parked());
    }

    #[test]
    fn waiting_for_a_release_uses_up_no_attempt() {
        let wait = |message| awaiting_release(message, "bonus", StoredTime::from_millis(900_000));
        let waiting = wait(wait(wait(row(1, 1, 0))));
        assert_eq!(waiting.failures, 1);
        assert_eq!(
            after_failure(waiting, "", HOUR, StoredTime::ZERO).failures,
            1
        );
    }

    #[test]
    fn a_row_that_waits_for_a_release_is_checked_less_and_less_often() {
        let wait = |message, now| awaiting_release(message, "bonus", StoredTime::from_millis(now));
        let waiting = wait(row(1, 1, 0), 1);
        assert_eq!(waiting.due, NextAttempt::from_stored(1_001));
        for (now, due) in [(400_001, 500_001), (9_000_000, 9_300_000)] {
            let due = NextAttempt::from_stored(due);
            assert_eq!(wait(waiting.clone(), now).due, due);
        }
    }

    #[test]
    fn the_stored_cause_is_short_and_has_no_zero_byte() {
        let failed = after_failure(
            row(1, 1, 0),
            &format!("\0{}", "ä".repeat(600)),
            HOUR,
            StoredTime::ZERO,
        );
        assert_eq!(*failed.error.unwrap(), format!(" {}", "ä".repeat(511)));
    }
}
