//! Pure: `Failing`, where an item moves if its server keeps failing on this host.
//!
//! The move is an ordinary offer, so the mailbox moves too. A tree only moves once its top
//! supervisor gives up, because no node can tell whether a worker's failure is its own fault, and
//! each move would restart the healthy workers.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Instant;

use noex_core::Creation;
use noex_core::sorted::{SortedMap, SortedSet, sort_by_key};
use noex_supervisor::parts::STREAK_MEMORY;

use super::event::ItemId;
use super::hosts::Hosts;
use super::items::Items;

/// Decides which host gets an item instead of its next restart.
#[derive(Debug, Default)]
pub(super) struct Failing {
    /// The items that leave when their restart is due.
    leaving: SortedSet<ItemId>,
    /// The host to which each item was last offered, for as long as the item is still here.
    offered_to: SortedMap<ItemId, Creation>,
    /// When each item was last given up.
    given_up: SortedMap<ItemId, Instant>,
}

impl Failing {
    pub(super) fn keeps_failing(&mut self, id: ItemId) {
        self.leaving.insert(id);
    }

    /// Returns the host that should get an item whose restart is due, or `None` to restart it here.
    ///
    /// The item visits the hosts in the order of their weights. If it went to the emptiest one, two
    /// broken hosts would trade it forever.
    pub(super) fn next_host(
        &mut self,
        id: &ItemId,
        hosts: &Hosts,
        items: &Items,
        now: Instant,
    ) -> Option<Creation> {
        if !self.leaving.remove(id) || hosts.is_stopping() {
            return None;
        }

        let mut ring = Vec::from_iter(hosts.iter());
        sort_by_key(&mut ring, |(_, host)| {
            Reverse(items[id].seed.weight(host.seed()))
        });
        // If the last offer has failed, the host after that one is next.
        let previous = match self.offered_to.get(id) {
            Some(node) if hosts.get(*node).is_some() => *node,
            Some(_) | None => hosts.me(),
        };
        let place = ring.iter().position(|(node, _)| *node == previous)?;
        ring.rotate_left(place + 1);

        let tier = hosts.first_tier(id);
        let (next, _) = ring.into_iter().find(|(node, host)| {
            *node != hosts.me() && host.tier() == tier && host.can_run(id) && !host.has_refused(id)
        })?;
        self.offered_to.insert(Arc::clone(id), next);
        self.given_up.insert(Arc::clone(id), now);
        Some(next)
    }

    /// Handles a new claim of this host. An item that comes back soon keeps its backoff, so that a
    /// server that fails everywhere is not started ever faster.
    pub(super) fn got_item(&mut self, id: &ItemId, items: &mut Items, now: Instant) {
        self.leaving.remove(id);
        if let Some(at) = self.given_up.remove(id)
            && at + STREAK_MEMORY <= now
        {
            items.progressed(id);
        }
    }

    pub(super) fn remove(&mut self, id: &ItemId) {
        self.leaving.remove(id);
        self.offered_to.remove(id);
        self.given_up.remove(id);
    }

    pub(super) fn lost_item(&mut self, id: &ItemId) {
        self.offered_to.remove(id);
    }
}
