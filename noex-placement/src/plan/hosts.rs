//! Pure: `Hosts`, what this host knows about the hosts that can run items, including itself.

use std::collections::VecDeque;
use std::ops::Index;
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::Creation;
use noex_core::sorted::{SortedMap, SortedSet};

use super::event::{ItemId, Output, Outputs};
use super::host_order::Seed;
use super::item::Item;
use super::runnable::Runnable;

/// How long a host gets no items from others if its previous run has crashed. It may crash again.
const CRASH_DELAY: Duration = Duration::from_secs(30);

/// How many crashed hosts are remembered.
const CRASHED_MAX: usize = 64;

/// This host, and the other hosts that are up and not stopping.
#[derive(Debug)]
pub(super) struct Hosts {
    me: Creation,
    /// Always contains `me`.
    by_node: SortedMap<Creation, Host>,
    /// Whether this host is stopping.
    is_stopping: bool,
    /// The hosts that have gone down most recently without stopping. Unlike a creation, a seed
    /// stays the same when a node is restarted.
    crashed: VecDeque<Seed>,
}

impl Hosts {
    pub(super) fn new(me: Creation, seed: Seed) -> Self {
        Self {
            me,
            by_node: [(me, Host::new(seed))].into(),
            is_stopping: false,
            crashed: VecDeque::new(),
        }
    }

    pub(super) fn add(&mut self, node: Creation, seed: Seed, now: Instant) {
        let mut host = Host::new(seed);
        if self.crashed.contains(&seed) {
            host.trusted_at = Some(now + CRASH_DELAY);
            self.crashed.retain(|crashed| *crashed != seed);
        }
        self.by_node.insert(node, host);
    }

    /// Removes another host. Returns `true` if it was known.
    pub(super) fn remove(&mut self, node: Creation, was_lost: bool) -> bool {
        if node == self.me {
            return false;
        }
        let Some(host) = self.by_node.remove(&node) else {
            return false;
        };
        if was_lost {
            self.crashed.push_front(host.seed);
            self.crashed.truncate(CRASHED_MAX);
        }
        true
    }

    /// Records which items a host can run. Returns `true` if the host is known.
    pub(super) fn set_items(&mut self, node: Creation, items: SortedSet<ItemId>) -> bool {
        let Some(host) = self.by_node.get_mut(&node) else {
            return false;
        };
        host.items = Runnable::Listed(items);
        true
    }

    /// Records the share of a host. Returns `true` if it has changed.
    pub(super) fn set_share(&mut self, node: Creation, share: Option<u16>) -> bool {
        let Some(host) = self.by_node.get_mut(&node) else {
            return false;
        };
        let has_changed = host.share != share;
        host.share = share;
        has_changed
    }

    /// Records that a host can't decode the state of an item.
    pub(super) fn set_refused(&mut self, node: Creation, id: ItemId) {
        if let Some(host) = self.by_node.get_mut(&node) {
            host.refused.insert(id);
        }
    }

    /// Records that none of the present ordinary hosts can load a state of an item. One that joins
    /// later may be able to.
    pub(super) fn set_refused_by_ordinary(&mut self, id: &ItemId) {
        for host in self.by_node.values_mut() {
            if host.share.is_none() {
                host.refused.insert(Arc::clone(id));
            }
        }
    }

    pub(super) fn forget_refusals(&mut self, id: &ItemId) {
        for host in self.by_node.values_mut() {
            host.refused.remove(id);
        }
    }

    /// Finds out which hosts answer now.
    pub(super) fn probe_all(&mut self, outputs: &mut Outputs) {
        for (node, host) in &mut self.by_node {
            if *node != self.me {
                host.has_answered = false;
                outputs.push_back(Output::Probe(*node));
            }
        }
    }

    /// Records a message from a host. Returns `true` if the host was silent until now.
    pub(super) fn set_answered(&mut self, node: Creation) -> bool {
        let Some(host) = self.by_node.get_mut(&node) else {
            return false;
        };
        let was_silent = !host.has_answered;
        host.has_answered = true;
        was_silent
    }

    /// Forgets the crashes of the hosts that are trusted again.
    pub(super) fn forget_old_crashes(&mut self, now: Instant) {
        for host in self.by_node.values_mut() {
            if host.is_trusted(now) {
                host.trusted_at = None;
            }
        }
    }

    pub(super) const fn stop(&mut self) {
        self.is_stopping = true;
    }

    pub(super) const fn resume(&mut self) {
        self.is_stopping = false;
    }

    /// Asks the hosts again that have not answered.
    pub(super) fn probe_silent(&self, outputs: &mut Outputs) {
        for (node, host) in &self.by_node {
            if *node != self.me && !host.has_answered {
                outputs.push_back(Output::Probe(*node));
            }
        }
    }

    pub(super) const fn me(&self) -> Creation {
        self.me
    }

    pub(super) fn own(&self) -> &Host {
        &self.by_node[&self.me]
    }

    /// Returns `true` if this host is stopping.
    pub(super) const fn is_stopping(&self) -> bool {
        self.is_stopping
    }

