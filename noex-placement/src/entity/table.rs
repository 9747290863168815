//! `Table`: routes the messages for one entity type, and tracks its processes on this node.
//!
//! Each slot has a lock. Messages for other nodes are sent under this lock, and the registry takes
//! the same lock before it confirms a handover of the slot. So each message is either sent before
//! the confirmation, or held until the handover is over. Code that runs under the lock must not
//! call user code or lock the registry.

use std::any::Any;
use std::collections::VecDeque;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use noex_core::flow::Waiting;
use noex_core::id::{EncodedKey, EntityId};
use noex_core::node::{EntityCall, EntityTable};
use noex_core::process::{Contained, Process};
use noex_core::{CallError, Creation, Encoded, ExitReason, LocalNode, Pid};
use noex_gen_server::Request;
use noex_gen_server::durable::is_durable;
use noex_gen_server::entity::{Unhandled, create, protocol_of};
use noex_gen_server::moving::{LastState, seal_and_stop};
use noex_gen_server::store::Store;
use noex_gen_server::unencoded::{Unencoded, Unplaced};
use noex_registry::{ItemHolder, ItemObserver, Registry};
use parking_lot::{Mutex, RwLock};

use super::Entity;
use super::held::Held;
use super::key::SLOTS;
use super::life::{EntryGuard, NewEntity, Origin};
use super::names::host_name;
use super::problems::{Problem, Problems};
use super::slot::{Route, Slot};
use crate::host::OldHosts;

/// The maximum number of entities in one slot. In practice, it is only reached if keys are
/// deliberately chosen to hash to the same slot.
const SLOT_SIZE_MAX: usize = 1 << 20;

type EntityProcess<E> = Arc<Process<Request<E>>>;

/// One node's view of an entity type: the node of each slot, the local processes, and the messages
/// that are waiting for a route.
pub(crate) struct Table<E: Entity> {
    this: Weak<Self>,
    shards: Box<[Mutex<Shard<E>>]>,
    /// The settings for starting entities. `None` if this node does not host the entity type.
    pub(super) hosting: RwLock<Option<Arc<Hosting<E>>>>,
    /// Whether this node hosts the entity type, or has done so.
    is_host: AtomicBool,
    running: AtomicUsize,
    pub(super) held_bytes: AtomicUsize,
    /// Whether the `check_held` task, which retries and expires held messages, is running.
    pub(super) is_checking: AtomicBool,
    pub(super) problems: Arc<Problems>,
    pub(super) old_hosts: Arc<OldHosts>,
}

/// The data of one slot, protected by the slot's lock.
pub(crate) struct Shard<E: Entity> {
    pub(crate) number: u16,
    slot: Slot<EntityProcess<E>>,
    pub(crate) held: VecDeque<Held<Unencoded<E>>>,
    /// Whether a task is encoding requests of `held`.
    pub(crate) is_encoding: bool,
    /// The entities that were added under the lock. Their tasks are spawned after it is released.
    new: Vec<NewEntity<E>>,
}

/// What a node needs to start entities.
pub(crate) struct Hosting<E: Entity> {
    pub(crate) host: Pid,
    pub(crate) shared: Contained<E::Shared>,
    pub(crate) limit: usize,
}

/// An entity that was asked to stop.
pub(crate) struct Leaving {
    pub(crate) key: EncodedKey,
    pub(crate) pid: Pid,
    pub(crate) state: LastState,
}

impl<E: Entity> Table<E> {
    /// Returns the table for `E` on `node`, and creates it if necessary. Fails if the node already
    /// has a table for another type with the same protocol name.
    pub(crate) fn of(node: &LocalNode) -> Result<&Self, CallError> {
        Self::with_protocol(node, protocol_of::<E>())
    }

    #[inline]
    pub(crate) fn with_protocol(node: &LocalNode, protocol: u64) -> Result<&Self, CallError> {
        let table: &dyn Any = node.entity_table(protocol, || Self::create(node));
        match table.downcast_ref() {
            Some(table) => Ok(table),
            None => Err(CallError::WrongServer),
        }
    }

