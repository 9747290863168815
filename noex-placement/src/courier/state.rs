//! `Courier`: its data, and the traits through which the node uses it.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use noex_core::flow::Waiting;
use noex_core::id::{EncodedKey, KeyedId};
use noex_core::node::{EntityCall, EntityTable};
use noex_core::process::current_pid;
use noex_core::trace::BaggageBudget;
use noex_core::{CallError, Creation, Encoded, LocalNode, Pid};
use noex_gen_server::holding_address::{HoldMail, Unplaced};
use noex_gen_server::mail::Mail;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::channel::Channels;
use super::closing::Closing;
use super::held::HELD_BYTES_MAX;
use super::item_route::ItemRoute;
use super::problems::Problems;
use super::worker::Work;
use super::{Held, Problem, Queue, Seats};

/// The number of slots of each entity type.
pub(crate) const SLOTS: u16 = 1_024;

/// Brings the messages of one node to the entities of one type, or to the distributed children.
pub(crate) struct Courier<S: ?Sized = dyn Seats> {
    this: Weak<Courier>,
    holder_of_mail: Weak<dyn HoldMail>,
    pub(super) protocol: u64,
    pub(super) name: &'static str,
    pub(super) shards: Box<[Shard]>,
    /// The size of the messages of this node that wait.
    pub(super) held_bytes: Arc<AtomicUsize>,
    /// The baggage of the calls and casts in the channels, and of those that came from there.
    pub(super) baggage: Mutex<BaggageBudget>,
    pub(super) channels: Mutex<Channels>,
    pub(super) work: Mutex<Work>,
    pub(super) has_work: Notify,
    pub(super) closing: Mutex<Closing>,
    /// Whether other nodes may send calls and casts here, because this node has asked for an item,
    /// or has become a caretaker.
    pub(super) expects_mail: AtomicBool,
    pub(super) is_closing: AtomicBool,
    /// Set when the courier is closed for the second and last time.
    pub(super) is_sealed: AtomicBool,
    pub(super) is_abandoned: AtomicBool,
    pub(super) was_abandoned: Notify,
    pub(super) problems: Arc<Problems>,
    pub(crate) seats: S,
}

/// The routes of the items in one slot, by their names. Only the routes that are in use exist.
#[derive(Default)]
pub(super) struct Shard {
    pub(super) routes: Mutex<Vec<(EncodedKey, ItemRoute)>>,
    /// Whether a message for this node could overtake one in a route. Written under the lock.
    is_used: AtomicBool,
}

/// What has become of the earlier messages of this node for one item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RouteState {
    /// The item has no route, so there is no message to overtake.
    Unused,
    /// The item has a route, in which no message waits.
    InUse,
    /// Messages wait on this node, or may still come back.
    HasMail,
}

impl<S: Seats> Courier<S> {
    pub(crate) fn new(protocol: u64, name: &'static str, seats: S) -> Arc<Self> {
        Arc::new_cyclic(|this: &Weak<Self>| Self {
            this: Weak::clone(this) as _,
            holder_of_mail: Weak::clone(this) as _,
            protocol,
            name,
            shards: (0..SLOTS).map(|_| Shard::default()).collect(),
            held_bytes: Arc::default(),
            baggage: Mutex::default(),
            channels: Mutex::default(),
            work: Mutex::default(),
            has_work: Notify::new(),
            closing: Mutex::default(),
            expects_mail: AtomicBool::new(false),
            is_closing: AtomicBool::new(false),
            is_sealed: AtomicBool::new(false),
            is_abandoned: AtomicBool::new(false),
            was_abandoned: Notify::new(),
            problems: Problems::new(name),
            seats,
        })
    }

    /// Returns the courier without the type of its seats, so that its code is compiled only once.
    pub(crate) fn erased(&self) -> &Courier {
        self
    }
}

impl Courier {
    pub(crate) fn to_arc(&self) -> Arc<Self> {
        self.this.upgrade().expect("a courier is always in an Arc")
    }

