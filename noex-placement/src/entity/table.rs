//! `Table`: the entities of one type on this node. It contains the code that depends on the type,
//! and leaves the rest to [`Entities`].

use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use noex_core::id::{EncodedKey, KeyedId};
use noex_core::process::{Contained, Process, current_pid};
use noex_core::{CallError, Creation, LocalNode, Pid, Target};
use noex_gen_server::Request;
use noex_gen_server::entity::{create, protocol_of};
use noex_gen_server::moving::State;
use noex_gen_server::versions::Catalog;
use noex_registry::{ItemHolder, ItemObserver, Registry};
use parking_lot::{Mutex, RwLock};

use super::Entity;
use super::entities::{AnyTable, Common, Entities, Found, StateKind};
use super::failures::Failures;
use super::life::{EntryGuard, NewEntity};
use super::processes::Running;
use super::slot::{Processes, Slot, Spawn};
use crate::courier::{Courier, Held, Key, KeyMessage, Left, Refused, SLOTS, Seats};

pub(super) type EntityProcess<E> = Arc<Process<Request<E>>>;

/// The processes of one slot.
pub(super) struct Typed<E: Entity> {
    pub(super) running: Running<EntityProcess<E>>,
}

/// The entities of one type on this node, within the courier that brings their messages.
pub(super) type Table<E> = Courier<Keys<E>>;

pub(super) struct Keys<E: Entity> {
    pub(super) common: Common,
    pub(super) slots: Vec<Mutex<Slot<Typed<E>>>>,
    /// The value that entities share. `None` if this node does not host the entity type.
    shared: RwLock<Option<Arc<Contained<E::Shared>>>>,
}

impl<E: Entity> Table<E> {
    /// Returns the table for `E` on `node`, and creates it if necessary. Fails if the node already
    /// has a table for another type with the same protocol name.
    pub(super) fn of(node: &LocalNode) -> Result<&Self, CallError> {
        Self::with_protocol(node, protocol_of::<E>())
    }

    #[inline]
    pub(super) fn with_protocol(node: &LocalNode, protocol: u64) -> Result<&Self, CallError> {
        let table: &dyn Any = node.entity_table(protocol, || Self::create(node));
        match table.downcast_ref() {
            Some(table) => Ok(table),
            None => Err(CallError::WrongServer),
        }
    }

    fn create(node: &LocalNode) -> Arc<Self> {
        Catalog::note::<E>(node);
        let mut slots = Vec::with_capacity(SLOTS.into());
        for number in 0..SLOTS {
            let running = Running::new();
            slots.push(Mutex::new(Slot::new(number, Typed { running })));
        }
        let keys = Keys {
            common: Common::new(E::protocol(), StateKind::of::<E>()),
            slots,
            shared: RwLock::new(None),
        };
        let table = Self::new(protocol_of::<E>(), E::protocol(), keys);
        if let Some(registry) = Registry::of(node) {
            let prefix = format!("{}/", table.seats.common.host_name);
            registry.observe_items(prefix, Arc::clone(&table) as _);
        }
        table
    }

    pub(super) fn entities<'a>(&'a self, node: &'a LocalNode) -> Entities<'a> {
        Entities::new(node, self, &self.seats)
    }

    pub(super) fn shared(&self) -> Option<Arc<Contained<E::Shared>>> {
        self.seats.shared.read().clone()
    }

    pub(super) fn set_shared(&self, shared: E::Shared) {
        // The old value is dropped after the lock is released.
        let _old = self
            .seats
            .shared
            .write()
            .replace(Arc::new(Contained::new(shared)));
    }

    /// Returns the local process of an entity, and starts the entity if it is not running.
    #[inline]
    pub(super) fn local_process(
        &self,
        node: &LocalNode,
        id: &KeyedId,
    ) -> Result<EntityProcess<E>, Found> {
        if !self.is_direct(node, id.slot) {
            return match self.own_process(id) {
                Some(process) => Ok(process),
                None => Err(self.entities(node).not_here(id.slot)),
            };
        }
        let mut slot = self.seats.slots[usize::from(id.slot)].lock();
        if let Some(process) = slot.receiver(&id.key) {
            return Ok(Arc::clone(process));
        }
        self.entities(node)
            .start_on_first_use(&mut *slot, &id.key)?;
        let process = slot.processes.running.find(&id.key).map(Arc::clone);
        Entities::unlock(slot);
        Ok(process.expect("it was just started"))
    }

    /// Like [`local_process`](Self::local_process), but starts nothing.
    pub(super) fn running_process(
        &self,
        node: &LocalNode,
        id: &KeyedId,
    ) -> Option<EntityProcess<E>> {
        if !self.is_direct(node, id.slot) {
            return self.own_process(id);
        }
        let slot = self.seats.slots[usize::from(id.slot)].lock();
        slot.receiver(&id.key).cloned()
    }

    /// Returns `true` if the slot is on this node, and no message for it waits in the courier.
    #[inline]
    fn is_direct(&self, node: &LocalNode, slot: u16) -> bool {
        self.seats.common.holder(slot) == Some(node.creation()) && self.erased().is_clear(slot)
    }

    /// Returns the process of an entity that addresses itself. It may be a resident.
    fn own_process(&self, id: &KeyedId) -> Option<EntityProcess<E>> {
        let pid = current_pid()?;
        let slot = self.seats.slots[usize::from(id.slot)].lock();
        let process = slot.processes.running.find(&id.key)?;
        if process.pid() == pid {
            Some(Arc::clone(process))
        } else {
            None
        }
    }
}

