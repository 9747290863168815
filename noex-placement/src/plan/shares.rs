//! Pure: `Shares`, which items a host with a share asks for and gives back.
//! `docs/design/shares.md` has the rules.

use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::Creation;
use noex_core::sorted::{SortedMap, SortedSet, sort_by_key};
use serde::{Deserialize, Serialize};

use super::balance::{BALANCE_INTERVAL, PULL_MAX, PULL_TIMEOUT, Pull};
use super::batches::BATCH_TIMEOUT;
use super::event::{ItemId, Output, Outputs, Settings};
use super::host_order::Loads;
use super::hosts::Hosts;
use super::item::{Item, Move, State};
use super::items::Items;
use super::successors::Successors;

/// The time that the other hosts have to answer before the first items are given back, so that the
/// fastest one does not get all of them.
const ANSWER_DELAY: Duration = Duration::from_millis(100);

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
    /// The entities or the running jobs that are still on the node, although their items have left.
    pub residents: usize,
}

/// Decides which items this host gives back. The share itself is in [`Hosts`], like those of the
/// other hosts.
#[derive(Debug)]
pub(super) struct Shares {
    /// See [`Settings::batch_size`].
    batch_size: usize,
    /// See [`Settings::has_slots`].
    has_slots: bool,
    /// The time of the next check for items beyond the share.
    give_back_at: Option<Instant>,
    /// The items that stay in spite of a share.
    pinned: SortedSet<ItemId>,
}

impl Shares {
    pub(super) const fn new(settings: Settings) -> Self {
        Self {
            batch_size: settings.batch_size,
            has_slots: settings.has_slots,
            give_back_at: None,
            pinned: SortedSet::new(),
        }
    }

    pub(super) fn set_pinned(&mut self, pinned: SortedSet<ItemId>) {
        self.pinned = pinned;
    }

    pub(super) fn pin(&mut self, id: ItemId, is_pinned: bool) {
        if is_pinned {
            self.pinned.insert(id);
        } else {
            self.pinned.remove(&id);
        }
    }

    /// Plans the first check. The caller has just probed the other hosts.
    pub(super) fn start_giving_back(&mut self, now: Instant) {
        self.give_back_at = Some(now + ANSWER_DELAY);
    }

    pub(super) const fn stop_giving_back(&mut self) {
        self.give_back_at = None;
    }

    /// Chooses the next batch of the items beyond the share, and sets the time of the next check.
    pub(super) fn choose_leaving(
        &mut self,
        hosts: &Hosts,
        items: &Items,
        now: Instant,
    ) -> Vec<Move> {
        self.give_back_at = Some(now + BALANCE_INTERVAL);

        let moving = items.iter().filter(|(_, item)| item.is_moving()).count();
        let mut loads = items.loads_after_handovers(hosts);
        let mut moves = Vec::new();
        for (id, item) in items.iter() {
            if item.can_move()
                && let ShareVerdict::LeavesTo(to) = self.verdict(id, item, hosts, items, &loads)
                && hosts[to].has_answered()
                && !hosts[to].has_crashed()
            {
                if moving + moves.len() >= self.batch_size {
                    self.give_back_at = Some(now + BATCH_TIMEOUT);
                    break;
                }
                loads.add(to);
                let item = Arc::clone(id);
                moves.push(Move { item, to });
            }
        }
        moves
    }

    pub(super) const fn give_back_at(&self) -> Option<Instant> {
        self.give_back_at
    }

    /// Returns the choice of next hosts, which differs while this host gives items back.
    pub(super) const fn successors<'a>(
        &self,
        hosts: &'a Hosts,
        items: &'a Items,
    ) -> Successors<'a> {
        Successors {
            hosts,
            items,
            has_slots: self.has_slots,
            is_giving_back: self.give_back_at.is_some(),
        }
    }

    pub(super) fn holding(&self, hosts: &Hosts, items: &Items) -> Holding {
        let loads = items.loads(hosts);
        let mut holding = Holding::default();
        for (id, item) in items.iter() {
            if item.state == State::Elsewhere {
                holding.missing += usize::from(is_missing(id, item, hosts));
                continue;
            }
            holding.held += 1;
            match self.verdict(id, item, hosts, items, &loads) {
                ShareVerdict::Covered => {}
                ShareVerdict::StandsIn => holding.standing_in += 1,
                ShareVerdict::Stays => holding.staying += 1,
                ShareVerdict::LeavesTo(_) => holding.leaving += 1,
            }
        }
        holding
    }

    fn verdict(
        &self,
        id: &ItemId,
        item: &Item,
        hosts: &Hosts,
        items: &Items,
        loads: &Loads,
    ) -> ShareVerdict {
        let own = hosts.own();
        if !own.has_share() || own.covers(item) {
            return ShareVerdict::Covered;
        }
        if hosts.is_in_first_tier(id) {
            return ShareVerdict::StandsIn;
        }
        let Some(to) = self.successors(hosts, items).emptiest_host(id, loads, None) else {
            return ShareVerdict::StandsIn;
        };

        // A slot tries an older format, because most of its states may still have that one.
        let tries_any_format = item.slot.is_some() && !item.is_needed;
        let is_refused = !tries_any_format && hosts[to].has_refused(id);
        // A child that has ended has no state to lose.
        let is_pinned = self.pinned.contains(id) && item.is_running();
        if is_refused || is_pinned {
            ShareVerdict::Stays
        } else {
            ShareVerdict::LeavesTo(to)
        }
    }
}

/// Asks for the slots that belong to this host. Holders and slots take turns, so that those that
/// never answer or never move don't block the others.
pub(super) fn pull_covered(hosts: &Hosts, items: &mut Items, now: Instant, outputs: &mut Outputs) {
    let mut missing = SortedMap::<Creation, Vec<ItemId>>::new();
    for (id, item) in items.iter() {
        if let Some(holder) = item.holder
            && is_missing(id, item, hosts)
        {
            missing.entry(holder.node).or_default().push(Arc::clone(id));
        }
    }

    let limit = PULL_MAX.div_ceil(missing.len().max(1));
    for (from, mut ids) in missing {
        let pulled_at = |id: &ItemId| items[id].pulled_at;
        let count = ids.len();
        ids.retain(|id| pulled_at(id).is_none_or(|at| at + PULL_TIMEOUT <= now));
        let unanswered = count - ids.len();
        sort_by_key(&mut ids, pulled_at);
        ids.truncate(limit.saturating_sub(unanswered));

        for id in &ids {
            items.set_pulled_at(id, now);
        }
        if !ids.is_empty() {
            outputs.push_back(Output::Pull { items: ids, from });
        }
    }
}

/// Chooses those of the requested slots that belong to the host that asks.
pub(super) fn choose_covered(pull: &Pull, hosts: &Hosts, items: &Items) -> Vec<Move> {
    let mut moves = Vec::new();
    for id in &pull.items {
        if let Some(item) = items.get(id)
            && item.can_move()
            && hosts.covering(id, item) == Some(pull.by)
            && !hosts[pull.by].has_refused(id)
        {
            let item = Arc::clone(id);
            moves.push(Move { item, to: pull.by });
        }
    }
    moves
}

/// Returns `true` if a slot belongs to this host by its share, and is not here.
fn is_missing(id: &ItemId, item: &Item, hosts: &Hosts) -> bool {
    item.state == State::Elsewhere
        && hosts.own().covers(item)
        && hosts.covering(id, item) == Some(hosts.me())
}

/// What becomes of an item of a host with a share.
enum ShareVerdict {
    Covered,
    StandsIn,
    Stays,
    LeavesTo(Creation),
}
