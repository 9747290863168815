//! Pure: which items this host runs, and when it hands them over. (`host/mod.rs` explains
//! hosts and items.)
//!
//! ```text
//!              claimed, or taken over                       restart is due
//!   Elsewhere ─────────────────────────► Running ⇄ Waiting ◄──── server ended
//!       ▲                                   │
//!       │ the successor's claim is seen     │ handover begins
//!       │                                   ▼
//!   Offered ◄───── server ended ─────── Stopping ◄───── callers wait ───── Announced
//! ```
//!
//! A host that loses its claim to another node without a handover stops the server at once.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::{Creation, Pid};
use noex_registry::{ClaimHistory, ItemHolder};
use noex_supervisor::parts::Schedule;

use super::host_order::{Loads, Seed};

/// The id of an item: its cluster-wide name.
pub type ItemId = Arc<str>;

/// The delay between the turns of two hosts to claim a free item. Each item has a fixed order of
/// hosts. A host waits this long for each host ahead of it, and then claims the item itself,
/// because those hosts may have failed without being considered down yet.
const NEXT_HOST_DELAY: Duration = Duration::from_secs(1);

/// How long hosts wait before they claim an item that was released. The item may have been handed
/// over, and the new holder's claim may not have arrived yet.
const RELEASED_DELAY: Duration = Duration::from_millis(200);

/// How long a new host waits before it claims items, so that hosts that start at the same time
/// share the items.
const START_DELAY: Duration = Duration::from_millis(500);

/// The shorter delay that replaces [`START_DELAY`] if other hosts already hold items. It only has
/// to be long enough for those hosts to learn of the new host.
const JOIN_DELAY: Duration = Duration::from_millis(150);

/// How long a host waits for the other hosts that [`Settings::min_hosts`] requires.
const MIN_HOSTS_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a host waits before it tries again, after a claim or a handover was refused.
const REFUSED_DELAY: Duration = Duration::from_millis(100);

/// The time limit for another host to claim an item that was offered to it.
const OFFER_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a stopping host waits for one batch of items to be handed over before it begins the
/// next batch anyway.
const BATCH_TIMEOUT: Duration = Duration::from_millis(125);

/// How long the set of hosts must stay unchanged before items are moved to hosts with fewer items.
const CALM: Duration = Duration::from_secs(30);

/// How often a host checks whether it has too few items.
const BALANCE_INTERVAL: Duration = Duration::from_millis(500);

/// How long a host waits for the items that it has requested from other hosts. It requests at most
/// `PULL_MAX` items at a time.
const PULL_TIMEOUT: Duration = Duration::from_secs(3);
const PULL_MAX: usize = 16;

/// The minimum and maximum delay before a server is restarted. The delay doubles with each restart,
/// and is reset once the server has run for `GOOD_RUN`.
const RESTART_DELAY_MIN: Duration = Duration::from_millis(100);
const RESTART_DELAY_MAX: Duration = Duration::from_secs(30);
const GOOD_RUN: Duration = Duration::from_secs(60);

/// The settings of a host.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// The number of hosts to wait for before the first server is started.
    pub min_hosts: usize,
    /// Whether running servers are moved to hosts that have fewer servers.
    pub rebalances: bool,
    /// How many items a stopping host hands over at a time. Only calls to the items of the current
    /// batch have to wait.
    pub batch_size: usize,
}

/// An offer from the node `from` to hand over an item to this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Offer {
    pub from: Creation,
    pub attempt: u32,
    /// The history of the claim after the handover.
    pub history: ClaimHistory,
    /// The size of the item's state, which was sent before the offer.
    pub state_size: usize,
    /// Whether this host has to take the item even if it can't decode the state. See
    /// [`OwnOffer::is_forced`].
    pub is_forced: bool,
}

/// An item that this host offers to the node `to`.
#[derive(Debug, PartialEq, Eq)]
pub struct OwnOffer {
    pub item: ItemId,
    pub to: Creation,
    pub attempt: u32,
    /// Whether `to` has to take the item even without its state, because no other host can decode
    /// the state either.
    pub is_forced: bool,
}

