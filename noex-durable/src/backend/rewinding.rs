//! Pure: which rows wait for too long because the clock has gone back. Times are in milliseconds
//! since 1970.

use std::ops::Range;

use super::auxiliary::{Message, NextAttempt};
use crate::jobs::JobRow;
use crate::messages::BACKOFF_MAX;

impl NextAttempt {
    /// Returns the times that are further from `now` than any back-off.
    #[must_use]
    pub fn beyond_backoff(now: u64) -> Range<Self> {
        // A row may have failed since the caller has read its clock.
        let margin = 10_000;
        Self::at(now.saturating_add(BACKOFF_MAX + margin))..Self::LATEST
    }
}

impl Message {
    /// Returns an earlier attempt, if only a clock that was ahead of `now` can have set this one.
    #[must_use]
    pub fn rewound(&self, now: u64) -> Option<NextAttempt> {
        if !NextAttempt::beyond_backoff(now).contains(&self.due) {
            return None;
        }
        let time = if self.id.is_job() {
            // Its queue parks a damaged job.
            JobRow::decode(self).ok()?.rewound(now)?
        } else if self.id.is_timer() {
            now.max(self.since)
        } else {
            now
        };
        let is_far = NextAttempt::beyond_backoff(time).contains(&self.due);
        is_far.then(|| NextAttempt::at(time))
    }
}
