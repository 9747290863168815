//! Pure: `Balance`, how a host with too few items gets some from the hosts that have the most.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::Creation;
use noex_core::sorted::{SortedMap, SortedSet, sort_by_key};

use super::event::{ItemId, Output, Outputs, Settings};
use super::hosts::Hosts;
use super::item::Item;
use super::items::Items;

/// How long a host runs before it asks other hosts for items.
const PULL_DELAY: Duration = Duration::from_secs(10);

/// How often a host checks whether it has too few items.
pub(super) const BALANCE_INTERVAL: Duration = Duration::from_millis(500);

/// How long a host waits for the items that it has requested from other hosts. It requests at most
/// `PULL_MAX` items at a time.
pub(super) const PULL_TIMEOUT: Duration = Duration::from_secs(3);
pub(super) const PULL_MAX: usize = 32;

/// Decides which items this host asks for, and which ones it can spare.
#[derive(Debug)]
pub(super) struct Balance {
    /// See [`Settings::rebalances`].
    rebalances: bool,
    /// See [`Settings::load_min`].
    load_min: usize,
    /// The time of the next check whether this host has too few items.
    check_at: Option<Instant>,
    /// The time before which this host asks for no items.
    paused_until: Option<Instant>,
    /// The items that this host has requested from other hosts, each with the deadline of the
    /// request.
    pulled: SortedMap<ItemId, Instant>,
}

/// The request of another host for items. See [`Input::Pulled`](super::Input::Pulled).
pub(super) struct Pull {
    pub(super) items: Vec<ItemId>,
    pub(super) by: Creation,
    pub(super) pinned: SortedSet<ItemId>,
    pub(super) busy: SortedSet<ItemId>,
}

impl Balance {
    pub(super) fn new(settings: Settings, now: Instant) -> Self {
        let mut balance = Self {
            rebalances: settings.rebalances,
            load_min: settings.load_min,
            check_at: None,
            paused_until: None,
            pulled: SortedMap::new(),
        };
        balance.start(now);
        balance
    }

    pub(super) fn start(&mut self, now: Instant) {
        if self.rebalances {
            self.check_at = Some(now + PULL_DELAY).max(self.paused_until);
        }
    }

    pub(super) const fn pause_until(&mut self, end: Instant) {
        self.paused_until = Some(end);
        if self.check_at.is_some() {
            self.check_at = Some(end);
        }
    }

    pub(super) const fn stop(&mut self) {
        self.check_at = None;
    }

    /// Sets the time of the next check, and forgets the requests that have timed out.
    pub(super) fn begin_check(&mut self, now: Instant) {
        self.check_at = Some(now + BALANCE_INTERVAL);
        self.paused_until = None;
        self.pulled.retain(|_, until| *until > now);
    }

    /// If this host has fewer items than an even load, requests items from the hosts that have the
    /// most.
    pub(super) fn pull(
        &mut self,
        hosts: &Hosts,
        items: &Items,
        now: Instant,
        outputs: &mut Outputs,
    ) {
        let balancing = hosts.balancing();
        let mut loads = items.loads(hosts);
        let even = self.even_load(hosts, items);
        let room = even
            .saturating_sub(loads.of(hosts.me()) + self.pulled.len())
            .min(PULL_MAX.saturating_sub(self.pulled.len()));
        if room == 0 {
            return;
        }

        // The items of each holder are sorted by the weight of this host, so that it asks for those
        // for which it is the best choice.
        let seed = hosts.own().seed();
        let mut candidates: SortedMap<Creation, SortedSet<(u64, ItemId)>> = SortedMap::new();
        for (id, item) in items.iter() {
            if let Some(holder) = item.holder
                && balancing.contains(&holder.node)
                && loads.of(holder.node) > even
                && !holder.is_draining
                && !self.pulled.contains_key(id)
            {
                let of_holder = candidates.entry(holder.node).or_default();
                of_holder.insert((item.seed.weight(seed), Arc::clone(id)));
            }
        }

        let mut requests: SortedMap<Creation, Vec<ItemId>> = SortedMap::new();
        for _ in 0..room {
            let fullest = candidates
                .iter_mut()
                .filter(|(node, of_holder)| loads.of(**node) > even && !of_holder.is_empty())
                .max_by_key(|(node, _)| (loads.of(**node), Reverse(**node)));
            let Some((node, of_holder)) = fullest else {
                break;
            };
            if let Some((_, id)) = of_holder.pop_last() {
                loads.remove(*node);
                self.pulled.insert(Arc::clone(&id), now + PULL_TIMEOUT);
                requests.entry(*node).or_default().push(id);
            }
        }

        for (from, items) in requests {
            outputs.push_back(Output::Pull { items, from });
        }
    }

    /// Ends one request, because this host has got an item.
    pub(super) fn got_item(&mut self, id: &ItemId) {
        if self.pulled.remove(id).is_none() {
            // This item was not requested. Assume that its previous holder sent it instead of a
            // requested item that can't move, and drop one request.
            self.pulled.pop_first();
        }
    }

    pub(super) fn forget_requests(&mut self) {
        self.pulled.clear();
    }

    pub(super) const fn check_at(&self) -> Option<Instant> {
        self.check_at
    }

    /// Returns the time of the next check, if that ends a pause.
    pub(super) fn resumes_at(&self) -> Option<Instant> {
        self.paused_until.and(self.check_at)
    }

    /// Chooses the items for the request of a known host. This host only spares what it has beyond
    /// an even load. If a requested item can't be moved, another item is chosen instead.
    pub(super) fn choose_spare(
        &self,
        pull: &Pull,
        hosts: &Hosts,
        items: &Items,
        now: Instant,
    ) -> Vec<ItemId> {
        // Servers that are running empty still count in the load, but are expected to leave.
        let vacating = items
            .iter()
            .filter(|(_, item)| item.is_running() && item.is_vacating(now))
            .count();
        let load = items.loads_after_handovers(hosts).of(hosts.me());
        let spare = load.saturating_sub(self.even_load(hosts, items) + vacating);

        // The requested items come before the others.
        let mut chosen = Vec::new();
        for id in &pull.items {
            if items.get(id).is_some_and(Item::is_running) {
                chosen.push(Arc::clone(id));
            }
        }
        let count = chosen.len().min(spare);
        for (id, item) in items.iter() {
            if item.is_running() && !pull.items.contains(id) {
                chosen.push(Arc::clone(id));
            }
        }

        let host = &hosts[pull.by];
        chosen.retain(|id| {
            host.can_run(id)
                && !pull.pinned.contains(id)
                && !host.has_refused(id)
                && !items[id].is_vacating(now)
        });

        // Servers that have stayed when they were asked come last, so that all get asked in turn.
        sort_by_key(&mut chosen, |id| {
            (
                pull.busy.contains(id),
                items[id].asked.map(|asked| asked.at),
            )
        });
        chosen.truncate(count);
        chosen
    }

    /// Returns how many items each of the balancing hosts should have at least.
    fn even_load(&self, hosts: &Hosts, items: &Items) -> usize {
        let balancing = hosts.balancing();
        let loads = items.loads(hosts);
        let others = hosts.iter().filter(|(node, _)| !balancing.contains(node));
        let in_shares: usize = others.map(|(node, _)| loads.of(node)).sum();
        let even = (items.len() - in_shares) / balancing.len();
        even.max(self.load_min)
    }
}
