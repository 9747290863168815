//! Pure: the stored form of a parked row that has *trials*, which are its hourly attempts.
//!
//! It is stored as an ordinary failed row, with its next trial in `due`. Only a prefix in its
//! error makes it count as parked. So a trial needs no scan, and [`NextAttempt::PARKED`] always
//! means that a row waits for an operator. `docs/design/auxiliary-rows.md` has the rules.
//!
//! A cause that begins with the mark is stored with a space before it, so that the text of a user's
//! error can't park a row. The mark stays during a trial, so that the alert does not end each hour.
//! Release 0.1.9 shows the mark as a part of the error, and counts the row as one that waits for a
//! retry.

use std::sync::Arc;

use super::auxiliary::{Message, NextAttempt};
use super::stored;

impl Message {
    /// Returns `false` if a row with these fields has no trials, whatever its error is.
    #[must_use]
    pub const fn may_have_trials(due: NextAttempt, failures: u64) -> bool {
        // An operator's retry resets the failures, but keeps the error with its mark.
        failures >= stored!(failures_max) && !due.is_parked()
    }

    /// Returns `true` if the row is parked, and noex tries it all the same. That holds during a
    /// trial too.
    #[must_use]
    pub fn has_trials(&self) -> bool {
        let is_marked = |error: &str| error.starts_with(stored!(trial_mark));
        Self::may_have_trials(self.due, self.failures.into())
            && self.error.as_deref().is_some_and(is_marked)
    }

    /// Returns `true` if the row is parked, with or without trials.
    #[must_use]
    pub fn is_parked(&self) -> bool {
        self.due.is_parked() || self.has_trials()
    }

    /// Returns the cause of the last failure, without the mark.
    #[must_use]
    pub fn cause(&self) -> Option<&str> {
        let error = self.error.as_deref()?;
        Some(error.strip_prefix(stored!(trial_mark)).unwrap_or(error))
    }
}

/// Returns the stored error of a row that has trials.
pub(crate) fn with_trial_mark(cause: &str) -> Arc<str> {
    [stored!(trial_mark), cause].concat().into()
}
