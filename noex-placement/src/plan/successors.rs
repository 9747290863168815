//! Pure: `Successors`, which chooses the next host of an item that leaves this one.

use std::cmp::Reverse;

use noex_core::Creation;

use super::event::ItemId;
use super::host_order::Loads;
use super::hosts::{Hosts, Tier};
use super::items::Items;

/// What the choice of a next host depends on.
pub(super) struct Successors<'a> {
    pub(super) hosts: &'a Hosts,
    pub(super) items: &'a Items,
    /// See [`Settings::has_slots`](super::Settings::has_slots).
    pub(super) has_slots: bool,
    /// Whether this host gives back the items beyond its share.
    pub(super) is_giving_back: bool,
}

impl Successors<'_> {
    /// Chooses a new host for an item: the other host with the fewest items, which may be a host
    /// that has just restarted. The host `failed`, which did not take the previous offer, is only
    /// chosen if there is no better one. Hosts that have not answered, and those that can't
    /// decode the item's state are the last choices.
    ///
    /// Hosts with a share are left out, but such a host prefers another one that covers the slot.
    /// When it gives items back, it avoids hosts that have just crashed.
    pub(super) fn emptiest_host(
        &self,
        id: &ItemId,
        loads: &Loads,
        failed: Option<Creation>,
    ) -> Option<Creation> {
        let item = self.items.get(id)?;
        let tier = self.hosts.first_tier(id);
        let needs_any_host = self.needs_any_host(id);
        let covering = if self.hosts.own().has_share() {
            self.hosts.covering(id, item)
        } else {
            None
        };

        let others = self.hosts.iter().filter(|(node, host)| {
            let is_willing = host.tier() == tier || Some(*node) == covering || needs_any_host;
            *node != self.hosts.me() && host.can_run(id) && is_willing
        });
        let keys = others.map(|(node, host)| OrderKey {
            has_refused: host.has_refused(id),
            is_silent: !host.has_answered(),
            has_crashed: self.is_giving_back && host.has_crashed(),
            has_failed: Some(node) == failed,
            is_not_covering: Some(node) != covering,
            tier: host.tier(),
            load: loads.of(node),
            weight: Reverse(item.seed.weight(host.seed())),
            node,
        });
        keys.min().map(|key| key.node)
    }

    /// Returns `true` if a child must leave, and would lose its state on each ordinary host.
    pub(super) fn needs_any_host(&self, id: &ItemId) -> bool {
        let first = self.hosts.first_tier(id);
        self.hosts.is_stopping()
            && !self.has_slots
            && self
                .hosts
                .able(id)
                .all(|(_, host)| host.tier() != first || host.has_refused(id))
    }
}

/// Sorts the hosts that may get an item. The host with the lowest key gets it, and the fields are
/// compared from top to bottom.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct OrderKey {
    has_refused: bool,
    is_silent: bool,
    has_crashed: bool,
    has_failed: bool,
    is_not_covering: bool,
    tier: Tier,
    load: usize,
    weight: Reverse<u64>,
    node: Creation,
}
