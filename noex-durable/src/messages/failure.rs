//! Pure: what is stored for a message or a timer that has failed.

use crate::backend::auxiliary::{Message, NextAttempt};

/// The limits of the delay before the next attempt, in milliseconds.
const BACKOFF_MIN: u64 = 1_000;
const BACKOFF_MAX: u64 = 300_000;

/// A message is parked after this many failures, which takes about an hour.
const FAILURES_MAX: u32 = 20;

/// The maximum size of the stored cause.
const ERROR_BYTES_MAX: usize = 1_024;

/// Returns the row of a message after it has failed at the time `now`.
pub(super) fn after_failure(message: Message, cause: &str, now: u64) -> Message {
    let failures = message.failures.saturating_add(1);
    let due = if failures >= FAILURES_MAX {
        NextAttempt::PARKED
    } else {
        NextAttempt::at(now + (BACKOFF_MIN << message.failures).min(BACKOFF_MAX))
    };
    // PostgreSQL refuses a text with a zero byte.
    let cause = cause[..cause.floor_char_boundary(ERROR_BYTES_MAX)].replace('\0', " ");
    Message {
        due,
        failures,
        error: Some(cause.into()),
        ..message
    }
}

#[cfg(test)]
mod tests {
    use super::super::intake::tests::row;
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_five_minutes_and_the_twentieth_failure_parks() {
        let next = |message: &Message| Some(after_failure(message.clone(), "", 0));
        let dues: Vec<_> = std::iter::successors(Some(row(1, 1, 0)), next)
            .map(|message| message.due)
            .take(21)
            .collect();
        assert_eq!(dues[1..4], [1_000, 2_000, 4_000].map(NextAttempt::at));
        assert_eq!(dues[9..11], [256_000, 300_000].map(NextAttempt::at));
        assert_eq!(dues[19..], [NextAttempt::at(300_000), NextAttempt::PARKED]);
    }

    #[test]
    fn the_stored_cause_is_short_and_has_no_zero_byte() {
        let failed = after_failure(row(1, 1, 0), &format!("\0{}", "ä".repeat(600)), 0);
        assert_eq!(*failed.error.unwrap(), format!(" {}", "ä".repeat(511)));
    }
}