    fn create(node: &LocalNode) -> Arc<Self> {
        let shard = |number| Shard {
            number,
            slot: Slot::new(),
            held: VecDeque::new(),
            is_encoding: false,
            new: Vec::new(),
        };
        let table = Arc::new_cyclic(|this| Self {
            this: Weak::clone(this),
            shards: (0..SLOTS).map(shard).map(Mutex::new).collect(),
            hosting: RwLock::new(None),
            is_host: AtomicBool::new(false),
            running: AtomicUsize::new(0),
            held_bytes: AtomicUsize::new(0),
            is_checking: AtomicBool::new(false),
            problems: Problems::new(E::protocol()),
            old_hosts: OldHosts::new(&host_name::<E>()),
        });
        if let Some(registry) = Registry::of(node) {
            registry.observe_items(host_name::<E>() + "/", Arc::clone(&table) as _);
        }
        table
    }

    pub(crate) fn to_arc(&self) -> Arc<Self> {
        self.this.upgrade().expect("a table is always in an Arc")
    }

    pub(crate) fn hosting(&self) -> Option<Arc<Hosting<E>>> {
        self.hosting.read().clone()
    }

    pub(crate) fn set_hosting(&self, hosting: Option<Hosting<E>>) {
        self.is_host.fetch_or(hosting.is_some(), Ordering::Relaxed);
        // The old value is dropped after the lock is released.
        let _old = std::mem::replace(&mut *self.hosting.write(), hosting.map(Arc::new));
    }

    /// Runs `work` under the lock of a slot. After releasing the lock, starts the entities that
    /// `work` has added.
    #[inline]
    pub(crate) fn locked<T>(&self, slot: u16, work: impl FnOnce(&mut Shard<E>) -> T) -> T {
        let mut shard = self.shards[usize::from(slot)].lock();
        let result = work(&mut shard);
        if !shard.new.is_empty() {
            let new = std::mem::take(&mut shard.new);
            drop(shard);
            new.into_iter().for_each(NewEntity::start);
        }
        result
    }

    // ---- processes ----

    /// Returns the local process of an entity, and starts the entity if it is not running. Returns
    /// the route as an error if messages for the entity are not currently routed to this node.
    #[inline]
    pub(crate) fn local_process(
        &self,
        node: &LocalNode,
        id: &EntityId,
    ) -> Result<Result<EntityProcess<E>, CallError>, Route> {
        self.locked(id.slot, |shard| match shard.route(node, node.creation()) {
            Route::Here => Ok(self.find_or_add(node, shard, &id.key)),
            _ if is_refused::<E>(node) => Ok(Err(CallError::NoHost)),
            other => Err(other),
        })
    }

    /// Returns the address of an entity whose messages are held.
    #[cold]
    pub(crate) fn unplaced(&self, node: &LocalNode, id: &EntityId) -> Unplaced<E> {
        let is_host = self.is_host.load(Ordering::Relaxed);
        Unplaced::new(node.clone(), id, self.to_arc(), is_host)
    }

    #[inline]
    pub(crate) fn find_or_add(
        &self,
        node: &LocalNode,
        shard: &mut Shard<E>,
        key: &EncodedKey,
    ) -> Result<EntityProcess<E>, CallError> {
        match shard.slot.find(key) {
            Some(process) => Ok(Arc::clone(process)),
            None => self
                .add(node, shard, key, Origin::FirstUse)
                .map(|(_, it)| it),
        }
    }

    /// Creates the process of an entity. Returns its number in the slot, and the process.
    #[inline(never)]
    fn add(
        &self,
        node: &LocalNode,
        shard: &mut Shard<E>,
        key: &EncodedKey,
        origin: Origin<E>,
    ) -> Result<(u32, EntityProcess<E>), CallError> {
        let hosting = self.hosting().filter(|_| !is_refused::<E>(node));
        let hosting = hosting.ok_or(CallError::NoHost)?;
        let running = self.running.fetch_add(1, Ordering::Relaxed);
        // Entities that move or restart are exempt from the limit, because refusing them would lose
        // their state or messages that were already accepted.
        let is_full = running >= hosting.limit || shard.slot.len() >= SLOT_SIZE_MAX;
        if is_full && matches!(origin, Origin::FirstUse) {
            self.running.fetch_sub(1, Ordering::Relaxed);
            self.problems.count(node, Problem::LimitReached);
            return Err(CallError::TooManyEntities);
        }
        let unstarted = create(node, hosting.host);
        let process = Arc::clone(unstarted.process());
        let number = shard.slot.insert(key.clone(), Arc::clone(&process));
        shard.new.push(NewEntity {
            process: unstarted,
            guard: EntryGuard::new(shard.number, number),
            key: key.clone(),
            origin,
            hosting,
        });
        Ok((number, process))
    }

