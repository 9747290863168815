//! Pure: `Newcomer`, which decides when a new host knows whether it has to yield its items.
//!
//! A *stranger* has a lease and this node's cluster name, but has never connected. It only writes
//! its side after it has noticed this node. Until then, this node must not report that it is ready.
//!
//! A node that restarts after a crash is therefore not ready until its old lease has expired, after
//! 3 s. Its id does not identify the old run, because isolated containers can all have the same id.

use noex_core::sorted::SortedMap;

use crate::backend::LeaseId;

/// A stranger that renews its lease this often without writing a side has no hosts. This takes 3 s,
/// or longer if the stranger or the store is slow.
const RENEWALS_MAX: u64 = 6;

#[derive(Debug, Default)]
pub(super) struct Newcomer {
    /// The renewal counter of each stranger when it was first seen without a side.
    first_beats: SortedMap<LeaseId, u64>,
}

impl Newcomer {
    /// Takes the renewal counters of the strangers that had no side in a comparison. Returns `true`
    /// if that comparison is conclusive.
    pub(super) fn handle_comparison(&mut self, silent: &SortedMap<LeaseId, u64>) -> bool {
        self.first_beats
            .retain(|lease, _| silent.contains_key(lease));
        let mut is_conclusive = true;
        for (lease, beat) in silent {
            let first = self.first_beats.entry(*lease).or_insert(*beat);
            is_conclusive &= beat.saturating_sub(*first) >= RENEWALS_MAX;
        }
        is_conclusive
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn silent_at(beat: u64) -> SortedMap<LeaseId, u64> {
        [(LeaseId::new(2), beat)].into()
    }

    #[test]
    fn a_frozen_stranger_is_awaited_until_it_has_a_side_or_no_lease() {
        let mut newcomer = Newcomer::default();
        for _ in 0..100 {
            assert!(!newcomer.handle_comparison(&silent_at(50)));
        }
        assert!(newcomer.handle_comparison(&SortedMap::new()));
    }

    #[test]
    fn a_stranger_that_keeps_running_without_a_side_is_no_longer_awaited() {
        let mut newcomer = Newcomer::default();
        assert!(!newcomer.handle_comparison(&silent_at(50)));
        assert!(!newcomer.handle_comparison(&silent_at(55)));
        assert!(newcomer.handle_comparison(&silent_at(56)));
    }
}