    /// Returns an address that queues messages for `id` in this courier.
    #[cold]
    pub(crate) fn unplaced(&self, node: &LocalNode, id: &KeyedId, is_host: bool) -> Unplaced {
        let this = self
            .holder_of_mail
            .upgrade()
            .expect("a courier is always in an Arc");
        Unplaced::new(node.clone(), id, this, is_host)
    }

    /// Returns whether a new message of this node for a child could overtake earlier ones.
    pub(crate) fn route_state(&self, id: &KeyedId) -> RouteState {
        if self.is_clear(id.slot) {
            return RouteState::Unused;
        }
        let routes = self.shards[usize::from(id.slot)].routes.lock();
        match routes.iter().find(|(name, _)| *name == id.key) {
            None => RouteState::Unused,
            Some((_, route)) if route.has_mail() => RouteState::HasMail,
            Some(_) => RouteState::InUse,
        }
    }

    /// Returns `true` if this node's messages for the slot can go straight into a mailbox here.
    #[inline]
    pub(crate) fn is_clear(&self, slot: u16) -> bool {
        !self.shards[usize::from(slot)]
            .is_used
            .load(Ordering::Acquire)
    }

    fn is_full_for(&self, to: &KeyedId) -> bool {
        let is_large = self.held_bytes.load(Ordering::Relaxed) >= HELD_BYTES_MAX;
        let is_full = |route: &mut ItemRoute| self.is_full(route.queues.get(&to.key));
        is_large && to.slot < SLOTS && self.with_route(to.slot, self.name_of(to), is_full)
    }

    /// Records that other nodes may send calls and casts here from now on.
    pub(crate) fn expect_mail(&self) {
        self.expects_mail.store(true, Ordering::SeqCst);
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.is_abandoned.load(Ordering::SeqCst)
    }

    pub(crate) async fn abandoned(&self) {
        let notified = self.was_abandoned.notified();
        if !self.is_abandoned() {
            notified.await;
        }
    }

    pub(crate) fn id(&self, slot: u16, key: EncodedKey) -> Arc<KeyedId> {
        let protocol = self.protocol;
        Arc::new(KeyedId {
            protocol,
            slot,
            key,
        })
    }

    pub(crate) fn count(&self, node: &LocalNode, problem: Problem) {
        self.problems.count(node, problem);
    }

    /// Drops a message. Fails its calls, and counts it for the log if it is a cast. This runs code
    /// of the user.
    pub(crate) fn fail(&self, node: &LocalNode, held: Held, error: &CallError) {
        if held.mail.is_cast() {
            self.count(node, Problem::dropped_cast(error));
        }
        held.mail.fail(node, error);
    }