    pub(super) fn get(&self, node: Creation) -> Option<&Host> {
        self.by_node.get(&node)
    }

    /// Returns the hosts by creation, so the order is the same on all nodes.
    pub(super) fn iter(&self) -> impl Iterator<Item = (Creation, &Host)> {
        self.by_node.iter().map(|(node, host)| (*node, host))
    }

    pub(super) fn len(&self) -> usize {
        self.by_node.len()
    }

    /// Returns the hosts that balance their items with each other.
    pub(super) fn balancing(&self) -> SortedSet<Creation> {
        let first = self.by_node.values().map(Host::tier).min();
        self.iter()
            .filter(|(_, host)| Some(host.tier()) == first)
            .map(|(node, _)| node)
            .collect()
    }

    /// Returns the hosts that can run an item. This host is left out while it is stopping.
    pub(super) fn able(&self, id: &ItemId) -> impl Iterator<Item = (Creation, &Host)> {
        self.iter()
            .filter(move |(node, host)| host.can_run(id) && (*node != self.me || !self.is_stopping))
    }

    /// Returns the tier of the hosts that count as ordinary for an item.
    pub(super) fn first_tier(&self, id: &ItemId) -> Tier {
        let mut first = Tier::Zero;
        for (_, host) in self.able(id) {
            first = first.min(host.tier());
            if first == Tier::Ordinary {
                break;
            }
        }
        first
    }

    /// Returns `true` if this host counts as ordinary for an item.
    pub(super) fn is_in_first_tier(&self, id: &ItemId) -> bool {
        self.own().tier() == self.first_tier(id)
    }

    /// Returns the host to which a slot belongs by its share. Without ordinary hosts there is none.
    pub(super) fn covering(&self, id: &ItemId, item: &Item) -> Option<Creation> {
        let slot = item.slot?;
        if self.first_tier(id) != Tier::Ordinary {
            return None;
        }
        // The seed is that of the slot's number, so that all entity types choose the same host.
        self.able(id)
            .filter(|(_, host)| host.covers(item))
            .max_by_key(|(_, host)| slot.seed.weight(host.seed))
            .map(|(node, _)| node)
    }
}

impl Index<Creation> for Hosts {
    type Output = Host;

    fn index(&self, node: Creation) -> &Host {
        &self.by_node[&node]
    }
}

/// Of the hosts that can run an item, those of the first tier count as ordinary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tier {
    Ordinary,
    AboveZero,
    Zero,
}

/// A host that can run items.
#[derive(Debug)]
pub(super) struct Host {
    seed: Seed,
    /// How many slots it covers. `None` for an ordinary host.
    share: Option<u16>,
    /// All items, unless the host has sent a list.
    items: Runnable,
    /// The items for which this host has already reported a state that it can't decode.
    refused: SortedSet<ItemId>,
    has_answered: bool,
    /// If its previous run has crashed, the time before which its pulls are ignored.
    trusted_at: Option<Instant>,
}

impl Host {
    const fn new(seed: Seed) -> Self {
        Self {
            seed,
            share: None,
            items: Runnable::All,
            refused: SortedSet::new(),
            has_answered: false,
            trusted_at: None,
        }
    }

    pub(super) const fn seed(&self) -> Seed {
        self.seed
    }

    pub(super) const fn has_share(&self) -> bool {
        self.share.is_some()
    }

    pub(super) const fn tier(&self) -> Tier {
        match self.share {
            None => Tier::Ordinary,
            Some(1..) => Tier::AboveZero,
            Some(0) => Tier::Zero,
        }
    }

    pub(super) fn covers(&self, item: &Item) -> bool {
        match (item.slot, self.share) {
            (Some(slot), Some(share)) => slot.number < share,
            _ => false,
        }
    }

    pub(super) fn can_run(&self, id: &ItemId) -> bool {
        self.items.contains(id)
    }

    /// Returns `true` unless it has sent a list that differs from `ids`, which must be sorted.
    pub(super) fn has_same_items<'a>(&'a self, ids: impl Iterator<Item = &'a ItemId>) -> bool {
        match &self.items {
            Runnable::All => true,
            Runnable::Listed(items) => items.iter().eq(ids),
        }
    }

    /// Returns `true` if it can't decode a state of this item.
    pub(super) fn has_refused(&self, id: &ItemId) -> bool {
        self.refused.contains(id)
    }

    /// Returns `true` if it has sent a message since this host began to stop, or got its share. A
    /// frozen host has not.
    pub(super) const fn has_answered(&self) -> bool {
        self.has_answered
    }

    /// Returns `false` for [`CRASH_DELAY`] after it came up, if its previous run has crashed.
    pub(super) fn is_trusted(&self, now: Instant) -> bool {
        self.trusted_at.is_none_or(|at| at <= now)
    }

    /// Returns `true` if its previous run has crashed, until [`Hosts::forget_old_crashes`] finds
    /// that it is trusted again.
    pub(super) const fn has_crashed(&self) -> bool {
        self.trusted_at.is_some()
    }
}
