//! `OtherStores`: what this node knows about the store of each node with which it deals.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use noex_core::sorted::SortedMap;
use noex_core::{Creation, LocalNode, task};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::Conflicts;
use super::inquiry::Inquiry;
use super::lockout::Lockout;
use super::proof::LeasePair;
use crate::backend::LeaseId;
use crate::leases::Lease;

/// How often a node checks that the leases on which its proofs rest still exist.
const RECHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How soon a wait notices a change that sends no notification, such as a node that goes down.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How the store of another node is related to that of this node.
///
/// ```text
///   Asked ──► Silent ──┬─► Different
///     └────────────────┴─► Unproven ──► Same ⇄ Copy
///                              └───────────────▲
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "hosts handle each variant")]
pub enum OtherStore {
    /// The node has not answered yet.
    #[default]
    Asked,
    /// The node had no store when it was asked.
    Silent,
    /// The store has another id.
    Different,
    /// The store has the same id, so it is this store or a copy.
    Unproven,
    /// It is this store.
    Same,
    /// One of the two stores is a copy of the other, or both are copies of a third.
    Copy,
}

impl OtherStore {
    /// Returns `false` while calls and items for that node have to wait.
    #[must_use]
    pub const fn is_known(self) -> bool {
        !matches!(self, Self::Asked | Self::Unproven)
    }
}

#[derive(Debug, Default)]
pub(super) struct OtherStores {
    nodes: Mutex<SortedMap<Creation, OtherNode>>,
    has_changed: Notify,
    pub(super) lockout: Mutex<Lockout>,
    /// Whether this node has accepted another one only because of its last location.
    pub(super) has_used_location: AtomicBool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct OtherNode {
    pub(super) store: OtherStore,
    /// The leases that have proved that the store is the same.
    pub(super) proof: Option<LeasePair>,
    /// The leases that were being renewed in its store when it last answered.
    pub(super) live_leases: Vec<LeaseId>,
    has_inquiry: bool,
}

impl OtherStores {
    pub(super) fn node(&self, other: Creation) -> OtherNode {
        self.nodes.lock().get(&other).cloned().unwrap_or_default()
    }

    /// Changes what is known about `other`, unless that node is forgotten.
    pub(super) fn update(&self, other: Creation, change: impl FnOnce(&mut OtherNode)) {
        if let Some(known) = self.nodes.lock().get_mut(&other) {
            change(known);
        }
        self.has_changed.notify_waiters();
    }

    /// Returns `true` if no leases prove that `other` has this store, and a location may stand in.
    fn rests_on_location(&self, other: Creation) -> bool {
        self.has_used_location.load(Ordering::SeqCst) && self.node(other).proof.is_none()
    }

    /// Waits until `look` returns a value.
    pub(super) async fn wait_for<T>(&self, mut look: impl FnMut() -> Option<T>) -> T {
        loop {
            let changed = self.has_changed.notified();
            if let Some(value) = look() {
                return value;
            }
            let _elapsed = timeout(POLL_INTERVAL, changed).await;
        }
    }
}

impl Conflicts {
    /// Returns how the store of `other` is related to this one. If that is not known yet, asks the
    /// node in the background.
    #[must_use]
    pub fn store_of(&self, node: &LocalNode, other: Creation) -> OtherStore {
        if other == node.creation() {
            return OtherStore::Same;
        }
        if let Some(known) = self.others.nodes.lock().get(&other)
            && (known.store.is_known() || known.has_inquiry)
        {
            return known.store;
        }
        self.meet(node, other);
        self.inquire(node, other);
        self.others.node(other).store
    }

    /// Returns `true` if the node `other` is proven to have this store too.
    #[must_use]
    pub fn is_used_by(&self, node: &LocalNode, other: Creation) -> bool {
        self.store_of(node, other) == OtherStore::Same
    }