    /// Returns the name of the item to which a message belongs.
    pub(super) fn name_of<'a>(&self, to: &'a KeyedId) -> &'a [u8] {
        match self.protocol {
            KeyedId::UNLISTED_PROTOCOL => &to.key.0,
            _ => &[],
        }
    }

    /// Returns the error of a call that has waited for its server until its deadline.
    pub(crate) const fn expiry_error(&self) -> CallError {
        match self.protocol {
            KeyedId::UNLISTED_PROTOCOL => CallError::Draining,
            _ => CallError::NoHost,
        }
    }

    /// Runs `work` under the lock of an item's route.
    #[inline]
    pub(super) fn with_route<T>(
        &self,
        slot: u16,
        name: &[u8],
        work: impl FnOnce(&mut ItemRoute) -> T,
    ) -> T {
        let shard = &self.shards[usize::from(slot)];
        let mut routes = shard.routes.lock();
        let index = match routes.iter().position(|(known, _)| *known.0 == *name) {
            Some(index) => index,
            None => {
                routes.reserve_exact(1);
                routes.push((name.into(), ItemRoute::default()));
                routes.len() - 1
            }
        };

        let (_, route) = &mut routes[index];
        let result = work(route);
        if route.is_unused() {
            routes.swap_remove(index);
        }

        let is_used = !routes.is_empty();
        if shard.is_used.load(Ordering::Relaxed) != is_used {
            shard.is_used.store(is_used, Ordering::Release);
        }
        result
    }

    /// Returns `true` if no further message may wait in `queue`. Short queues have a reserve, so that
    /// one key that never answers does not take the room of the others.
    fn is_full(&self, queue: Option<&Queue>) -> bool {
        let held = self.held_bytes.load(Ordering::Relaxed);
        held >= HELD_BYTES_MAX && (held >= 2 * HELD_BYTES_MAX || !queue.is_none_or(Queue::is_short))
    }

    /// Returns `true` if a wake-up may wait in `queue`. It must not take the room of other messages.
    fn has_room_for_wake_up(&self, queue: Option<&Queue>) -> bool {
        self.held_bytes.load(Ordering::Relaxed) < HELD_BYTES_MAX / 8
            && !queue.is_some_and(Queue::ends_with_wake_up)
    }

    /// Returns `true` if this node should not take the messages of other nodes that stop.
    pub(super) fn is_overloaded(&self) -> bool {
        self.held_bytes.load(Ordering::Relaxed) >= 16 * HELD_BYTES_MAX
    }

    /// Returns `true` if a new message could no longer leave this stopping node in order. Entities may
    /// still send until all of them have ended.
    fn is_too_late(&self) -> bool {
        self.is_closing.load(Ordering::SeqCst)
            && (current_pid().is_none() || self.is_sealed.load(Ordering::SeqCst))
    }

    /// Lets a message wait in `queue`, unless too many messages of this node are waiting.
    pub(crate) fn admit(&self, held: &mut Held, queue: Option<&Queue>) -> Result<(), CallError> {
        if self.is_abandoned() || (!held.mail.is_accepted() && self.is_too_late()) {
            return Err(CallError::NoNode);
        }
        if held.mail.is_wake_up() && !self.has_room_for_wake_up(queue) {
            return Err(CallError::Full);
        }
        if !held.mail.is_accepted() && self.is_full(queue) {
            return Err(CallError::Full);
        }
        if !held.mail.is_accepted() {
            held.baggage_size = held.mail.baggage_size();
        }
        held.mail.accept();
        if held.is_own {
            held.charge(&self.held_bytes);
        }
        Ok(())
    }
}

impl<S: Seats> HoldMail for Courier<S> {
    fn hold(
        &self,
        node: &LocalNode,
        to: &Arc<KeyedId>,
        mail: Mail,
    ) -> Result<(), (Mail, CallError)> {
        self.erased().hold(node, to, mail)
    }

    fn owner_of_sender(&self, node: &LocalNode, to: &KeyedId) -> Option<Pid> {
        self.erased().owner_of_sender(node, to)
    }
}

impl<S: Seats> EntityTable for Courier<S> {
    fn send(
        &self,
        node: &LocalNode,
        to: &Arc<KeyedId>,
        message: Encoded,
    ) -> Result<Option<Waiting>, CallError> {
        self.erased().send(node, to, message)
    }

    fn deliver(&self, node: &LocalNode, from: Creation, to: &Arc<KeyedId>, message: Encoded) {
        self.erased().receive(node, from, to, message);
    }

    fn take_back(&self, node: &LocalNode, call: Box<EntityCall>) {
        self.erased().take_back(node, *call);
    }

    fn session_lost(&self, node: &LocalNode, peer: Creation) {
        self.erased().session_lost(node, peer);
    }

    fn close(&self, node: &LocalNode) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.erased().close(node)
    }

    fn abandon(&self, node: &LocalNode) {
        self.erased().abandon(node);
    }

    fn is_full(&self, to: &KeyedId) -> bool {
        self.erased().is_full_for(to)
    }

    fn is_elsewhere(&self, node: &LocalNode, to: &KeyedId) -> bool {
        match self.seats.holder(to.slot, self.erased().name_of(to)) {
            Some(holder) => holder != node.creation(),
            None => !self.seats.may_be_host(),
        }
    }

    fn name(&self) -> &'static str {
        self.name
    }

    fn running(&self) -> usize {
        self.seats.running()
    }

    fn held_bytes(&self) -> usize {
        self.held_bytes.load(Ordering::Relaxed)
    }

    fn for_each(&self, visit: &mut dyn FnMut(u16, &EncodedKey, Pid)) {
        self.seats.for_each(visit);
    }
}
