//! Pure: `Proof`, which tells whether a node with the same store id uses this store or a copy.
//!
//! In each *round*, the two nodes name their leases, and each looks for the other's lease in its
//! own store. `docs/design/which-store.md` has the argument.

use serde::{Deserialize, Serialize};

use crate::backend::{LeaseId, Location};

/// What a node knows about the leases in its store.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct LeaseReport {
    /// `None` if the node can't renew a lease at present, or if its store is a file.
    pub(super) own: Option<LeaseId>,
    /// The leases that were being renewed when the store last answered.
    pub(super) live: Vec<LeaseId>,
    /// Some leases that were renewed before that.
    pub(super) earlier: Vec<LeaseId>,
    /// `None` if the node has never renewed a lease in a database.
    pub(super) location: Option<Location>,
}

impl LeaseReport {
    /// Returns `true` if both nodes have seen one lease being renewed.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.all()
            .any(|lease| other.all().any(|theirs| theirs == lease))
    }

    fn all(&self) -> impl Iterator<Item = &LeaseId> {
        self.own.iter().chain(&self.live).chain(&self.earlier)
    }
}

/// The leases of the two nodes in a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LeasePair {
    pub(super) own: LeaseId,
    pub(super) other: LeaseId,
}

/// What a round has shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The nodes use one store for as long as both leases are in it.
    Same(LeasePair),
    /// A lease is missing. It may just have ended, so the next round must renew both.
    Suspect,
    Copy,
}

#[derive(Debug, Default)]
pub(super) struct Proof {
    suspect: Option<LeasePair>,
}

impl Proof {
    /// Takes the outcome of a round in which both nodes had a lease.
    pub(super) fn handle_round(&mut self, leases: LeasePair, are_both_found: bool) -> Verdict {
        if are_both_found {
            self.suspect = None;
            Verdict::Same(leases)
        } else if self.suspect == Some(leases) {
            // In one store, a lease that was missing can't be renewed afterwards.
            Verdict::Copy
        } else {
            self.suspect = Some(leases);
            Verdict::Suspect
        }
    }

    /// Returns `true` if each node must renew its lease in the next round before it looks.
    pub(super) const fn needs_renewals(&self) -> bool {
        self.suspect.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn pair(own: u64, other: u64) -> LeasePair {
        LeasePair {
            own: LeaseId::new(own),
            other: LeaseId::new(other),
        }
    }

    #[test]
    fn a_missing_lease_that_is_renewed_proves_a_copy() {
        let mut proof = Proof::default();
        assert_eq!(proof.handle_round(pair(1, 2), false), Verdict::Suspect);
        assert!(proof.needs_renewals());
        assert_eq!(proof.handle_round(pair(1, 2), false), Verdict::Copy);
    }

    #[test]
    fn a_missing_lease_that_is_replaced_proves_nothing() {
        let mut proof = Proof::default();
        for leases in [pair(1, 2), pair(1, 3), pair(4, 3)] {
            assert_eq!(proof.handle_round(leases, false), Verdict::Suspect);
        }
        let last = pair(4, 5);
        assert_eq!(proof.handle_round(last, true), Verdict::Same(last));
    }
}
