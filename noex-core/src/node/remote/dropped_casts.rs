//! Pure: `DroppedCasts` counts the casts from other nodes that found a full mailbox.

use crate::id::Creation;
use crate::signal::Target;
use crate::sorted::SortedMap;

/// The maximum number of counters between two reports. Once it is reached, dropped casts that would
/// need a new counter are only counted in `LocalNode::dead_letters`.
const COUNTERS_MAX: usize = 1_024;

/// Counts the casts from other nodes that were dropped because the mailbox of their target was
/// full. The counts are reported from time to time, until no more casts are dropped.
#[derive(Debug, Default)]
pub(in crate::node) struct DroppedCasts {
    /// The casts since the last report, by their target and the node of their sender.
    counters: SortedMap<(Target, Creation), u64>,
    is_reporting: bool,
}

impl DroppedCasts {
    /// Counts a cast from the node `from`. Returns `true` if the caller must start the task that
    /// reports the counts.
    pub(in crate::node) fn count(&mut self, to: &Target, from: Creation) -> bool {
        let key = (to.clone(), from);
        if self.counters.len() < COUNTERS_MAX || self.counters.contains_key(&key) {
            *self.counters.entry(key).or_default() += 1;
        }
        !std::mem::replace(&mut self.is_reporting, true)
    }

    /// Returns the counts since the last report. Returns `None` if no cast was dropped since then,
    /// which ends the reports.
    pub(in crate::node) fn report(&mut self) -> Option<SortedMap<(Target, Creation), u64>> {
        self.is_reporting = !self.counters.is_empty();
        if self.is_reporting {
            Some(std::mem::take(&mut self.counters))
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Pid;

    fn target(serial: u64) -> Target {
        Target::Process(Pid::new(Creation::from_bits(1), serial))
    }

    #[test]
    fn each_report_has_the_casts_since_the_last_one() {
        let mut dropped = DroppedCasts::default();
        let from = Creation::from_bits(2);
        assert!(dropped.count(&target(1), from));
        assert!(!dropped.count(&target(1), from));
        assert!(!dropped.count(&target(2), from));
        let counts = [((target(1), from), 2), ((target(2), from), 1)];
        assert_eq!(dropped.report(), Some(counts.into()));
        assert!(!dropped.count(&target(2), from));
        let counts = [((target(2), from), 1)];
        assert_eq!(dropped.report(), Some(counts.into()));
        assert_eq!(dropped.report(), None);
        assert!(dropped.count(&target(1), from));
    }

    #[test]
    fn the_number_of_counters_is_limited() {
        let mut dropped = DroppedCasts::default();
        for serial in 0..=COUNTERS_MAX as u64 {
            for _ in 0..2 {
                dropped.count(&target(serial), Creation::from_bits(2));
            }
        }
        let counts = dropped.report().unwrap();
        assert_eq!(counts.len(), COUNTERS_MAX);
        assert!(counts.values().all(|count| *count == 2));
    }
}