#[derive(Debug)]
pub enum Input {
    /// Another host is up.
    HostUp { node: Creation, seed: Seed },
    /// Another host has reported which items it can run.
    HostItems {
        node: Creation,
        items: BTreeSet<ItemId>,
    },
    /// Another host is gone or stopping.
    HostGone { node: Creation },
    /// An item has a new holder, or no longer has one. `was_lost` is `true` if the previous
    /// holder's node went down.
    HolderChanged {
        item: ItemId,
        holder: Option<ItemHolder>,
        was_lost: bool,
    },
    /// This host has lost its claim to an item. The process `winner` now has the item's name.
    Lost { item: ItemId, winner: Pid },
    /// The result of [`Output::Claim`] or [`Output::TakeOver`].
    Claimed { item: ItemId, is_held: bool },
    /// The server of an item has ended, or has failed to start.
    ServerEnded { item: ItemId, is_restarted: bool },
    /// Other nodes were told that these items are about to move, so callers now wait for the next
    /// holder.
    HandoverAnnounced { items: Vec<ItemId> },
    /// An item that is about to move would lose its state. The move is cancelled unless this host
    /// is stopping.
    Pinned { item: ItemId },
    /// The offer requested by [`Output::Offer`] has been sent, following the item's state.
    OfferSent { item: ItemId, attempt: u32 },
    /// Another host offers an item to this one.
    Offered { item: ItemId, offer: Offer },
    /// Another host has refused an item that this host offered to it.
    OfferRefused { item: ItemId, attempt: u32 },
    /// The host `by` can't decode the state of an item.
    StateRefused { item: ItemId, by: Creation },
    /// The host `by` has too few items, and asks this host to hand over some of `items`. The items
    /// in `pinned` must not be moved.
    Pulled {
        items: Vec<ItemId>,
        by: Creation,
        pinned: BTreeSet<ItemId>,
    },
    /// This host can't load the stored state of an item. Hand the item over to the host `to`.
    Unloadable { item: ItemId, to: Creation },
    /// Hand over all items, because this host is about to stop, or can't reach the store.
    Stop,
    /// Run items again after [`Input::Stop`].
    Resume,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    /// Claim a free item, and report the result with [`Input::Claimed`].
    Claim(ItemId),
    /// Claim an item that was offered to this host, and report the result with [`Input::Claimed`].
    /// Refuse the offer if the claim fails.
    TakeOver { item: ItemId, offer: Offer },
    /// Refuse the offered item.
    Refuse { item: ItemId, offer: Offer },
    /// Start the server of an item that this host holds.
    Start(ItemId),
    /// Tell all nodes that the server of this item has ended and will not be restarted.
    Finish(ItemId),
    /// Stop a server gracefully: it first handles the messages in its mailbox.
    StopInOrder(ItemId),
    /// Stop a server at once, because another node holds the item. The process `winner` now has the
    /// item's name.
    Evict { item: ItemId, winner: Pid },
    /// Make the callers of these items wait for the next holder.
    AnnounceHandover(Vec<ItemId>),
    /// Offer an item, and report [`Input::OfferSent`] or [`Input::OfferRefused`].
    Offer(OwnOffer),
    /// Stop offering an item, after `attempts` offers, and keep it on this host.
    TakeBack { item: ItemId, attempts: u32 },
    /// Release an item that no other host can run.
    Release(ItemId),
    /// Ask the host `from` to hand over some of these items.
    Pull { items: Vec<ItemId>, from: Creation },
    /// Report that the handover is complete: this host has given away every item that another host
    /// can run.
    HandedOver,
}

#[derive(Debug)]
struct Item {
    seed: Seed,
    holder: Option<ItemHolder>,
    state: State,
    server: Server,
    /// The number of restarts in a row. It is reset by a run that lasts at least [`GOOD_RUN`].
    restarts: u32,
    /// Whether the item's server has ended on its last holder and will not be restarted. A finished
    /// item still has a holder, so that hosts that join later learn that it is finished.
    is_finished: bool,
}

