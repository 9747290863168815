//! Pure: `Claiming`, which free items this host claims, and when.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::Creation;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_registry::ItemHolder;

use super::event::{ItemId, Output, Outputs};
use super::hosts::{Host, Hosts};
use super::item::State;
use super::items::Items;

/// The delay between the turns of two hosts to claim a free item. Only the first host in an item's
/// order should claim it, but an item must not stay free if that host never does. A turn can't cause
/// a second copy, because the registry grants only one claim. It is long, because claims that
/// compete add work when the nodes are already slow.
const TURN: Duration = Duration::from_secs(10);

/// How soon a host computes the order again while items are left to other hosts. The interval then
/// doubles. It also replaces [`TURN`] among hosts with different items, because each of them can
/// consider another one the first.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long hosts wait before they claim an item that was released. The item may have been handed
/// over, and the new holder's claim may not have arrived yet.
const RELEASED_DELAY: Duration = Duration::from_millis(200);

/// How long a new host waits before it claims items, so that hosts that start at the same time
/// share the items.
const START_DELAY: Duration = Duration::from_millis(500);

/// The shorter delay that replaces [`START_DELAY`] if other hosts already own items. It only has
/// to be long enough for those hosts to learn of the new host.
const JOIN_DELAY: Duration = Duration::from_millis(150);

/// How long a host waits for the other hosts that `min_hosts` requires.
const MIN_HOSTS_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a host waits before it tries again, after a claim was refused.
const REFUSED_DELAY: Duration = Duration::from_millis(100);

/// Decides which free items this host claims, and when.
#[derive(Debug)]
pub(super) struct Claiming {
    /// See [`Settings::min_hosts`](super::Settings::min_hosts).
    min_hosts: usize,
    /// The items without a holder, each with the earliest time at which its first-choice host may
    /// claim it.
    free: SortedMap<ItemId, Instant>,
    /// Those of them that are assigned to a host. Their claims don't postpone any turn.
    assigned: SortedSet<ItemId>,
    /// The time of the next check for free items that this host can claim.
    check_at: Option<Instant>,
    view: View,
    /// Whether any host has claimed an item yet. From then on, `min_hosts` no longer applies.
    has_begun: bool,
    /// A stopping host plans no checks. It still learns of free items, because it may resume.
    is_stopped: bool,
    started: Instant,
    hosts_changed: Instant,
    /// When a free item last got a holder.
    last_claimed: Instant,
}

impl Claiming {
    pub(super) fn new(items: &Items, min_hosts: usize, now: Instant) -> Self {
        Self {
            min_hosts,
            free: items.ids().map(|id| (Arc::clone(id), now)).collect(),
            assigned: SortedSet::new(),
            check_at: Some(now),
            view: View::New,
            has_begun: false,
            is_stopped: false,
            started: now,
            hosts_changed: now,
            last_claimed: now,
        }
    }

    /// Plans a check, because the order of the hosts may be different now.
    pub(super) fn hosts_changed(&mut self, now: Instant) {
        self.hosts_changed = now;
        self.look_for_free_items(now);
    }

    pub(super) fn caught_up(&mut self, now: Instant) {
        self.view = View::Current;
        self.hosts_changed(now);
    }

    /// Adds a free item. If it has a `first_host`, the usual order only applies after a delay.
    pub(super) fn add(
        &mut self,
        item: ItemId,
        first_host: Option<Creation>,
        hosts: &Hosts,
        now: Instant,
        outputs: &mut Outputs,
    ) {
        let has_enough_hosts = self.has_begun || hosts.len() >= self.min_hosts;
        let mut due = now;
        if let Some(first) = first_host
            && has_enough_hosts
        {
            due += RECHECK_INTERVAL;
            self.assigned.insert(Arc::clone(&item));
            if first == hosts.me() && !self.is_stopped && hosts.is_in_first_tier(&item) {
                outputs.push_back(Output::Claim(Arc::clone(&item)));
            }
        }
        self.free.insert(item, due);
        self.look_for_free_items(due);
    }

    pub(super) fn remove(&mut self, item: &ItemId) {
        self.assigned.remove(item);
        self.free.remove(item);
    }

    /// Records that an item has a holder, which may be any host.
    pub(super) fn set_held(&mut self, item: &ItemId, now: Instant) {
        let was_assigned = self.assigned.remove(item);
        if self.free.remove(item).is_some() && !was_assigned {
            self.last_claimed = now;
        }
        if !self.has_begun {
            // The wait of a new host is shorter from now on.
            self.has_begun = true;
            self.look_for_free_items(now);
        }
    }

    /// Records that an item has no holder. `was_lost` is `true` if the node of the holder `before`
    /// went down.
    pub(super) fn set_free(
        &mut self,
        item: ItemId,
        before: Option<ItemHolder>,
        was_lost: bool,
        now: Instant,
    ) {
        // A holder that was draining may have handed the item over before it went down.
        let was_draining = before.is_some_and(|before| before.is_draining);
        let free_at = if was_lost && !was_draining {
            now
        } else {
            now + RELEASED_DELAY
        };
        self.free.insert(item, free_at);
        self.look_for_free_items(free_at);
    }

    pub(super) fn claim_granted(&mut self, item: &ItemId) {
        self.free.remove(item);
    }

