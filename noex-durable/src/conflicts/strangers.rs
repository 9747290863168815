//! Pure: `Strangers`, which decides which nodes in the store this node dials, and waits for.
//!
//! A *stranger* has a lease and the cluster name of this node, but has never been in its cluster. A
//! *rival* is a stranger that this node has to join. It is only dialled after its lease was seen being
//! renewed, because in a copy of a store, the roster lists the nodes of the original.
//!
//! Without seeds, the rivals are the strangers with the same durable host, or with the claim of one
//! of its items. If all strangers were joined, programs that share a store would begin to share
//! their names.

use noex_core::Creation;
use noex_core::sorted::{SortedMap, SortedSet};

use crate::backend::LeaseId;

/// How often a rival renews its lease before it counts as unreachable. This takes 5 s. So a node
/// that has crashed never counts as unreachable, and an outage of the store is not counted.
const RENEWALS_MAX: u64 = 10;

/// After how many further renewals an unreachable rival is dialled again.
const REDIAL_RENEWALS: u64 = 20;

/// A node as the roster has it. Its id is not checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ListedNode {
    pub(super) id: String,
    pub(super) creation: Creation,
}

/// The nodes that have a lease, by the numbers of their leases.
#[derive(Debug, Default)]
pub(super) struct Listing {
    pub(super) strangers: SortedMap<LeaseId, ListedNode>,
    /// This node, present and former members, and the nodes of other clusters.
    pub(super) others: SortedSet<LeaseId>,
}

/// What the shell must do.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Output {
    Dial(ListedNode),
    ReportUnreachable(ListedNode),
}

#[derive(Debug, Default)]
pub(super) struct Strangers {
    listing: Listing,
    rivals: SortedMap<LeaseId, Rival>,
}

#[derive(Debug, Clone, Copy)]
enum Rival {
    New,
    Dialled { first_beat: u64 },
    Unreachable { dialled_beat: u64 },
}

impl Strangers {
    pub(super) fn handle_listing(&mut self, listing: Listing) {
        self.rivals
            .retain(|lease, _| listing.strangers.contains_key(lease));
        self.listing = listing;
    }

    /// Records that the node with this lease has to be joined, if it is a stranger. Returns `true`
    /// if that is new.
    pub(super) fn handle_rival(&mut self, lease: LeaseId) -> bool {
        if self.listing.others.contains(&lease) || self.rivals.contains_key(&lease) {
            return false;
        }
        self.rivals.insert(lease, Rival::New);
        true
    }

    /// Begins the next attempt to join the rivals. `beats` are the renewal counters of the leases.
    pub(super) fn handle_beats(
        &mut self,
        beats: &SortedMap<LeaseId, u64>,
        is_renewed: impl Fn(LeaseId) -> bool,
    ) -> Vec<Output> {
        let mut outputs = Vec::new();
        for (lease, rival) in &mut self.rivals {
            let Some(node) = self.listing.strangers.get(lease) else {
                continue;
            };
            if !is_renewed(*lease) {
                continue;
            }
            match (*rival, beats.get(lease).copied()) {
                (Rival::New, Some(beat)) => *rival = Rival::Dialled { first_beat: beat },
                (Rival::Dialled { first_beat }, Some(beat))
                    if beat >= first_beat + RENEWALS_MAX =>
                {
                    *rival = Rival::Unreachable { dialled_beat: beat };
                    outputs.push(Output::ReportUnreachable(node.clone()));
                }
                (Rival::Unreachable { dialled_beat }, Some(beat))
                    if beat >= dialled_beat + REDIAL_RENEWALS =>
                {
                    *rival = Rival::Unreachable { dialled_beat: beat };
                }
                (Rival::Unreachable { .. }, _) => continue,
                (Rival::New | Rival::Dialled { .. }, _) => {}
            }
            outputs.push(Output::Dial(node.clone()));
        }
        outputs
    }

