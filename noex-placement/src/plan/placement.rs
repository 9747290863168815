//! Pure: `Placement`, which decides which items this host runs. The other files of this folder add
//! its methods for claiming, running, handing over, balancing and shares.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::Creation;
use noex_registry::ItemHolder;
use noex_supervisor::parts::Schedule;

use super::balance::{CRASH_DELAY, CRASHED_MAX, PULL_DELAY};
use super::claiming::View;
use super::event::{Input, ItemId, Output, Settings};
use super::host_order::{Loads, Seed};
use super::item::{Item, State};
use super::runnable::Runnable;

/// How long a host waits before it tries again, after a claim or a handover was refused.
pub(super) const REFUSED_DELAY: Duration = Duration::from_millis(100);

/// Decides which items this host runs.
#[derive(Debug)]
pub(crate) struct Placement {
    pub(super) me: Creation,
    pub(crate) settings: Settings,
    pub(super) items: BTreeMap<ItemId, Item>,
    pub(super) hosts: BTreeMap<Creation, Host>,
    /// How many of the items each node holds, also if it is no host any more.
    held: BTreeMap<Creation, usize>,
    /// The items without a holder, each with the earliest time at which its first-choice host may
    /// claim it.
    pub(super) free: BTreeMap<ItemId, Instant>,
    /// The time of the next check for free items that this host can claim.
    pub(super) claims_at: Option<Instant>,
    pub(super) view: View,
    /// When a free item last got a holder.
    pub(super) last_claimed: Instant,
    /// When each ended server is restarted, and when each refused item is offered again.
    pub(super) schedule: Schedule,
    pub(super) started: Instant,
    pub(super) hosts_changed: Instant,
    pub(super) balance_at: Option<Instant>,
    /// The items that this host has requested from other hosts, each with the deadline of the
    /// request.
    pub(super) pulled: BTreeMap<ItemId, Instant>,
    /// Whether any host has claimed an item yet. From then on, [`Settings::min_hosts`] no longer
    /// applies.
    pub(super) has_begun: bool,
    pub(super) is_stopping: bool,
    /// See [`Input::AwaitTurn`].
    pub(super) waits_for_turn: bool,
    /// See [`Input::KeepTheRest`].
    pub(super) keeps_the_rest: bool,
    /// The time at which a stopping host begins to hand over the next batch of items, even if the
    /// current batch is not finished.
    pub(super) batch_at: Option<Instant>,
    /// The time of the next check for items beyond the share.
    pub(super) give_back_at: Option<Instant>,
    /// The items that stay in spite of a share.
    pub(super) pinned: BTreeSet<ItemId>,
    /// The hosts that have gone down most recently without stopping.
    crashed: VecDeque<Seed>,
    pub(super) outputs: VecDeque<Output>,
}

/// A host that can run items.
#[derive(Debug)]
pub(super) struct Host {
    pub(super) seed: Seed,
    /// How many slots it covers. `None` for an ordinary host.
    pub(super) share: Option<u16>,
    /// All items, unless the host has sent a list.
    pub(super) items: Runnable,
    /// The items for which this host has already reported a state that it can't decode.
    pub(super) refused: BTreeSet<ItemId>,
    /// Whether it has sent a message since this host began to stop, or got its share. A frozen host
    /// has not.
    pub(super) has_answered: bool,
    /// If its previous run has crashed, the time before which its pulls are ignored.
    pub(super) trusted_at: Option<Instant>,
}

impl Host {
    const fn new(seed: Seed) -> Self {
        Self {
            seed,
            share: None,
            items: Runnable::All,
            refused: BTreeSet::new(),
            has_answered: false,
            trusted_at: None,
        }
    }

    pub(super) fn can_run(&self, item: &ItemId) -> bool {
        self.items.contains(item)
    }
}

impl Placement {
    pub(crate) fn new(
        me: Creation,
        seed: Seed,
        items: impl IntoIterator<Item = ItemId>,
        settings: Settings,
        now: Instant,
    ) -> Self {
        let with_item = |id: ItemId| (Arc::clone(&id), Item::new(&id, settings.has_slots));
        let items: BTreeMap<ItemId, Item> = items.into_iter().map(with_item).collect();
        let host = Host::new(seed);

        Self {
            me,
            settings,
            free: items.keys().map(|id| (Arc::clone(id), now)).collect(),
            items,
            hosts: [(me, host)].into(),
            held: BTreeMap::new(),
            claims_at: Some(now),
            view: View::New,
            last_claimed: now,
            schedule: Schedule::default(),
            started: now,
            hosts_changed: now,
            balance_at: if settings.rebalances {
                Some(now + PULL_DELAY)
            } else {
                None
            },
            pulled: BTreeMap::new(),
            has_begun: false,
            is_stopping: false,
            keeps_the_rest: false,
            waits_for_turn: false,
            batch_at: None,
            give_back_at: None,
            pinned: BTreeSet::new(),
            crashed: VecDeque::new(),
            outputs: VecDeque::new(),
        }
    }

