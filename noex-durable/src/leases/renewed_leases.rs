//! Pure: `RenewedLeases`, the leases that were seen being created or renewed in this store.
//!
//! A row of a lease proves nothing by itself, because a backup copies it. But a copied lease is
//! never renewed in the copy, and none appears there later.

use noex_core::sorted::SortedMap;

use crate::backend::{Beat, LeaseId};

/// A lease is live if it has changed in one of this many readings. All nodes renew at the same
/// pace, so a single reading can miss a renewal.
const LIVE_READINGS: u64 = 3;

/// How many leases are remembered after they have stopped being live.
const EARLIER_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct RenewedLeases {
    /// The lease of this node at the last reading.
    own: Option<LeaseId>,
    beats: SortedMap<LeaseId, u64>,
    /// The first reading under that lease, before which this node has removed no other lease.
    first_beats: SortedMap<LeaseId, u64>,
    readings: u64,
    /// Each live lease, with the reading in which it last changed.
    live: SortedMap<LeaseId, u64>,
    /// The newest is last.
    earlier: Vec<LeaseId>,
}

impl RenewedLeases {
    /// Records the answer to a renewal of the lease `own`.
    pub(crate) fn handle_reading(&mut self, own: LeaseId, beats: &[Beat]) {
        // The store may have been replaced between two leases, so their readings can't be compared.
        let is_comparable = self.own == Some(own);
        self.readings += if is_comparable { 1 } else { LIVE_READINGS };
        for &Beat { lease, beat } in beats {
            let has_changed = self.beats.get(&lease).is_none_or(|before| beat > *before);
            if lease == own || is_comparable && has_changed {
                self.live.insert(lease, self.readings);
            }
        }
        self.own = Some(own);
        self.beats = beats.iter().map(|beat| (beat.lease, beat.beat)).collect();
        if !is_comparable {
            self.first_beats.clone_from(&self.beats);
        }

        let readings = self.readings;
        let stale: Vec<LeaseId> = self
            .live
            .extract_if(.., |_, changed| *changed + LIVE_READINGS <= readings)
            .map(|(lease, _)| lease)
            .collect();
        self.remember(&stale);
    }

    /// Adds leases that were renewed in this store, but that this node does not see as live.
    pub(crate) fn remember(&mut self, leases: &[LeaseId]) {
        self.earlier.retain(|lease| !leases.contains(lease));
        self.earlier.extend(leases);
        let excess = self.earlier.len().saturating_sub(EARLIER_MAX);
        self.earlier.drain(..excess);
    }

    /// Returns the leases that were being renewed when the store last answered.
    pub(crate) fn live(&self) -> Vec<LeaseId> {
        self.live.keys().copied().collect()
    }

    pub(crate) fn earlier(&self) -> Vec<LeaseId> {
        self.earlier.clone()
    }

    pub(crate) fn contains(&self, lease: LeaseId) -> bool {
        self.live.contains_key(&lease) || self.earlier.contains(&lease)
    }

    /// Returns `true` if the store had this renewal or a later one when this node began its lease.
    pub(crate) fn has_found(&self, renewal: Beat) -> bool {
        let first = self.first_beats.get(&renewal.lease);
        first.is_some_and(|first| *first >= renewal.beat)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first lease is that of this node. Returns the live leases.
    fn read(leases: &mut RenewedLeases, beats: &[(u64, u64)]) -> Vec<u64> {
        let beats = Vec::from_iter(beats.iter().map(|&(lease, beat)| Beat {
            lease: LeaseId::new(lease),
            beat,
        }));
        leases.handle_reading(beats[0].lease, &beats);
        leases.live().into_iter().map(LeaseId::get).collect()
    }

    #[test]
    fn only_a_lease_that_advances_or_appears_is_live() {
        let mut leases = RenewedLeases::default();
        assert_eq!(read(&mut leases, &[(1, 1), (2, 7), (3, 7)]), [1]);
        let next = [(1, 2), (2, 7), (3, 8), (4, 0)];
        assert_eq!(read(&mut leases, &next), [1, 3, 4]);
        assert!(!leases.contains(LeaseId::new(2)));
    }

    #[test]
    fn leases_that_a_restore_brings_are_not_live() {
        let mut leases = RenewedLeases::default();
        read(&mut leases, &[(1, 1)]);
        assert_eq!(read(&mut leases, &[(5, 1), (2, 7)]), [5]);
        assert_eq!(leases.earlier(), [LeaseId::new(1)]);
    }

    #[test]
    fn a_renewal_counts_as_found_after_its_removal_but_not_under_the_next_lease() {
        let has_found = |leases: &RenewedLeases, beat| {
            let lease = LeaseId::new(2);
            leases.has_found(Beat { lease, beat })
        };
        let mut leases = RenewedLeases::default();
        read(&mut leases, &[(1, 1), (2, 7)]);
        read(&mut leases, &[(1, 2)]);
        assert!(has_found(&leases, 6) && has_found(&leases, 7));
        assert!(!has_found(&leases, 8));
        read(&mut leases, &[(5, 1)]);
        assert!(!has_found(&leases, 7));
    }

    #[test]
    fn only_the_latest_ended_leases_are_remembered() {
        let mut leases = RenewedLeases::default();
        for other in 2..1_000 {
            read(&mut leases, &[(1, other), (other, 0)]);
        }
        assert_eq!(leases.earlier().len(), EARLIER_MAX);
        assert!(leases.contains(LeaseId::new(990)));
    }
}
