//! Pure: which items a host with a share asks for, takes and gives back.
//! `docs/design/shares.md` has the rules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::Creation;
use serde::{Deserialize, Serialize};

use super::balance::{BALANCE_INTERVAL, PULL_MAX, PULL_TIMEOUT};
use super::event::{ItemId, Output};
use super::handover::{BATCH_TIMEOUT, can_move};
use super::host_order::Loads;
use super::item::{Asked, Item, State};
use super::placement::{Host, Placement};

/// The time that the other hosts have to answer before the first items are given back, so that the
/// fastest one does not get all of them.
const ANSWER_DELAY: Duration = Duration::from_millis(100);

/// Of the hosts that can run an item, those of the first tier count as ordinary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tier {
    Ordinary,
    AboveZero,
    Zero,
}

/// What one host has on its node, compared with the node's share.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Holding {
    /// The name of the host.
    pub name: String,
    /// All its slots, children or job queues.
    pub held: usize,
    /// Those beyond the share that are about to move.
    pub leaving: usize,
    /// Those beyond the share that can't move with their states.
    pub staying: usize,
    /// Those beyond the share that no ordinary host can run.
    pub standing_in: usize,
    /// The slots that the host has yet to get.
    pub missing: usize,
    /// The entities that are still on the node, although their slots have left.
    pub residents: usize,
}

/// What becomes of an item of a host with a share.
enum ShareVerdict {
    Covered,
    StandsIn,
    Stays,
    LeavesTo(Creation),
}

impl Host {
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
}

impl Placement {
    pub(super) fn set_share(&mut self, share: Option<u16>, pinned: BTreeSet<ItemId>, now: Instant) {
        self.pinned = pinned;
        self.pulled.clear();
        for item in self.items.values_mut() {
            item.is_needed = false;
        }
        self.host_share(self.me, share, now);

        self.give_back_at = None;
        if share.is_some() && !self.is_stopping {
            self.probe_hosts();
            self.give_back_at = Some(now + ANSWER_DELAY);
        }
        self.reopen_workers();
    }

    pub(super) fn host_share(&mut self, node: Creation, share: Option<u16>, now: Instant) {
        if let Some(host) = self.hosts.get_mut(&node)
            && host.share != share
        {
            host.share = share;
            self.hosts_changed(now);
        }
    }

    /// Begins to hand over the next batch of the items beyond the share.
    pub(super) fn give_back(&mut self, now: Instant) {
        self.give_back_at = Some(now + BALANCE_INTERVAL);
        for (node, host) in &mut self.hosts {
            host.trusted_at.take_if(|at| *at <= now);
            // A request or its answer can be lost, and a silent host gets no item.
            if *node != self.me && !host.has_answered {
                self.outputs.push_back(Output::Probe(*node));
            }
        }

        let is_moving = |item: &&Item| item.state.next_holder().is_some();
        let moving = self.items.values().filter(is_moving).count();
        let mut loads = self.loads_after_handovers();
        let mut moves = Vec::new();
        for (id, item) in &self.items {
            if can_move(item)
                && let ShareVerdict::LeavesTo(to) = self.verdict(id, item, &loads)
                && self.hosts[&to].has_answered
                && self.hosts[&to].trusted_at.is_none()
            {
                if moving + moves.len() >= self.settings.batch_size {
                    self.give_back_at = Some(now + BATCH_TIMEOUT);
                    break;
                }
                loads.add(to);
                moves.push((Arc::clone(id), to));
            }
        }

        if self.settings.notice.is_none() {
            return self.begin_handover(moves);
        }
        // Each check asks again, because a worker that is still starting misses the request.
        for (id, by) in moves {
            let item = self.items.get_mut(&id).expect("it is an own item");
            item.asked = Some(Asked {
                at: now,
                by,
                until: None,
                is_for_share: true,
            });
            self.outputs.push_back(Output::FinishSteps(id));
        }
        self.reopen_workers();
    }

    /// Asks for the slots that belong to this host. Holders and slots take turns, so that those that
    /// never answer or never move don't block the others.
    pub(super) fn pull_covered(&mut self, now: Instant) {
        let mut missing = BTreeMap::<Creation, Vec<ItemId>>::new();
        for (id, item) in &self.items {
            if let Some(holder) = item.holder
                && self.is_missing(id, item)
            {
                missing.entry(holder.node).or_default().push(Arc::clone(id));
            }
        }

        let limit = PULL_MAX.div_ceil(missing.len().max(1));
        for (from, mut items) in missing {
            let pulled_at = |id: &ItemId| self.items[id].pulled_at;
            let count = items.len();
            items.retain(|id| pulled_at(id).is_none_or(|at| at + PULL_TIMEOUT <= now));
            let unanswered = count - items.len();
            items.sort_by_key(pulled_at);
            items.truncate(limit.saturating_sub(unanswered));

            for id in &items {
                self.items.get_mut(id).expect("it is missing").pulled_at = Some(now);
            }
            if !items.is_empty() {
                self.outputs.push_back(Output::Pull { items, from });
            }
        }
    }