    pub(crate) fn handle_input(&mut self, input: Input, now: Instant) {
        match input {
            Input::HostUp { node, seed } => self.host_up(node, seed, now),
            Input::HostShare { node, share } => self.host_share(node, share, now),
            Input::OwnShare { share, pinned } => self.set_share(share, pinned, now),
            Input::Heard { node } => self.heard(node, now),
            Input::HostItems { node, items } => {
                if let Some(host) = self.hosts.get_mut(&node) {
                    host.items = Runnable::Listed(items);
                    self.hosts_changed(now);
                }
            }
            Input::HostGone { node, was_lost } => self.host_gone(node, was_lost, now),
            Input::Progressed { item } => self.progressed(&item),
            Input::HolderChanged {
                item,
                holder,
                was_lost,
            } => self.holder_changed(item, holder, was_lost, now),
            Input::Lost { item, winner } => self.lost(&item, winner, now),
            Input::CaughtUp => {
                self.view = View::Current;
                self.hosts_changed(now);
            }
            Input::Claimed { item, is_claimed } => self.claimed(item, is_claimed, now),
            Input::ServerEnded { item, is_restarted } => {
                self.server_ended(&item, is_restarted, now);
            }
            Input::HandoverAnnounced { items } => {
                for item in items {
                    self.handover_announced(item, now);
                }
            }
            Input::Offered { item, offer } => self.offered(item, offer),
            Input::OfferRefused { item, attempt } => {
                self.end_offer(item, attempt, now + REFUSED_DELAY);
            }
            Input::StateRefused { item, by } => {
                if let Some(host) = self.hosts.get_mut(&by)
                    && self.items.contains_key(&item)
                {
                    host.refused.insert(item);
                }
            }
            Input::Pulled {
                items,
                by,
                pinned,
                busy,
            } => self.pulled_by(by, &items, &pinned, &busy, now),
            Input::Vacated { item } => self.vacated(item, now),
            Input::Unloadable { item, to } => self.pass_on(item, to),
            Input::Stop | Input::AwaitTurn => {
                let has_begun = self.is_stopping && !self.waits_for_turn;
                self.waits_for_turn = matches!(input, Input::AwaitTurn) && !has_begun;
                self.stop(now);
            }
            Input::KeepTheRest => self.keeps_the_rest = true,
            Input::Resume => self.resume(now),
        }
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        while let Some(item) = self.schedule.pop(now) {
            match self.state(&item) {
                Some(State::Waiting) => self.start(item, now),
                Some(State::Offered { to, attempt }) => self.offer_failed(item, to, attempt, now),
                _ => {}
            }
        }
        if self.batch_at.is_some_and(|at| at <= now) {
            self.hand_over_batch(now);
        }
        if self.give_back_at.is_some_and(|at| at <= now) {
            self.give_back(now);
        }
        if self.claims_at.is_some_and(|at| at <= now) {
            self.claim_free_items(now);
        }
        if self.balance_at.is_some_and(|at| at <= now) {
            self.pull(now);
        }
    }

    pub(crate) fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        [self.next_work(), self.balance_at, self.give_back_at]
            .into_iter()
            .flatten()
            .min()
    }

    /// Returns the next time-out other than the periodic checks of the balance and the share.
    pub(crate) fn next_work(&self) -> Option<Instant> {
        [self.claims_at, self.batch_at, self.schedule.next()]
            .into_iter()
            .flatten()
            .min()
    }

    /// If the server of an item has ended, returns when it is restarted.
    pub(crate) fn restart_at(&self, item: &str) -> Option<Instant> {
        if self.state(item) == Some(State::Waiting) {
            self.schedule.get(item)
        } else {
            None
        }
    }

    /// Returns `true` if the item has been offered to another host, and `attempt` is the number of
    /// the pending offer.
    pub(crate) fn is_offered(&self, item: &str, attempt: u32) -> bool {
        match self.state(item) {
            Some(State::Offered {
                attempt: pending, ..
            }) => pending == attempt,
            _ => false,
        }
    }

    /// Returns `true` if `node` is a host that is not stopping.
    pub(crate) fn is_host(&self, node: Creation) -> bool {
        self.hosts.contains_key(&node)
    }

    /// Returns the holder of an item.
    pub(crate) fn holder(&self, item: &str) -> Option<ItemHolder> {
        self.items.get(item)?.holder
    }

    /// Returns the items that this host can run, with their holders.
    pub(crate) fn holders(&self) -> impl Iterator<Item = (&ItemId, Option<ItemHolder>)> {
        self.items.iter().map(|(id, item)| (id, item.holder))
    }

    pub(super) fn state(&self, item: &str) -> Option<State> {
        self.items.get(item).map(|item| item.state)
    }

    pub(super) fn set_state(&mut self, item: &str, state: State) {
        if let Some(item) = self.items.get_mut(item) {
            item.state = state;
        }
    }

    /// Counts an item for its new holder instead of its old one.
    pub(super) fn count_holder(&mut self, old: Option<ItemHolder>, new: Option<ItemHolder>) {
        if let Some(new) = new {
            *self.held.entry(new.node).or_default() += 1;
        }
        if let Some(old) = old {
            let count = self
                .held
                .get_mut(&old.node)
                .expect("each holder is counted");
            *count -= 1;
            if *count == 0 {
                self.held.remove(&old.node);
            }
        }
    }

    pub(super) fn hosts_changed(&mut self, now: Instant) {
        self.hosts_changed = now;
        self.look_for_free_items(now);
    }

    fn host_up(&mut self, node: Creation, seed: Seed, now: Instant) {
        let mut host = Host::new(seed);
        if self.crashed.contains(&seed) {
            host.trusted_at = Some(now + CRASH_DELAY);
            self.crashed.retain(|crashed| *crashed != seed);
        }
        self.hosts.insert(node, host);
        self.hosts_changed(now);
    }

    fn host_gone(&mut self, node: Creation, was_lost: bool, now: Instant) {
        if node == self.me {
            return;
        }
        let Some(host) = self.hosts.remove(&node) else {
            return;
        };
        if was_lost {
            self.crashed.push_front(host.seed);
            self.crashed.truncate(CRASHED_MAX);
        }
        self.hosts_changed(now);
    }

    pub(super) fn loads(&self) -> Loads {
        let held_by = |host: &Creation| (*host, self.held.get(host).copied().unwrap_or(0));
        Loads::new(self.hosts.keys().map(held_by))
    }
}