    /// Stops routing messages to a process that has stopped gracefully. If messages are left in its
    /// mailbox, starts a new process for the entity and passes them on.
    pub(crate) fn retire(&self, slot: u16, number: u32, unhandled: &mut Unhandled<'_, E>) {
        self.locked(slot, |shard| {
            let was_current = shard.slot.retire(number);
            if !unhandled.take() || !(was_current || unhandled.has_stop_request()) {
                return;
            }
            let (node, key) = (unhandled.process().node(), shard.slot.key(number).clone());
            // `add` only fails here if the host has ended, in which case all entities end anyway.
            if let Ok((number, next)) = self.add(node, shard, &key, Origin::Restart) {
                unhandled.pass_to(&next);
                if !was_current {
                    shard.slot.retire(number);
                }
            }
        });
    }

    /// Forgets a process that has ended.
    pub(crate) fn remove(&self, slot: u16, number: u32) {
        self.locked(slot, |shard| shard.slot.remove(number));
        self.running.fetch_sub(1, Ordering::Relaxed);
    }

    pub(crate) fn key(&self, slot: u16, number: u32) -> EncodedKey {
        self.locked(slot, |shard| shard.slot.key(number).clone())
    }

    // ---- slots ----

    /// Opens a slot that the host has claimed, and starts the entities that have moved here with
    /// it.
    pub(crate) fn open(
        &self,
        node: &LocalNode,
        slot: u16,
        mut moved: Vec<(EncodedKey, Origin<E>)>,
    ) {
        self.locked(slot, |shard| {
            if !shard.slot.open(node.creation()) {
                return;
            }
            for (key, origin) in moved.drain(..) {
                let added = self.add(node, shard, &key, origin);
                added.expect("only a running host opens slots");
            }
            self.flush(node, shard);
        });
    }

    /// Closes a slot. Its entities handle the messages in their mailboxes, and then stop.
    pub(crate) fn close(&self, slot: u16, reason: &ExitReason) -> Vec<Leaving> {
        let stop = |(key, process): (_, EntityProcess<E>)| Leaving {
            key,
            pid: process.pid(),
            state: seal_and_stop(&process, reason.clone()),
        };
        self.locked(slot, |shard| {
            shard.slot.close().into_iter().map(stop).collect()
        })
    }

    /// Closes a slot, and kills its entities.
    pub(crate) fn kill(&self, slot: u16) {
        self.locked(slot, |shard| shard.exit_all(&ExitReason::Killed));
    }

    pub(crate) fn has_entities(&self, slot: u16) -> bool {
        self.locked(slot, |shard| shard.slot.len() > 0)
    }
}

impl<E: Entity> Shard<E> {
    /// Returns where a message from the node `from` goes.
    #[inline]
    pub(crate) fn route(&self, node: &LocalNode, from: Creation) -> Route {
        if from != node.creation() {
            return self.slot.incoming_route(node.creation());
        }
        match self.slot.outgoing_route(from) {
            // The message would overtake the requests that are being encoded.
            Route::Here if self.is_encoding => Route::Hold,
            route => route,
        }
    }

    /// Closes the slot, and ends its entities before they handle another message.
    fn exit_all(&mut self, reason: &ExitReason) {
        self.slot.close();
        for process in self.slot.processes() {
            let node = process.node();
            process.mailbox().seal();
            let sent = node.exit(node.pid(), process.pid(), reason.clone());
            sent.expect("signals within a node can't fail");
        }
    }
}

