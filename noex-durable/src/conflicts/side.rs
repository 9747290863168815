//! Pure: `Side`, which decides which side of a network partition runs the items of a host.
//!
//! Each node ranks the sides by the same rows of the store, so all of them choose the same one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use noex_core::Creation;
use serde::{Deserialize, Serialize};

/// The nodes of this cluster that have a lease, each with the time at which it began.
pub(crate) type LeaseStarts = BTreeMap<Creation, Duration>;

/// What a node writes to the store while a node that is down still has a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Side {
    /// The nodes with a lease that are up, including this one.
    pub(crate) nodes: BTreeSet<Creation>,
    /// For each host of this node, the hash of its items.
    pub(crate) hosts: BTreeSet<u64>,
}

impl Side {
    /// Returns `true` if this node leaves its items to the same hosts of the `other` side.
    ///
    /// Sides with a common node are not compared: a node is joining, or has not noticed the whole
    /// partition yet.
    pub(crate) fn yields_to(&self, other: &Self, leases: &LeaseStarts) -> bool {
        self.nodes.is_disjoint(&other.nodes) && self.rank(leases) < other.rank(leases)
    }

    /// The larger side is better, and then the one with the oldest lease.
    fn rank(&self, leases: &LeaseStarts) -> impl Ord + use<> {
        let ages = self
            .nodes
            .iter()
            .filter_map(|node| Some(Reverse((*leases.get(node)?, *node))));
        (ages.clone().count(), ages.max())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether each side yields to the other. The nodes 1 to 5 have leases, 1 the oldest.
    fn yields(one: &[u64], other: &[u64]) -> [bool; 2] {
        let side = |nodes: &[u64]| Side {
            nodes: nodes.iter().copied().map(Creation::from_bits).collect(),
            hosts: BTreeSet::new(),
        };
        let leases = (1..=5).map(|node| (Creation::from_bits(node), Duration::from_secs(node)));
        let one = side(one);
        let other = side(other);
        let leases = leases.collect();
        [
            one.yields_to(&other, &leases),
            other.yields_to(&one, &leases),
        ]
    }

    #[test]
    fn the_smaller_side_yields_and_then_the_younger_one() {
        assert_eq!(yields(&[1], &[2, 3]), [true, false]);
        assert_eq!(yields(&[1, 5], &[2, 3]), [false, true]);
    }

    #[test]
    fn a_node_without_a_lease_does_not_count() {
        assert_eq!(yields(&[1], &[2, 6]), [false, true]);
    }

    #[test]
    fn sides_with_a_common_node_do_not_yield() {
        assert_eq!(yields(&[1, 2], &[2, 3, 4]), [false, false]);
    }
}