    /// Hands over those of the requested slots that belong to the host `by`.
    pub(super) fn give_covered(&mut self, by: Creation, items: &[ItemId]) {
        let mut moves = Vec::new();
        for id in items {
            if let Some(item) = self.items.get(id)
                && can_move(item)
                && self.covering_host(id, item) == Some(by)
                && !self.hosts[&by].refused.contains(id)
            {
                moves.push((Arc::clone(id), by));
            }
        }
        self.begin_handover(moves);
    }

    /// Records that none of the present ordinary hosts can load a state of this item.
    pub(super) fn keep_needed(&mut self, id: &ItemId) {
        self.items.get_mut(id).expect("it was offered").is_needed = true;
        for host in self.hosts.values_mut() {
            if host.share.is_none() {
                host.refused.insert(Arc::clone(id));
            }
        }
    }

    /// Counts the items of this host. The name and the residents are left to the caller.
    pub(crate) fn holding(&self) -> Holding {
        let loads = self.loads();
        let mut holding = Holding::default();
        for (id, item) in &self.items {
            if item.state == State::Elsewhere {
                holding.missing += usize::from(self.is_missing(id, item));
                continue;
            }
            holding.held += 1;
            match self.verdict(id, item, &loads) {
                ShareVerdict::Covered => {}
                ShareVerdict::StandsIn => holding.standing_in += 1,
                ShareVerdict::Stays => holding.staying += 1,
                ShareVerdict::LeavesTo(_) => holding.leaving += 1,
            }
        }
        holding
    }

    /// Returns the tier of `node`, if it is a host that is not stopping.
    pub(crate) fn tier_of(&self, node: Creation) -> Option<Tier> {
        self.hosts.get(&node).map(Host::tier)
    }

    /// Returns the tier of the hosts that count as ordinary for an item.
    pub(super) fn first_tier(&self, id: &ItemId) -> Tier {
        let mut first = Tier::Zero;
        for (_, host) in self.able_hosts(id) {
            first = first.min(host.tier());
            if first == Tier::Ordinary {
                break;
            }
        }
        first
    }

    /// Returns the hosts that balance their items with each other.
    pub(super) fn balancing_hosts(&self) -> BTreeSet<Creation> {
        let first = self.hosts.values().map(Host::tier).min();
        let nodes = self.hosts.keys().copied();
        nodes.filter(|node| self.tier_of(*node) == first).collect()
    }

    /// Returns the host to which a slot belongs by its share. Without ordinary hosts there is none.
    pub(super) fn covering_host(&self, id: &ItemId, item: &Item) -> Option<Creation> {
        let slot = item.slot?;
        if self.first_tier(id) != Tier::Ordinary {
            return None;
        }
        self.able_hosts(id)
            .filter(|(_, host)| host.covers(item))
            .max_by_key(|(_, host)| slot.seed.weight(host.seed))
            .map(|(node, _)| *node)
    }

    /// Returns `true` if a child must leave, and would lose its state on each ordinary host.
    pub(super) fn needs_any_host(&self, id: &ItemId) -> bool {
        let first = self.first_tier(id);
        self.is_stopping
            && !self.settings.has_slots
            && self
                .able_hosts(id)
                .all(|(_, host)| host.tier() != first || host.refused.contains(id))
    }

    pub(super) fn own_host(&self) -> &Host {
        &self.hosts[&self.me]
    }

    /// Lets the workers that no longer have to leave begin jobs again, unless they run empty soon.
    fn reopen_workers(&mut self) {
        if self.is_stopping || self.settings.notice.is_none() {
            return;
        }
        let may_stay = |id: &&ItemId| self.own_host().tier() == self.first_tier(id);
        for item in Vec::from_iter(self.items.keys().filter(may_stay).cloned()) {
            let known = self.items.get_mut(&item).expect("it was just listed");
            if let Some(asked) = &mut known.asked
                && asked.is_for_share
            {
                asked.is_for_share = false;
                asked.until = Some(asked.at);
                let insists = false;
                self.outputs.push_back(Output::Vacate { item, insists });
            }
        }
    }

    fn able_hosts(&self, id: &ItemId) -> impl Iterator<Item = (&Creation, &Host)> {
        self.hosts.iter().filter(move |(node, host)| {
            host.can_run(id) && (**node != self.me || !self.is_stopping)
        })
    }

    fn is_missing(&self, id: &ItemId, item: &Item) -> bool {
        item.state == State::Elsewhere
            && self.own_host().covers(item)
            && self.covering_host(id, item) == Some(self.me)
    }

    fn verdict(&self, id: &ItemId, item: &Item, loads: &Loads) -> ShareVerdict {
        let own = self.own_host();
        if own.share.is_none() || own.covers(item) {
            return ShareVerdict::Covered;
        }
        if own.tier() == self.first_tier(id) {
            return ShareVerdict::StandsIn;
        }
        let Some(to) = self.emptiest_host(id, loads, None) else {
            return ShareVerdict::StandsIn;
        };

        // A slot tries an older format, because most of its states may still have that one.
        let tries_any_format = item.slot.is_some() && !item.is_needed;
        let is_refused = !tries_any_format && self.hosts[&to].refused.contains(id);
        // A child that has ended has no state to lose.
        let is_pinned = self.pinned.contains(id) && matches!(item.state, State::Running { .. });
        if is_refused || is_pinned {
            ShareVerdict::Stays
        } else {
            ShareVerdict::LeavesTo(to)
        }
    }
}