/// The state of an item's server on this host. A new server does not start until the previous one
/// has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Server {
    Ended,
    Started,
    /// The server is being stopped, because another node holds the item.
    Evicted,
}

/// The state of an item from the point of view of this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The item is held by another host, or by none.
    Elsewhere,
    /// The server runs or is being started.
    Running { since: Instant },
    /// The server has ended, and is either waiting for its restart or will not be restarted.
    Waiting,
    /// Callers are being told that the item is about to move, and that they have to wait.
    Announced { to: Creation },
    /// The server handles its last messages, and then ends.
    Stopping { to: Creation },
    /// The item was offered to another host.
    Offered { to: Creation, attempt: u32 },
}

/// A host that can run items. `items` is `None` until the host has sent the list of its items.
#[derive(Debug)]
struct Host {
    seed: Seed,
    items: Option<BTreeSet<ItemId>>,
    /// The items whose state this host has reported that it can't decode.
    refused: BTreeSet<ItemId>,
}

impl Host {
    const fn new(seed: Seed, items: Option<BTreeSet<ItemId>>) -> Self {
        Self {
            seed,
            items,
            refused: BTreeSet::new(),
        }
    }

    fn can_run(&self, item: &ItemId) -> bool {
        self.items.as_ref().is_none_or(|items| items.contains(item))
    }
}

/// Decides which items this host runs.
#[derive(Debug)]
pub struct Placement {
    me: Creation,
    settings: Settings,
    items: BTreeMap<ItemId, Item>,
    hosts: BTreeMap<Creation, Host>,
    /// The items without a holder, each with the earliest time at which its first-choice host may
    /// claim it.
    free: BTreeMap<ItemId, Instant>,
    /// The time of the next check for free items that this host can claim.
    claims_at: Option<Instant>,
    /// When each ended server is restarted, and when each offer times out.
    schedule: Schedule,
    started: Instant,
    hosts_changed: Instant,
    balance_at: Option<Instant>,
    /// The items that this host has requested from other hosts, each with the deadline of the
    /// request.
    pulled: BTreeMap<ItemId, Instant>,
    /// Whether any host has held an item yet. From then on, [`Settings::min_hosts`] no longer
    /// applies.
    has_begun: bool,
    is_stopping: bool,
    /// The time at which a stopping host begins to hand over the next batch of items, even if the
    /// current batch is not finished.
    batch_at: Option<Instant>,
    outputs: VecDeque<Output>,
}

impl Placement {
    pub fn new(
        me: (Creation, Seed),
        items: impl IntoIterator<Item = ItemId>,
        settings: Settings,
        now: Instant,
    ) -> Self {
        let (me, seed) = me;
        let items: BTreeMap<ItemId, Item> = items
            .into_iter()
            .map(|id| {
                let item = Item {
                    seed: Seed::of_item(&id),
                    holder: None,
                    state: State::Elsewhere,
                    server: Server::Ended,
                    restarts: 0,
                    is_finished: false,
                };
                (id, item)
            })
            .collect();
        let host = Host::new(seed, Some(items.keys().cloned().collect()));
        Self {
            me,
            settings,
            free: items.keys().map(|id| (Arc::clone(id), now)).collect(),
            items,
            hosts: [(me, host)].into(),
            claims_at: Some(now + START_DELAY),
            schedule: Schedule::default(),
            started: now,
            hosts_changed: now,
            balance_at: settings.rebalances.then(|| now + CALM),
            pulled: BTreeMap::new(),
            has_begun: false,
            is_stopping: false,
            batch_at: None,
            outputs: VecDeque::new(),
        }
    }