impl<E: Entity> EntityTable for Table<E> {
    fn send(
        &self,
        node: &LocalNode,
        to: &Arc<EntityId>,
        message: Encoded,
    ) -> Result<Option<Waiting>, CallError> {
        self.accept(node, node.creation(), to, message)
    }

    fn deliver(&self, node: &LocalNode, from: Creation, to: &Arc<EntityId>, message: Encoded) {
        let calls = message.calls();
        if let Err(error) = self.accept(node, from, to, message) {
            self.fail(node, calls, &error);
        }
    }

    fn take_back(&self, node: &LocalNode, call: Box<EntityCall>) {
        let held = Held::new(node.creation(), call.to, call.message, call.since);
        // The call was already accepted, so it is exempt from the limit for held messages.
        self.locked(held.to.slot, |shard| {
            self.count_held(node, &held);
            shard.held.push_front(held);
        });
    }

    fn name(&self) -> &'static str {
        E::protocol()
    }

    fn running(&self) -> usize {
        self.running.load(Ordering::Relaxed)
    }

    fn held_bytes(&self) -> usize {
        self.held_bytes.load(Ordering::SeqCst)
    }

    fn for_each(&self, visit: &mut dyn FnMut(u16, &EncodedKey, Pid)) {
        for shard in &self.shards {
            let shard = shard.lock();
            for (key, process) in shard.slot.entries() {
                visit(shard.number, key, process.pid());
            }
        }
    }
}

impl<E: Entity> ItemObserver for Table<E> {
    fn holder_changed(&self, node: &LocalNode, item: &str, holder: Option<(ItemHolder, Pid)>) {
        let Ok(slot @ ..SLOTS) = item.parse::<u16>() else {
            return;
        };
        self.locked(slot, |shard| {
            let is_up = |other| node.node_of(other).is_some();
            if let Some(reason) = shard.slot.holder_changed(holder, node.creation(), is_up) {
                if matches!(reason, ExitReason::NameConflict(_)) {
                    (0..shard.slot.len())
                        .for_each(|_| self.problems.count(node, Problem::Conflict));
                }
                shard.exit_all(&reason);
            }
            self.flush(node, shard);
        });
    }
}

impl<E: Entity> fmt::Debug for Table<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Table({})", E::protocol())
    }
}

/// Returns `true` if the node does not use these entities, because of a node with another store.
fn is_refused<E: Entity>(node: &LocalNode) -> bool {
    let store = || node.extension::<Store>();
    is_durable::<E>() && store().is_some_and(|it| it.refuses_entities(E::protocol()))
}

#[cfg(test)]
mod tests {
    use noex_gen_server::{Context, Flow, GenServer};

    use super::*;
    use crate::entity::key;

    struct Idle;

    impl GenServer for Idle {
        type Args = ();
        type Call = ();
        type Cast = ();

        async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
            Ok(Self)
        }

        async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
            Flow::Continue
        }
    }

    impl Entity for Idle {
        type Key = u8;
        type Shared = ();

        fn init_args(_key: u8, (): ()) {}
    }

    #[tokio::test]
    async fn a_slot_that_opens_delivers_messages_of_other_nodes_while_its_own_still_wait() {
        let node = LocalNode::start("a@localhost:1".parse().unwrap());
        let (table, host) = (Table::<Idle>::of(&node).unwrap(), node.pid());
        table.set_hosting(Some(Hosting {
            host,
            shared: Contained::new(()),
            limit: 1,
        }));
        let id = Arc::new(key::id_of::<u8, _>(0, &1).unwrap());
        let mut holder = ItemHolder::new(node.creation(), false);
        holder.is_arriving = true;
        table.holder_changed(&node, &id.slot.to_string(), Some((holder, host)));
        let cast = || Encoded::new(None, 0, None, Vec::new(), bytes::Bytes::new());
        table.send(&node, &id, cast()).unwrap();
        let own = table.held_bytes();
        table.deliver(&node, Creation::from_bits(7), &id, cast());
        table.open(&node, id.slot, Vec::new());
        assert_eq!((table.running(), table.held_bytes()), (1, own));
    }
}
