//! Pure: `PeerQuotas` limits the monitors and links that each other node sets on this one.

use crate::id::Creation;
use crate::sorted::SortedMap;

/// The maximum number of monitors and links that the processes of one other node may set on
/// processes of this node.
const LIMIT: usize = 1 << 20;

/// After this many refusals, the existing monitors and links are counted again.
const REFUSALS: usize = 1_024;

/// Limits the monitors and links that each other node sets on this one.
///
/// Monitors and links that end are not subtracted, because most nodes never come near the limit.
/// The existing ones are only counted when a node has used up its quota. If the count is below the
/// limit, the node gets a new quota of at least 1/16 of the limit, so it can exceed the limit by
/// that much.
#[derive(Debug)]
pub(in crate::node) struct PeerQuotas {
    limit: usize,
    nodes: SortedMap<Creation, PeerQuota>,
}

#[derive(Debug)]
struct PeerQuota {
    /// How many more monitors and links are admitted before the existing ones are counted.
    room: usize,
    /// How many more monitors and links are refused before the existing ones are counted again.
    refusals: usize,
}

/// Whether another node may set a monitor or a link.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::node) enum Admission {
    Admitted,
    /// The limit was reached when the monitors and links were last counted.
    Refused,
    /// The monitors and links were counted just now, and the limit is reached.
    Full {
        limit: usize,
    },
}

impl Default for PeerQuotas {
    fn default() -> Self {
        Self::new(LIMIT)
    }
}

impl PeerQuotas {
    pub(in crate::node) const fn new(limit: usize) -> Self {
        Self {
            limit,
            nodes: SortedMap::new(),
        }
    }

    /// Decides whether the node `from` may set a monitor or a link. `count` returns how many
    /// monitors and links that node has set.
    pub(in crate::node) fn admit(
        &mut self,
        from: Creation,
        count: impl FnOnce() -> usize,
    ) -> Admission {
        let limit = self.limit;
        let quota = self.nodes.entry(from).or_insert(PeerQuota {
            room: limit,
            refusals: 0,
        });
        if quota.room == 0 && quota.refusals > 0 {
            quota.refusals -= 1;
            return Admission::Refused;
        }
        if quota.room == 0 {
            let held = count();
            if held >= limit {
                quota.refusals = REFUSALS;
                return Admission::Full { limit };
            }
            quota.room = (limit - held).max(limit / 16).max(1);
        }
        quota.room -= 1;
        Admission::Admitted
    }

    /// Removes the quota of a node, because all its monitors and links are gone.
    pub(in crate::node) fn forget(&mut self, node: Creation) {
        self.nodes.remove(&node);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: u64) -> Creation {
        Creation::from_bits(number)
    }

    #[test]
    fn each_node_has_its_own_quota_and_a_new_count_when_it_is_used_up() {
        let mut peer_quotas = PeerQuotas::new(32);
        let uncounted = || panic!("no count is needed while there is room");
        for _ in 0..32 {
            assert_eq!(peer_quotas.admit(node(1), uncounted), Admission::Admitted);
            assert_eq!(peer_quotas.admit(node(2), uncounted), Admission::Admitted);
        }
        // Ten monitors have ended, so ten more are admitted.
        assert_eq!(peer_quotas.admit(node(1), || 22), Admission::Admitted);
        for _ in 1..10 {
            assert_eq!(peer_quotas.admit(node(1), uncounted), Admission::Admitted);
        }
        // Only one monitor has ended, but at least a sixteenth of the limit is admitted.
        assert_eq!(peer_quotas.admit(node(1), || 31), Admission::Admitted);
        assert_eq!(peer_quotas.admit(node(1), uncounted), Admission::Admitted);
        let full = Admission::Full { limit: 32 };
        assert_eq!(peer_quotas.admit(node(1), || 33), full);
        // Each node has its own quota, and a node gets a fresh quota after it was forgotten.
        assert_eq!(peer_quotas.admit(node(2), || 5), Admission::Admitted);
        peer_quotas.forget(node(1));
        assert_eq!(peer_quotas.admit(node(1), uncounted), Admission::Admitted);
    }

    #[test]
    fn a_peer_that_keeps_exceeding_its_quota_is_refused_for_a_while() {
        let mut peer_quotas = PeerQuotas::new(1);
        assert_eq!(peer_quotas.admit(node(1), || 0), Admission::Admitted);
        for _ in 0..3 {
            let full = Admission::Full { limit: 1 };
            assert_eq!(peer_quotas.admit(node(1), || 1), full);
            for _ in 0..REFUSALS {
                let refused = peer_quotas.admit(node(1), || panic!("it was counted just now"));
                assert_eq!(refused, Admission::Refused);
            }
        }
        assert_eq!(peer_quotas.admit(node(1), || 0), Admission::Admitted);
    }
}