    pub fn handle_input(&mut self, input: Input, now: Instant) {
        match input {
            Input::HostUp { node, seed } => {
                self.hosts.insert(node, Host::new(seed, None));
                self.hosts_changed(now);
            }
            Input::HostItems { node, items } => {
                if let Some(host) = self.hosts.get_mut(&node) {
                    host.items = Some(items);
                    self.hosts_changed(now);
                }
            }
            Input::HostGone { node } => self.host_gone(node, now),
            Input::HolderChanged {
                item,
                holder,
                was_lost,
            } => self.holder_changed(item, holder, was_lost, now),
            Input::Lost { item, winner } => self.lost(&item, winner, now),
            Input::Claimed { item, is_held } => self.claimed(item, is_held, now),
            Input::ServerEnded { item, is_restarted } => {
                self.server_ended(&item, is_restarted, now);
            }
            Input::HandoverAnnounced { items } => {
                for item in items {
                    self.handover_announced(item, now);
                }
            }
            Input::Offered { item, offer } => {
                let output = if !self.is_stopping && self.state(&item) == Some(State::Elsewhere) {
                    Output::TakeOver { item, offer }
                } else {
                    Output::Refuse { item, offer }
                };
                self.outputs.push_back(output);
            }
            Input::Pinned { item } => {
                if !self.is_stopping && matches!(self.state(&item), Some(State::Announced { .. })) {
                    let attempts = 0;
                    self.outputs.push_back(Output::TakeBack { item, attempts });
                }
            }
            Input::OfferSent { item, attempt } => {
                self.end_offer(item, attempt, now + OFFER_TIMEOUT);
            }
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
            Input::Pulled { items, by, pinned } => self.pulled_by(by, &items, &pinned),
            Input::Unloadable { item, to } => self.give_away(item, to),
            Input::Stop => self.stop(now),
            Input::Resume => self.resume(now),
        }
    }

