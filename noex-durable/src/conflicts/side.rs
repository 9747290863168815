//! Pure: `Side`, which decides which side of a network partition runs the items of a host.
//!
//! Each node ranks the sides by the same rows of the store, so all of them choose the same one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use noex_core::Creation;
use noex_core::sorted::SortedMap;
use noex_registry::Counting;
use serde::{Deserialize, Serialize};

/// The nodes of this cluster that have a lease, each with the time at which it began.
pub(crate) type LeaseStarts = BTreeMap<Creation, Duration>;

/// What a node writes to the store while a node that is down still has a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Side {
    /// The nodes with a lease that are up and [count](Counting).
    nodes: BTreeSet<Creation>,
    /// The other nodes with a lease that are up.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    uncounted: BTreeSet<Creation>,
    /// For each host of this node, the hash of its items.
    pub(crate) hosts: BTreeSet<u64>,
}

impl Side {
    /// Creates the side of the nodes with a lease that are `up`, including this one.
    pub(crate) fn new(up: SortedMap<Creation, Counting>, hosts: BTreeSet<u64>) -> Self {
        let all = BTreeSet::from_iter(up.keys().copied());
        let nodes = BTreeSet::from_iter(Counting::counted(up));
        Self {
            uncounted: &all - &nodes,
            nodes,
            hosts,
        }
    }

    /// Returns `true` if this node leaves its items to the same hosts of the `other` side.
    ///
    /// Sides with a common node are not compared: a node is joining, or has not noticed the whole
    /// partition yet.
    pub(crate) fn yields_to(&self, other: &Self, leases: &LeaseStarts) -> bool {
        self.all().is_disjoint(&other.all()) && self.rank(leases) < other.rank(leases)
    }

    fn all(&self) -> BTreeSet<Creation> {
        &self.nodes | &self.uncounted
    }

    /// The larger side is better, and then the one with the oldest lease. Two sides have different
    /// oldest leases, so the uncounted nodes only decide if neither side has any other.
    fn rank(&self, leases: &LeaseStarts) -> impl Ord + use<> {
        [&self.nodes, &self.uncounted].map(|nodes| {
            let ages = nodes
                .iter()
                .filter_map(|node| Some(Reverse((*leases.get(node)?, *node))));
            (ages.clone().count(), ages.max())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The nodes from 11 on don't count, and node 5 has announced nothing.
    fn side(nodes: &[u64]) -> Side {
        let mut up = SortedMap::new();
        for node in nodes {
            let counting = match node {
                5 => Counting::Unaware,
                11.. => Counting::Uncounted,
                _ => Counting::Counted,
            };
            up.insert(Creation::from_bits(*node), counting);
        }
        Side::new(up, BTreeSet::new())
    }

    /// Returns whether each side yields to the other. The nodes 11 to 13 and 1 to 5 have leases,
    /// the oldest first.
    fn yields(one: &[u64], other: &[u64]) -> [bool; 2] {
        let mut leases = LeaseStarts::new();
        for (node, start) in (11..=13).chain(1..=5).zip(0..) {
            leases.insert(Creation::from_bits(node), Duration::from_secs(start));
        }
        let one = side(one);
        let other = side(other);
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
        assert_eq!(yields(&[1, 11], &[11, 3, 4]), [false, false]);
    }

    #[test]
    fn uncounted_nodes_add_neither_to_the_size_nor_to_the_age_of_a_side() {
        assert_eq!(yields(&[11, 12, 13], &[1]), [true, false]);
        assert_eq!(yields(&[1, 11, 12], &[2, 3]), [true, false]);
        assert_eq!(yields(&[2, 11, 12], &[1]), [true, false]);
    }

    #[test]
    fn uncounted_nodes_decide_if_there_are_no_others() {
        assert_eq!(yields(&[11], &[12, 13]), [true, false]);
    }

    #[test]
    fn all_nodes_count_on_a_side_with_an_unaware_one() {
        assert_eq!(yields(&[1, 2], &[5, 11, 12]), [true, false]);
        assert_eq!(yields(&[1, 11, 12], &[2, 5]), [true, false]);
    }
}