    pub(super) fn claim_refused(&mut self, item: &ItemId, now: Instant) {
        // Either another host has just claimed the item, or this node's view of the cluster's names
        // is currently incomplete. Try again later.
        if let Some(since) = self.free.get_mut(item) {
            let again_at = now + REFUSED_DELAY;
            *since = again_at;
            self.look_for_free_items(again_at);
        }
    }

    pub(super) const fn stop(&mut self) {
        self.is_stopped = true;
        self.check_at = None;
    }

    pub(super) fn resume(&mut self, now: Instant) {
        self.is_stopped = false;
        self.hosts_changed(now);
    }

    /// Claims each free item for which it is this host's turn. Each item has an order of hosts,
    /// which is the same on all nodes. Hosts that already own far more items than the others come
    /// last.
    pub(super) fn claim_free_items(
        &mut self,
        hosts: &Hosts,
        items: &Items,
        now: Instant,
        outputs: &mut Outputs,
    ) {
        self.check_at = None;
        match self.view {
            View::New if self.free.is_empty() => self.view = View::Current,
            View::New => {
                self.view = View::CatchingUp;
                return outputs.push_back(Output::CatchUp);
            }
            View::CatchingUp => return,
            View::Current => {}
        }

        let begin = self.waits_until(hosts);
        if now < begin {
            return self.look_for_free_items(begin);
        }

        let loads = items.loads(hosts);
        let mut candidates: Vec<Candidate<'_>> = hosts
            .iter()
            .map(|(node, host)| Candidate {
                node,
                host,
                load: loads.of(node),
            })
            .collect();
        let mut order = Vec::with_capacity(candidates.len());
        let even = items.len().div_ceil(hosts.balancing().len());
        let full = even + even / 4;

        let mut claimed = Vec::new();
        let mut next: Option<Instant> = None;
        // The first host in an item's order may claim it at once; the others wait for their turn.
        // Their wait starts no earlier than `begin` and the last change to the set of hosts, so
        // that the host that is now first has time to claim the item. It starts again with each
        // claim that arrives, because the missing ones are then probably just late.
        let turns_begin = begin.max(self.hosts_changed).max(self.last_claimed);
        let turn = turn(hosts, items);
        for (id, since) in &self.free {
            let Some(item) = items.get(id) else {
                continue;
            };
            if item.state != State::Elsewhere {
                continue;
            }

            order.clear();
            let tier = hosts.first_tier(id);
            let mut own = None;
            for (index, candidate) in candidates.iter().enumerate() {
                if candidate.host.tier() == tier && candidate.host.can_run(id) {
                    let key = OrderKey {
                        is_full: candidate.load >= full,
                        weight: Reverse(item.seed.weight(candidate.host.seed())),
                        index,
                    };
                    if candidate.node == hosts.me() {
                        own = Some(key);
                    }
                    order.push(key);
                }
            }
            let Some(own) = own else {
                continue;
            };

            // The item counts for the host that is expected to claim it.
            let first = order.iter().min().expect("this host is in the order");
            candidates[first.index].load += 1;
            let place = order.iter().filter(|key| **key < own).count();
            let delay = turn * u32::try_from(place).unwrap_or(u32::MAX);
            let due = match place {
                0 => *since,
                _ => turns_begin.max(*since) + delay,
            };

            if due <= now {
                claimed.push(Arc::clone(id));
            } else {
                let waited = now.saturating_duration_since(begin.max(*since));
                let due = due.min(now + waited.max(RECHECK_INTERVAL));
                if next.is_none_or(|next| due < next) {
                    next = Some(due);
                }
            }
        }

        if let Some(next) = next {
            self.look_for_free_items(next);
        }
        outputs.extend(claimed.into_iter().map(Output::Claim));
    }

    pub(super) const fn check_at(&self) -> Option<Instant> {
        self.check_at
    }

    pub(super) fn has_free_items(&self) -> bool {
        !self.free.is_empty()
    }

    fn look_for_free_items(&mut self, at: Instant) {
        if self.free.is_empty() || self.is_stopped {
            return;
        }
        if self.check_at.is_none_or(|planned| at < planned) {
            self.check_at = Some(at);
        }
    }

    /// Returns the time before which this host claims no items.
    fn waits_until(&self, hosts: &Hosts) -> Instant {
        if self.has_begun {
            self.started + JOIN_DELAY
        } else if hosts.len() >= self.min_hosts {
            self.started + START_DELAY
        } else {
            self.started + MIN_HOSTS_TIMEOUT
        }
    }
}

/// Returns the delay between the turns of two hosts.
fn turn(hosts: &Hosts, items: &Items) -> Duration {
    if hosts
        .iter()
        .all(|(_, host)| host.has_same_items(items.ids()))
    {
        TURN
    } else {
        RECHECK_INTERVAL
    }
}

/// Whether a new host knows the hosts that have started before it.
///
/// On busy nodes, that can take longer than any delay. Each host would then consider itself alone,
/// and claim all items.
///
/// ```text
/// New ── items are free ──► CatchingUp ── all members have answered ──► Current
///  └───────────────────────── no item is free ─────────────────────────────┘
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum View {
    New,
    CatchingUp,
    Current,
}

/// A host that may claim free items.
struct Candidate<'a> {
    node: Creation,
    host: &'a Host,
    /// The number of its items, including those that it is expected to claim.
    load: usize,
}

/// Sorts the hosts that can run an item. The host with the lowest key is the first to claim it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct OrderKey {
    is_full: bool,
    weight: Reverse<u64>,
    /// The index of the candidate. It breaks ties, because all nodes sort the hosts by creation.
    index: usize,
}