    pub fn handle_timeout(&mut self, now: Instant) {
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
        if self.claims_at.is_some_and(|at| at <= now) {
            self.claim_free_items(now);
        }
        if self.balance_at.is_some_and(|at| at <= now) {
            self.balance_at = Some(now + BALANCE_INTERVAL);
            self.pull(now);
        }
    }

    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        let times = [
            self.claims_at,
            self.balance_at,
            self.batch_at,
            self.schedule.next(),
        ];
        times.into_iter().flatten().min()
    }

    /// If the server of an item has ended, returns when it is restarted.
    pub fn restart_at(&self, item: &str) -> Option<Instant> {
        let is_waiting = self.state(item) == Some(State::Waiting);
        is_waiting.then(|| self.schedule.get(item)).flatten()
    }

    /// Returns `true` if an item is being handed over to another host.
    pub fn is_moving(&self, item: &str) -> bool {
        self.state(item).and_then(State::next_holder).is_some()
    }

    /// Returns `true` if the item has been offered to another host, and `attempt` is the number of
    /// the pending offer.
    pub fn is_offered(&self, item: &str, attempt: u32) -> bool {
        matches!(self.state(item), Some(State::Offered { attempt: it, .. }) if it == attempt)
    }

    /// Returns `true` if `node` is a host that is not stopping.
    pub fn is_host(&self, node: Creation) -> bool {
        self.hosts.contains_key(&node)
    }

    /// Returns the holder of an item.
    pub fn holder(&self, item: &str) -> Option<ItemHolder> {
        self.items.get(item)?.holder
    }

    /// Returns the items that this host can run, with their holders.
    pub fn holders(&self) -> impl Iterator<Item = (&ItemId, Option<ItemHolder>)> {
        self.items.iter().map(|(id, item)| (id, item.holder))
    }

    fn state(&self, item: &str) -> Option<State> {
        self.items.get(item).map(|item| item.state)
    }

    fn set_state(&mut self, item: &str, state: State) {
        if let Some(item) = self.items.get_mut(item) {
            item.state = state;
        }
    }

    // ---- hosts ----

    fn hosts_changed(&mut self, now: Instant) {
        self.hosts_changed = now;
        self.look_for_free_items(now);
    }

    fn host_gone(&mut self, node: Creation, now: Instant) {
        if node == self.me || self.hosts.remove(&node).is_none() {
            return;
        }
        let offered = self.items.iter().filter_map(|(id, item)| match item.state {
            State::Offered { to, attempt } if to == node => Some((Arc::clone(id), attempt)),
            _ => None,
        });
        for (item, attempt) in offered.collect::<Vec<_>>() {
            self.offer_failed(item, node, attempt, now);
        }
        self.hosts_changed(now);
    }

    fn loads(&self) -> Loads {
        let mut loads = Loads::new(self.hosts.keys().copied());
        for item in self.items.values() {
            if let Some(holder) = item.holder {
                loads.add(holder.node);
            }
        }
        loads
    }

    // ---- free items ----

    fn holder_changed(
        &mut self,
        item: ItemId,
        holder: Option<ItemHolder>,
        was_lost: bool,
        now: Instant,
    ) {
        let Some(known) = self.items.get_mut(&item) else {
            return;
        };
        let before = std::mem::replace(&mut known.holder, holder);
        if let Some(holder) = holder {
            known.is_finished = holder.is_finished;
            self.free.remove(&item);
            if !std::mem::replace(&mut self.has_begun, true) {
                self.look_for_free_items(now);
            }
            return;
        }
        let was_draining = before.is_some_and(|before| before.is_draining);
        let free_at = if was_lost && !was_draining {
            now
        } else {
            now + RELEASED_DELAY
        };
        self.free.insert(item, free_at);
        self.look_for_free_items(free_at);
    }

    fn look_for_free_items(&mut self, at: Instant) {
        if !self.free.is_empty() && !self.is_stopping {
            self.claims_at = Some(self.claims_at.map_or(at, |earlier| earlier.min(at)));
        }
    }

    /// Returns the time before which this host claims no items.
    fn waits_until(&self) -> Instant {
        if self.has_begun {
            self.started + JOIN_DELAY
        } else if self.hosts.len() >= self.settings.min_hosts {
            self.started + START_DELAY
        } else {
            self.started + MIN_HOSTS_TIMEOUT
        }
    }

    /// Claims each free item for which it is this host's turn. Each item has an order of hosts,
    /// which is the same on all nodes. Hosts that already hold more than their share of items come
    /// last.
    fn claim_free_items(&mut self, now: Instant) {
        self.claims_at = None;
        let begin = self.waits_until();
        if now < begin {
            return self.look_for_free_items(begin);
        }
        let mut loads = self.loads();
        let share = self.items.len().div_ceil(self.hosts.len());
        let full = share + share / 4;
        let (mut claimed, mut next) = (Vec::new(), None::<Instant>);
        // The first host in an item's order may claim it at once; the others wait for their turn.
        // Their wait starts no earlier than `begin` and the last change to the set of hosts, so
        // that the host that is now first has time to claim the item.
        let turns_begin = begin.max(self.hosts_changed);
        for (id, since) in &self.free {
            let Some(item) = self.items.get(id).filter(|it| it.state == State::Elsewhere) else {
                continue;
            };
            let order_of = |(node, host): (&Creation, &Host)| {
                let is_full = loads.of(*node) >= full;
                (is_full, Reverse(item.seed.weight(host.seed)), *node)
            };
            let hosts = self.hosts.iter().filter(|(_, host)| host.can_run(id));
            let mut order: Vec<_> = hosts.map(order_of).collect();
            order.sort_unstable();
            let Some(place) = order.iter().position(|(.., node)| *node == self.me) else {
                continue;
            };
            loads.add(order[0].2);
            let delay = NEXT_HOST_DELAY * u32::try_from(place).unwrap_or(u32::MAX);
            let due = match place {
                0 => *since,
                _ => turns_begin.max(*since) + delay,
            };
            if due <= now {
                claimed.push(Arc::clone(id));
            } else {
                next = Some(next.map_or(due, |next| next.min(due)));
            }
        }
        if let Some(next) = next {
            self.look_for_free_items(next);
        }
        self.outputs.extend(claimed.into_iter().map(Output::Claim));
    }

    fn claimed(&mut self, item: ItemId, is_held: bool, now: Instant) {
        if is_held {
            self.free.remove(&item);
            if self.pulled.remove(&item).is_none() {
                // This item was not requested. Assume that its previous holder sent it instead of a
                // requested item that can't move, and drop one request.
                self.pulled.pop_first();
            }
            self.start(item, now);
        } else if let Some(since) = self.free.get_mut(&item) {
            // The claim was refused: either another host has just claimed the item, or this node's
            // view of the cluster's names is currently incomplete. Try again later.
            *since = now + REFUSED_DELAY;
            let since = *since;
            self.look_for_free_items(since);
        }
    }

    // ---- servers of this host ----

    /// Starts the server of an item, unless the item is finished or its previous server is still
    /// running.
    fn start(&mut self, id: ItemId, now: Instant) {
        if let Some(item) = self.items.get_mut(&id) {
            if item.is_finished {
                item.state = State::Waiting;
                return self.outputs.push_back(Output::Finish(id));
            }
            item.state = State::Running { since: now };
            if item.server == Server::Ended {
                item.server = Server::Started;
                self.outputs.push_back(Output::Start(id));
            }
        }
    }

    fn server_ended(&mut self, item: &ItemId, is_restarted: bool, now: Instant) {
        let Some(known) = self.items.get_mut(item) else {
            return;
        };
        let before = std::mem::replace(&mut known.server, Server::Ended);
        match self.state(item) {
            Some(State::Running { .. }) if before == Server::Evicted => {
                self.start(Arc::clone(item), now);
            }
            Some(State::Running { since }) => {
                self.set_state(item, State::Waiting);
                if is_restarted {
                    let wait = self.restart_delay(item, now.saturating_duration_since(since));
                    self.schedule.set(Arc::clone(item), now + wait);
                } else {
                    self.outputs.push_back(Output::Finish(Arc::clone(item)));
                }
            }
            Some(State::Announced { to } | State::Stopping { to }) => {
                self.offer(Arc::clone(item), to, 1, now);
            }
            Some(State::Elsewhere | State::Waiting | State::Offered { .. }) | None => {}
        }
    }

    fn restart_delay(&mut self, item: &str, ran_for: Duration) -> Duration {
        let Some(item) = self.items.get_mut(item) else {
            return RESTART_DELAY_MIN;
        };
        if ran_for >= GOOD_RUN {
            item.restarts = 0;
        }
        let factor = 1_u32.checked_shl(item.restarts).unwrap_or(u32::MAX);
        item.restarts = item.restarts.saturating_add(1);
        RESTART_DELAY_MIN
            .saturating_mul(factor)
            .min(RESTART_DELAY_MAX)
    }

    fn lost(&mut self, item: &ItemId, winner: Pid, now: Instant) {
        self.schedule.remove(item);
        if let Some(known) = self.items.get_mut(item) {
            known.state = State::Elsewhere;
            if known.server == Server::Started {
                known.server = Server::Evicted;
                let item = Arc::clone(item);
                self.outputs.push_back(Output::Evict { item, winner });
            }
        }
        self.check_handed_over(now);
    }

    // ---- handover ----

    fn stop(&mut self, now: Instant) {
        self.is_stopping = true;
        (self.claims_at, self.balance_at) = (None, None);
        self.hand_over_batch(now);
        self.check_handed_over(now);
    }

    fn resume(&mut self, now: Instant) {
        (self.is_stopping, self.batch_at) = (false, None);
        self.balance_at = self.settings.rebalances.then(|| now + CALM);
        self.hosts_changed(now);
    }

    fn give_away(&mut self, item: ItemId, to: Creation) {
        if matches!(
            self.state(&item),
            Some(State::Running { .. } | State::Waiting)
        ) {
            self.begin_handover(vec![(item, to)]);
        }
    }

    fn hand_over_batch(&mut self, now: Instant) {
        self.batch_at = None;
        let held = self
            .items
            .iter()
            .filter(|(_, item)| matches!(item.state, State::Running { .. } | State::Waiting));
        let held: Vec<ItemId> = held.map(|(id, _)| Arc::clone(id)).collect();
        let mut loads = self.loads_after_handovers();
        let mut moves = Vec::new();
        for item in held {
            if moves.len() == self.settings.batch_size {
                self.batch_at = Some(now + BATCH_TIMEOUT);
                break;
            }
            if let Some(to) = self.emptiest_host(&item, &loads, None) {
                loads.add(to);
                moves.push((item, to));
            }
        }
        self.begin_handover(moves);
    }

    /// Begins to hand over items to other hosts. Callers are told to wait before the servers stop.
    fn begin_handover(&mut self, moves: Vec<(ItemId, Creation)>) {
        let items: Vec<ItemId> = moves.iter().map(|(item, _)| Arc::clone(item)).collect();
        for (item, to) in moves {
            self.schedule.remove(&item);
            self.set_state(&item, State::Announced { to });
        }
        if !items.is_empty() {
            self.outputs.push_back(Output::AnnounceHandover(items));
        }
    }

    /// Continues a handover after the callers were told to wait. Stops the server, or offers the
    /// item at once if the server has already ended.
    fn handover_announced(&mut self, item: ItemId, now: Instant) {
        let Some(State::Announced { to }) = self.state(&item) else {
            return;
        };
        if self.items[&item].server == Server::Ended {
            self.offer(item, to, 1, now);
        } else {
            self.set_state(&item, State::Stopping { to });
            self.outputs.push_back(Output::StopInOrder(item));
        }
    }

    /// Returns how many items each host has after all handovers of this host are finished.
    fn loads_after_handovers(&self) -> Loads {
        let mut loads = self.loads();
        for item in self.items.values() {
            if let Some(to) = item.state.next_holder() {
                loads.remove(self.me);
                loads.add(to);
            }
        }
        loads
    }

    /// Chooses a new host for an item: the other host with the fewest items, which may be a host
    /// that has just restarted. The host `failed`, which did not take the previous offer, is only
    /// chosen if there is no better one. Hosts that can't decode the item's state are the last
    /// choice.
    fn emptiest_host(
        &self,
        item: &ItemId,
        loads: &Loads,
        failed: Option<Creation>,
    ) -> Option<Creation> {
        let seed = self.items.get(item)?.seed;
        let others = self
            .hosts
            .iter()
            .filter(|(node, host)| **node != self.me && host.can_run(item));
        let order = |(node, host): &(&Creation, &Host)| {
            let drawbacks = (host.refused.contains(item), Some(**node) == failed);
            (
                drawbacks,
                loads.of(**node),
                Reverse(seed.weight(host.seed)),
                **node,
            )
        };
        others.min_by_key(order).map(|(node, _)| *node)
    }

    fn offer(&mut self, item: ItemId, to: Creation, attempt: u32, now: Instant) {
        let Some(host) = self.hosts.get(&to) else {
            return self.offer_failed(item, to, attempt, now);
        };
        let is_forced = self.is_stopping && host.refused.contains(&item);
        self.set_state(&item, State::Offered { to, attempt });
        self.schedule.remove(&item);
        self.outputs.push_back(Output::Offer(OwnOffer {
            item,
            to,
            attempt,
            is_forced,
        }));
    }

    /// Makes an offer fail at the time `at`, unless the other host claims the item before that.
    fn end_offer(&mut self, item: ItemId, attempt: u32, at: Instant) {
        if self.is_offered(&item, attempt) {
            self.schedule.set(item, at);
        }
    }

    /// Handles a failed offer. If this host is stopping, it offers the item again, if possible to
    /// another host. Otherwise it keeps the item.
    fn offer_failed(&mut self, item: ItemId, to: Creation, attempt: u32, now: Instant) {
        let next = if self.is_stopping {
            let loads = self.loads_after_handovers();
            self.emptiest_host(&item, &loads, Some(to))
        } else {
            None
        };
        match next {
            Some(next) => self.offer(item, next, attempt + 1, now),
            None if self.is_stopping => {
                self.schedule.remove(&item);
                self.set_state(&item, State::Elsewhere);
                self.outputs.push_back(Output::Release(item));
                self.check_handed_over(now);
            }
            None => {
                self.schedule.remove(&item);
                let attempts = attempt;
                self.outputs.push_back(Output::TakeBack { item, attempts });
            }
        }
    }

    /// If this host is stopping and no item is moving, begins the next batch, or reports that the
    /// handover is complete.
    fn check_handed_over(&mut self, now: Instant) {
        let is_moving = |item: &Item| item.state.next_holder().is_some();
        if !self.is_stopping || self.items.values().any(is_moving) {
            return;
        }
        self.hand_over_batch(now);
        if !self.items.values().any(is_moving) {
            self.outputs.push_back(Output::HandedOver);
        }
    }

    // ---- balance ----

    /// If this host has fewer items than its share, requests items from the hosts that have the
    /// most.
    fn pull(&mut self, now: Instant) {
        self.pulled.retain(|_, until| *until > now);
        if !self.free.is_empty() || now < self.hosts_changed + CALM {
            return;
        }
        let (mut loads, share) = (self.loads(), self.items.len() / self.hosts.len());
        let room = share.saturating_sub(loads.of(self.me) + self.pulled.len());
        if room == 0 {
            return;
        }
        let Some(seed) = self.hosts.get(&self.me).map(|host| host.seed) else {
            return;
        };
        let mut candidates: BTreeMap<Creation, BTreeSet<(u64, ItemId)>> = BTreeMap::new();
        for (id, item) in &self.items {
            if let Some(holder) = item.holder
                && holder.node != self.me
                && !holder.is_draining
                && !self.pulled.contains_key(id)
            {
                let items = candidates.entry(holder.node).or_default();
                items.insert((item.seed.weight(seed), Arc::clone(id)));
            }
        }
        let mut requests: BTreeMap<Creation, Vec<ItemId>> = BTreeMap::new();
        for _ in 0..room.min(PULL_MAX.saturating_sub(self.pulled.len())) {
            let fullest = candidates
                .iter_mut()
                .filter(|(node, items)| loads.of(**node) > share && !items.is_empty());
            let fullest = fullest.max_by_key(|(node, _)| (loads.of(**node), Reverse(**node)));
            let Some((node, items)) = fullest else {
                break;
            };
            if let Some((_, item)) = items.pop_last() {
                loads.remove(*node);
                self.pulled.insert(Arc::clone(&item), now + PULL_TIMEOUT);
                requests.entry(*node).or_default().push(item);
            }
        }
        for (from, items) in requests {
            self.outputs.push_back(Output::Pull { items, from });
        }
    }

    /// Handles a request for items from the host `by`. Hands over items only while this host has
    /// more than its share. If a requested item can't be moved, another item is handed over
    /// instead.
    fn pulled_by(&mut self, by: Creation, items: &[ItemId], pinned: &BTreeSet<ItemId>) {
        let Some(host) = self.hosts.get(&by).filter(|_| !self.is_stopping) else {
            return;
        };
        let share = self.items.len() / self.hosts.len();
        let spare = self
            .loads_after_handovers()
            .of(self.me)
            .saturating_sub(share);
        let is_running = |item: &&ItemId| matches!(self.state(item), Some(State::Running { .. }));
        let can_move = |item: &&ItemId| {
            host.can_run(item) && !pinned.contains(*item) && !host.refused.contains(*item)
        };
        let count = items.iter().filter(is_running).count().min(spare);
        let others = self.items.keys().filter(|item| !items.contains(item));
        let moves = items
            .iter()
            .chain(others)
            .filter(is_running)
            .filter(can_move);
        let moves = moves.take(count).map(|it| (Arc::clone(it), by)).collect();
        self.begin_handover(moves);
    }
}

impl State {
    /// Returns the host to which the item is being handed over.
    const fn next_holder(self) -> Option<Creation> {
        match self {
            Self::Announced { to } | Self::Stopping { to } | Self::Offered { to, .. } => Some(to),
            Self::Elsewhere | Self::Running { .. } | Self::Waiting => None,
        }
    }
}