impl<E: Entity> Slot<Typed<E>> {
    /// Returns the process that takes a message of this node for `key`. In a slot that is not open,
    /// an entity only takes its own messages.
    #[inline]
    fn receiver(&self, key: &EncodedKey) -> Option<&EntityProcess<E>> {
        let process = self.processes.running.find(key)?;
        if self.is_open() || process.is_current() {
            Some(process)
        } else {
            None
        }
    }
}

impl<E: Entity> Processes for Typed<E> {
    fn pid(&self, key: &EncodedKey) -> Option<Pid> {
        self.running.find(key).map(|process| process.pid())
    }

    fn for_each(&self, visit: &mut dyn FnMut(&EncodedKey, Pid, bool)) {
        for (key, process, is_current) in self.running.entries() {
            visit(key, process.pid(), is_current);
        }
    }

    fn count(&self) -> usize {
        self.running.len()
    }

    fn idle(&self) -> Option<Pid> {
        for (_, process, _) in self.running.entries() {
            if process.mailbox().is_receiver_waiting() {
                return Some(process.pid());
            }
        }
        None
    }

    fn evict(&mut self, key: &EncodedKey) -> Option<Pid> {
        let process = self.running.retire(key)?;
        process.mailbox().seal();
        Some(process.pid())
    }

    fn add(
        &mut self,
        node: &LocalNode,
        slot: u16,
        key: &EncodedKey,
        state: &mut Option<State>,
        failures: Failures,
    ) -> Option<(Pid, Spawn)> {
        let table = Table::<E>::of(node).ok()?;
        let shared = table.shared()?;
        let host = table.seats.common.host()?;

        let process = create(node, host, key.clone());
        let pid = process.process().pid();
        let number = self
            .running
            .insert(key.clone(), Arc::clone(process.process()));

        let new = NewEntity::<E> {
            process,
            guard: EntryGuard::new(slot, number),
            key: key.clone(),
            state: state.take(),
            shared,
            host,
            init_timeout: failures.init_timeout(),
        };
        Some((pid, Box::new(|| new.start())))
    }
}

impl<E: Entity> AnyTable for Keys<E> {
    fn common(&self) -> &Common {
        &self.common
    }

    fn slot(&self, slot: u16) -> &Mutex<Slot> {
        &self.slots[usize::from(slot)]
    }

    fn decode(&self, state: &[u8]) -> Result<State, CallError> {
        State::decode::<E>(state)
    }

    fn drop_shared(&self) {
        // The value is dropped after the lock is released.
        let _old = self.shared.write().take();
    }
}

impl<E: Entity> Seats for Keys<E> {
    fn holder(&self, slot: u16, _name: &[u8]) -> Option<Creation> {
        self.common.holder(slot)
    }

    fn is_open(&self, _node: &LocalNode, slot: u16, _name: &[u8]) -> bool {
        self.slot(slot).lock().is_open()
    }

    fn accept(&self, courier: &Courier, node: &LocalNode, held: Held) -> Result<(), Box<Refused>> {
        Entities::new(node, courier, self).accept(held)
    }

    fn target(
        &self,
        node: &LocalNode,
        to: &Arc<KeyedId>,
        holder: Creation,
    ) -> Result<Target, CallError> {
        self.common.check_store(node, holder)?;
        let id = Arc::clone(to);
        Ok(Target::Keyed { node: holder, id })
    }

    fn accept_forwarded(&self, courier: &Courier, node: &LocalNode, held: Held) {
        Entities::new(node, courier, self).accept_forwarded(held);
    }

    fn accept_earlier(&self, courier: &Courier, node: &LocalNode, from: Creation, held: Held) {
        Entities::new(node, courier, self).accept_earlier(from, held);
    }

    fn handle(&self, courier: &Courier, node: &LocalNode, from: Creation, message: KeyMessage) {
        Entities::new(node, courier, self).handle(from, message);
    }

    fn visit(&self, courier: &Courier, node: &LocalNode, slot: u16) -> Option<Instant> {
        Entities::new(node, courier, self).visit(slot)
    }

    fn session_lost(&self, courier: &Courier, node: &LocalNode, peer: Creation) {
        Entities::new(node, courier, self).session_lost(peer);
    }

    fn residents(&self, slots: &[u16], asker: Creation) -> Option<Vec<Key>> {
        <dyn AnyTable>::residents(self, slots, asker)
    }

    fn left(&self) -> Left {
        <dyn AnyTable>::left(self)
    }

    fn kill(&self, node: &LocalNode) {
        <dyn AnyTable>::kill(self, node);
    }

    fn abandon(&self, node: &LocalNode) -> Vec<Held> {
        <dyn AnyTable>::abandon(self, node)
    }

    fn running(&self) -> usize {
        self.common.running()
    }

    fn for_each(&self, visit: &mut dyn FnMut(u16, &EncodedKey, Pid)) {
        for number in 0..SLOTS {
            let slot = self.slot(number).lock();
            slot.processes
                .for_each(&mut |key, pid, _| visit(number, key, pid));
        }
    }
}

impl<E: Entity> ItemObserver for Table<E> {
    fn holder_changed(&self, node: &LocalNode, item: &str, holder: Option<(ItemHolder, Pid)>) {
        if let Ok(slot @ ..SLOTS) = item.parse::<u16>() {
            self.entities(node).holder_changed(slot, holder);
        }
    }
}

impl<E: Entity> fmt::Debug for Table<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Table({})", E::protocol())
    }
}
