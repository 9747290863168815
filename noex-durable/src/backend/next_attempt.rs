//! Pure: `NextAttempt`, which says when a message or a timer is tried next.
//!
//! `retry --now` stores different values for a failed row and a parked one. Otherwise a job would
//! lose track of how long it has waited, and repeat a step after the step's ID has expired.

use std::ops::RangeInclusive;

use super::{StoredTime, stored};

/// When a message or a timer is tried next: at once, at a time, or not until an operator says so.
///
/// Values sort in this order, like their stored form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct NextAttempt(u64);

impl NextAttempt {
    /// A message that has not failed is tried as soon as it is ready.
    pub const AT_ONCE: Self = Self(stored!(due_at_once));

    /// The earliest time. It has always passed.
    pub const EARLIEST: Self = Self(stored!(due_earliest));

    /// The latest time.
    pub const LATEST: Self = Self(stored!(due_latest));

    /// An operator has retried the row after it had failed.
    pub(super) const RETRIED: Self = Self(stored!(due_retried));

    /// An operator has ended the delay after a failure. The failures still count.
    pub(crate) const HASTENED: Self = Self(stored!(due_hastened));

    /// An attempt of the job is running, so no scan finds it.
    pub(crate) const RUNNING: Self = Self(stored!(due_running));

    /// The row is not tried again until an operator says so.
    pub const PARKED: Self = Self(stored!(due_parked));

    /// The values of *filed* jobs, which wait for the turn of their key. These are 99 days of 1987,
    /// so a queue without keys runs such a job, and a queue with keys can read around it.
    const FILED: RangeInclusive<Self> = Self(1 << 39)..=Self::LAST_FILED;

    /// Sorts after all other filed jobs.
    pub(crate) const LAST_FILED: Self = Self(stored!(last_filed));

    /// The first time after the filed jobs.
    pub(crate) const AFTER_FILED: Self = Self(stored!(last_filed) + 1);

    /// Returns the value of a filed job that is stored `since` this time. Older jobs sort first.
    pub(crate) fn filed(since: StoredTime) -> Self {
        let seconds = since.to_duration().as_secs();
        Self(Self::FILED.start().0 + seconds).min(Self::LAST_FILED)
    }

    /// Returns `true` for a time that a delay can end at.
    pub(super) const fn is_delay(self) -> bool {
        self.0 > stored!(last_filed) && self.0 < Self::LATEST.0
    }

    /// Returns `true` if this sorts no later than the filed jobs.
    pub(crate) fn is_in_front(self) -> bool {
        self <= Self::LAST_FILED
    }

    /// Returns `false` if the row is due, and this value does not say since when.
    pub(crate) fn has_time(self) -> bool {
        self > Self::HASTENED && !self.is_filed()
    }

    pub(super) fn is_filed(self) -> bool {
        Self::FILED.contains(&self)
    }

    /// Returns an attempt at `time`, which is clamped to the range from
    /// [`EARLIEST`](Self::EARLIEST) to [`LATEST`](Self::LATEST).
    #[must_use]
    pub fn at(time: StoredTime) -> Self {
        Self(time.as_millis()).clamp(Self::EARLIEST, Self::LATEST)
    }

    /// Converts from the stored form. A value above that of [`PARKED`](Self::PARKED), which only a
    /// damaged row has, is a time that never comes.
    #[must_use]
    pub const fn from_stored(stored: u64) -> Self {
        Self(stored)
    }

    /// Converts to the stored form: 0 for at once, `i64::MAX` for parked, and otherwise the time.
    #[must_use]
    pub const fn to_stored(self) -> u64 {
        self.0
    }

    /// Returns the time from which the row is due. No clock reaches that of a parked row.
    #[must_use]
    pub const fn time(self) -> StoredTime {
        StoredTime::from_millis(self.0)
    }

    /// Returns `true` if the row may be tried at `time`.
    #[must_use]
    pub const fn is_due_by(self, time: StoredTime) -> bool {
        self.0 <= time.as_millis()
    }

    /// Returns `true` for [`AT_ONCE`](Self::AT_ONCE).
    #[must_use]
    pub const fn is_at_once(self) -> bool {
        self.0 == Self::AT_ONCE.0
    }

    /// Returns `true` for [`PARKED`](Self::PARKED). A row with another value can
    /// [be parked](super::auxiliary::Message::is_parked) too.
    #[must_use]
    pub const fn is_parked(self) -> bool {
        self.0 == Self::PARKED.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_time_is_taken_for_at_once_or_for_parked() {
        assert_eq!(NextAttempt::at(StoredTime::ZERO).to_stored(), 1);
        assert_eq!(
            NextAttempt::at(StoredTime::from_millis(u64::MAX)).to_stored(),
            (1 << 63) - 2
        );
    }

    #[test]
    fn a_damaged_value_is_kept_and_is_neither_parked_nor_due() {
        let damaged = NextAttempt::from_stored(u64::MAX);
        assert_eq!(damaged.to_stored(), u64::MAX);
        assert!(!damaged.is_parked());
        assert!(!damaged.is_due_by(NextAttempt::LATEST.time()));
    }
}
