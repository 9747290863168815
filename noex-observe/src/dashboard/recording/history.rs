//! Pure: `History`, a day of values in bounded memory.
//!
//! When the history is full, it drops the entry whose removal leaves the smallest gap relative to
//! the entry's age. The last few minutes therefore stay complete, and older entries are further
//! apart.

use std::collections::VecDeque;

use crate::dashboard::report::time::{MINUTE, Millis};

const DAY: Millis = 24 * 60 * MINUTE;
const ENTRIES_MAX: usize = 2_048;
const SIZE_MAX: usize = 16 << 20;

/// A full history drops the entry that leaves the smallest gap relative to its age. This offset is
/// added to each age, so that the entries of the last few minutes stay about evenly spaced.
const AGE_OFFSET: Millis = 5 * MINUTE;

/// Keeps entries at which a problem began or ended for longer. When choosing an entry to drop, the
/// gap that such an entry would leave is multiplied by this factor.
const CHANGE_WEIGHT: f32 = 64.0;

#[derive(Debug)]
pub(crate) struct Entry<T> {
    pub(crate) time: Millis,
    /// Whether a problem began or ended at this time.
    pub(crate) is_change: bool,
    /// The memory that the value owns, in bytes.
    pub(crate) size: usize,
    pub(crate) value: T,
}

/// Entries, sorted by time.
#[derive(Debug)]
pub(crate) struct History<T> {
    entries: VecDeque<Entry<T>>,
}

impl<T> History<T> {
    pub(crate) const fn new() -> Self {
        Self {
            entries: VecDeque::new(),
        }
    }

    pub(crate) fn push(&mut self, entry: Entry<T>) {
        let now = entry.time;
        // Remove entries that are not older than the new one. They exist if the clock was set back.
        self.entries
            .truncate(self.entries.partition_point(|kept| kept.time < now));
        self.entries.push_back(entry);
        while self
            .entries
            .get(1)
            .is_some_and(|second| second.time + DAY <= now)
        {
            self.entries.pop_front();
        }
        while self.entries.len() >= ENTRIES_MAX || self.size() > SIZE_MAX {
            self.entries.remove(self.least_missed(now));
        }
    }

    /// Returns the last value that is not later than `time`.
    pub(crate) fn at(&self, time: Millis) -> Option<&T> {
        let later = self.entries.partition_point(|entry| entry.time <= time);
        Some(&self.entries[later.checked_sub(1)?].value)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Entry<T>> {
        self.entries.iter()
    }

    fn size(&self) -> usize {
        self.entries.iter().map(|entry| entry.size).sum()
    }

    fn least_missed(&self, now: Millis) -> usize {
        let loss = |index: &usize| {
            let entry = &self.entries[*index];
            let gap = self.entries[index + 1].time - self.entries[index - 1].time;
            let weight = if entry.is_change { CHANGE_WEIGHT } else { 1.0 };
            // `f32` is not `Ord`, but positive floats sort in the same order as their bits.
            (weight * gap as f32 / (now - entry.time + AGE_OFFSET) as f32).to_bits()
        };
        (1..self.entries.len() - 1).min_by_key(loss).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(time: Millis, size: usize) -> Entry<Millis> {
        Entry {
            time,
            is_change: false,
            size,
            value: time,
        }
    }

    #[test]
    fn contract_c72_a_day_fits_into_the_limit_and_keeps_a_short_incident() {
        let now = DAY + 60 * MINUTE;
        let incident = 123 * MINUTE;
        let mut history = History::new();
        for time in (0..=now).step_by(10_000) {
            let is_change = time == incident || time == incident + 10_000;
            // About the size of a report in a cluster of 1,000 nodes.
            history.push(Entry {
                is_change,
                ..entry(time, 32 << 10)
            });
        }
        assert!(history.size() <= SIZE_MAX);
        assert_eq!(history.at(incident), Some(&incident));
        assert_eq!(history.at(0), None);
        for age in (0..=DAY).step_by(10_000) {
            let gap = now - age - history.at(now - age).unwrap();
            assert!(gap <= 10_000 + age / 40, "a gap of {gap} ms after {age} ms");
        }
    }

    #[test]
    fn small_entries_are_limited_too() {
        let mut history = History::new();
        for time in 0..2_100 {
            history.push(entry(time, 0));
        }
        assert!(history.iter().count() < ENTRIES_MAX);
    }

    #[test]
    fn entries_stay_sorted_when_the_clock_is_set_back() {
        let mut history = History::new();
        for time in [1, 5, 9, 4] {
            history.push(entry(time, 0));
        }
        assert_eq!(
            Vec::from_iter(history.iter().map(|entry| entry.time)),
            [1, 4]
        );
    }
}