    /// Returns `true` if the roster can't have changed in a way that matters.
    pub(super) fn is_current(&self, beats: &SortedMap<LeaseId, u64>) -> bool {
        self.is_empty() && self.rivals.is_empty() && beats.keys().eq(&self.listing.others)
    }

    /// Returns `true` if a rival has not been dialled yet.
    pub(super) fn has_new_rival(&self) -> bool {
        self.rivals
            .values()
            .any(|rival| matches!(rival, Rival::New))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.listing.strangers.is_empty()
    }

    /// Returns the rivals for which a start waits. One with `own_id` can never join. It is usually
    /// the previous run of this node.
    pub(super) fn awaited(&self, own_id: &str) -> Vec<Creation> {
        let mut awaited = Vec::new();
        for (lease, rival) in &self.rivals {
            if let Some(node) = self.listing.strangers.get(lease)
                && node.id != own_id
                && !matches!(rival, Rival::Unreachable { .. })
            {
                awaited.push(node.creation);
            }
        }
        awaited
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: LeaseId = LeaseId::new(1);
    const STRANGER: LeaseId = LeaseId::new(2);

    fn node() -> ListedNode {
        ListedNode {
            id: "b@h:1".into(),
            creation: Creation::from_bits(7),
        }
    }

    fn strangers() -> Strangers {
        let mut strangers = Strangers::default();
        strangers.handle_listing(Listing {
            strangers: [(STRANGER, node())].into(),
            others: [OWN].into(),
        });
        strangers
    }

    fn at_beat(strangers: &mut Strangers, beat: u64) -> Vec<Output> {
        strangers.handle_beats(&[(OWN, beat), (STRANGER, beat)].into(), |_| true)
    }

    #[test]
    fn a_rival_whose_lease_is_not_renewed_is_awaited_but_not_dialled() {
        let mut strangers = strangers();
        strangers.handle_rival(STRANGER);
        let beats = [(OWN, 1), (STRANGER, 9)].into();
        assert_eq!(strangers.handle_beats(&beats, |lease| lease == OWN), []);
        assert_eq!(strangers.awaited("a@h:1"), [node().creation]);
    }

    #[test]
    fn contract_c78_only_a_rival_is_dialled_and_awaited() {
        let mut strangers = strangers();
        assert!(!strangers.handle_rival(OWN));
        assert_eq!(at_beat(&mut strangers, 0), []);
        assert_eq!(strangers.awaited("a@h:1"), []);
        assert!(strangers.handle_rival(STRANGER));
        assert!(!strangers.handle_rival(STRANGER));
        assert_eq!(at_beat(&mut strangers, 1), [Output::Dial(node())]);
        assert_eq!(strangers.awaited("a@h:1"), [node().creation]);
        assert_eq!(strangers.awaited("b@h:1"), []);
    }

    #[test]
    fn contract_c78_only_a_rival_that_keeps_renewing_is_reported_and_only_once() {
        let mut strangers = strangers();
        strangers.handle_rival(STRANGER);
        for _ in 0..100 {
            assert_eq!(at_beat(&mut strangers, 50), [Output::Dial(node())]);
        }
        let reported = [Output::ReportUnreachable(node()), Output::Dial(node())];
        assert_eq!(at_beat(&mut strangers, 60), reported);
        assert_eq!(strangers.awaited("a@h:1"), []);
        assert_eq!(at_beat(&mut strangers, 79), []);
        assert_eq!(at_beat(&mut strangers, 80), [Output::Dial(node())]);
    }

    #[test]
    fn a_rival_is_forgotten_with_its_lease_and_then_only_a_new_lease_needs_a_listing() {
        let mut strangers = strangers();
        strangers.handle_rival(STRANGER);
        assert!(!strangers.is_current(&[(OWN, 0)].into()));
        strangers.handle_listing(Listing {
            strangers: SortedMap::new(),
            others: [OWN].into(),
        });
        assert_eq!(strangers.awaited("a@h:1"), []);
        assert!(strangers.is_current(&[(OWN, 0)].into()));
        assert!(!strangers.is_current(&[(OWN, 0), (LeaseId::new(3), 0)].into()));
    }
}