    /// Records that the store of the node `other` has this `id`.
    pub fn note_other(&self, node: &LocalNode, other: Creation, id: u64) {
        let store = if id == self.leases.backend().id() {
            OtherStore::Unproven
        } else {
            OtherStore::Different
        };
        self.meet(node, other);
        self.others.update(other, |known| {
            if matches!(known.store, OtherStore::Asked | OtherStore::Silent) {
                known.store = store;
            }
        });
        let _proved_in_the_background = self.store_of(node, other);
    }

    /// Returns `true` if the node `other` had no store when it was asked.
    #[must_use]
    pub fn is_silent(&self, other: Creation) -> bool {
        let nodes = self.others.nodes.lock();
        nodes.get(&other).map(|known| known.store) == Some(OtherStore::Silent)
    }

    /// Forgets that the node `other` had no store, so that it is asked again.
    pub fn forget_silence(&self, other: Creation) {
        self.others.update(other, |known| {
            if known.store == OtherStore::Silent {
                known.store = OtherStore::Asked;
            }
        });
    }

    /// Returns `true` if a new host may take items, given the nodes on which that host `runs`
    /// already. One of them must have this store, unless none can have a copy.
    #[must_use]
    pub fn may_join(&self, node: &LocalNode, runs: &[Creation]) -> bool {
        let mut may_have_copy = false;
        for other in runs {
            match self.store_of(node, *other) {
                // A host without a lease may have been left behind on a former primary. So its
                // location only counts if no other host can have a different store.
                OtherStore::Same if self.others.rests_on_location(*other) => {}
                OtherStore::Same => return true,
                OtherStore::Asked | OtherStore::Unproven | OtherStore::Copy => may_have_copy = true,
                OtherStore::Silent | OtherStore::Different => {}
            }
        }
        !may_have_copy
    }

    /// Waits until `condition` holds. It is checked whenever more is known about another store.
    pub async fn until(&self, mut condition: impl FnMut() -> bool) {
        let look = || if condition() { Some(()) } else { None };
        self.others.wait_for(look).await;
    }

    /// Repeats each proof when one of its leases has ended: that node may have reconnected to a
    /// copy. Calls continue meanwhile, because it usually has only been paused or cut off.
    pub(super) async fn recheck_others(&self, lease: &Lease) -> Infallible {
        loop {
            lease.node.sleep_or_rest(RECHECK_INTERVAL).await;
            let Some(beats) = lease.beats() else { continue };

            let mut outdated = Vec::new();
            for (other, known) in &mut *self.others.nodes.lock() {
                if let Some(proof) = known.proof
                    && (proof.own != lease.number || !beats.contains_key(&proof.other))
                {
                    known.proof = None;
                }
                let has_same_id = matches!(known.store, OtherStore::Same | OtherStore::Copy);
                if has_same_id && known.proof.is_none() {
                    outdated.push(*other);
                }
            }
            for other in outdated {
                if lease.node.node_of(other).is_some() {
                    self.inquire(&lease.node, other);
                }
            }
        }
    }

    /// Adds `other` if it is new, and then forgets the nodes that are down.
    fn meet(&self, node: &LocalNode, other: Creation) {
        let mut nodes = self.others.nodes.lock();
        if nodes.contains_key(&other) {
            return;
        }
        nodes.retain(|other, known| known.has_inquiry || node.node_of(*other).is_some());
        nodes.insert(other, OtherNode::default());
    }

    /// Starts an inquiry, unless one is running.
    fn inquire(&self, node: &LocalNode, other: Creation) {
        match self.others.nodes.lock().get_mut(&other) {
            Some(known) if !known.has_inquiry => known.has_inquiry = true,
            Some(_) | None => return,
        }
        let inquiry = Inquiry::new(self, node, other);
        let conflicts = self.clone();
        // The task ends when the other node is down or the store is closed, at the latest.
        drop(task::spawn_vital(node, "store conflicts", async move {
            inquiry.run().await;
            conflicts
                .others
                .update(other, |known| known.has_inquiry = false);
        }));
    }
}
