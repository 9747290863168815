//! `Table`: the entities of one type on this node. It finds the process for a message of this node,
//! and leaves the rest to [`Entities`].

use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use noex_core::id::{EncodedKey, KeyedId};
use noex_core::process::{Contained, current_pid};
use noex_core::{CallError, Creation, LocalNode, Pid, Target};
use noex_registry::{ItemHolder, ItemObserver, Registry};
use parking_lot::{Mutex, RwLock};

use super::entities::{Common, Entities, Found};
use super::kind::Kind;
use super::processes::EntityProcess;
use super::slot::Slot;
use crate::courier::{Courier, Held, Key, KeyMessage, Left, Refused, SLOTS, Seats};

/// The entities of one type on this node, within the courier that brings their messages.
pub(super) type Table = Courier<Keys>;

pub(super) struct Keys {
    pub(super) kind: &'static Kind,
    pub(super) common: Common,
    slots: Vec<Mutex<Slot>>,
    /// `None` if this node does not host the entity type.
    shared: RwLock<Option<Shared>>,
}

/// The value that the entities of one type share on a node, independent of its type.
#[derive(Clone)]
pub(super) struct Shared(Arc<dyn Any + Send + Sync>);

impl Shared {
    pub(super) fn new<T: Send + Sync + 'static>(value: T) -> Self {
        Self(Arc::new(Contained::new(value)))
    }

    /// Returns a clone of the value, which must be a `T`.
    pub(super) fn value<T: Clone + 'static>(&self) -> T {
        let value: &Contained<T> = self.0.downcast_ref().expect("a table has one entity type");
        T::clone(value)
    }
}

impl Table {
    /// Returns the table for `kind` on `node`, and creates it if necessary. Fails if the node
    /// already has a table for another type with the same protocol name.
    pub(super) fn of<'a>(kind: &'static Kind, node: &'a LocalNode) -> Result<&'a Self, CallError> {
        Self::with_protocol(kind, node, (kind.protocol_id)())
    }

    #[inline]
    pub(super) fn with_protocol<'a>(
        kind: &'static Kind,
        node: &'a LocalNode,
        protocol: u64,
    ) -> Result<&'a Self, CallError> {
        let table = node.entity_table(protocol, || Self::create(kind, node));
        Self::downcast(table, kind).ok_or(CallError::WrongServer)
    }

    /// Returns the process that takes a message of this node, if there is one. This is the hot path
    /// of [`local_process`](Self::local_process): it creates and starts nothing.
    pub(super) fn direct_process(kind: &'static Kind, id: &KeyedId) -> Option<EntityProcess> {
        LocalNode::with_current(|node| {
            let table = Self::downcast(node.existing_entity_table(id.protocol)?, kind)?;
            if !table.is_direct(node, id.slot) {
                return None;
            }
            table.seats.slot(id.slot).lock().receiver(&id.key).cloned()
        })
    }

    #[inline]
    fn downcast<'a>(table: &'a dyn Any, kind: &Kind) -> Option<&'a Self> {
        let table = table.downcast_ref::<Self>()?;
        if table.seats.kind.type_id == kind.type_id {
            Some(table)
        } else {
            None
        }
    }

    /// Returns the shared value of `kind`, if `node` hosts it.
    pub(super) fn shared_on(kind: &'static Kind, node: &LocalNode) -> Option<Shared> {
        Self::of(kind, node).ok()?.seats.shared()
    }

    fn create(kind: &'static Kind, node: &LocalNode) -> Arc<Self> {
        (kind.add_to_catalog)(node);
        let name = (kind.protocol)();
        let keys = Keys {
            kind,
            common: Common::new(name, kind.state_kind),
            slots: (0..SLOTS).map(Slot::new).map(Mutex::new).collect(),
            shared: RwLock::new(None),
        };
        let table = Self::new((kind.protocol_id)(), name, keys);
        if let Some(registry) = Registry::of(node) {
            let prefix = format!("{}/", table.seats.common.host_name);
            registry.observe_items(prefix, Arc::clone(&table) as _);
        }
        table
    }

    pub(super) fn entities<'a>(&'a self, node: &'a LocalNode) -> Entities<'a> {
        Entities::new(node, self, &self.seats)
    }

    /// Returns the local process of an entity, and starts the entity if it is not running.
    pub(super) fn local_process(
        &self,
        node: &LocalNode,
        id: &KeyedId,
    ) -> Result<EntityProcess, Found> {
        if !self.is_direct(node, id.slot) {
            return match self.own_process(id) {
                Some(process) => Ok(process),
                None => Err(self.entities(node).not_here(id.slot)),
            };
        }
        let mut slot = self.seats.slot(id.slot).lock();
        if let Some(process) = slot.receiver(&id.key) {
            return Ok(Arc::clone(process));
        }
        self.entities(node).start_on_first_use(&mut slot, &id.key)?;
        let process = slot.processes.find(&id.key).map(Arc::clone);
        Entities::unlock(slot);
        Ok(process.expect("it was just started"))
    }

    /// Like [`local_process`](Self::local_process), but starts nothing.
    pub(super) fn running_process(&self, node: &LocalNode, id: &KeyedId) -> Option<EntityProcess> {
        if !self.is_direct(node, id.slot) {
            return self.own_process(id);
        }
        let slot = self.seats.slot(id.slot).lock();
        slot.receiver(&id.key).cloned()
    }

    /// Returns `true` if the slot is on this node, and no message for it waits in the courier.
    #[inline]
    fn is_direct(&self, node: &LocalNode, slot: u16) -> bool {
        self.seats.common.holder(slot) == Some(node.creation()) && self.erased().is_clear(slot)
    }

    /// Returns the process of an entity that addresses itself. It may be a resident.
    fn own_process(&self, id: &KeyedId) -> Option<EntityProcess> {
        let pid = current_pid()?;
        let slot = self.seats.slot(id.slot).lock();
        let process = slot.processes.find(&id.key)?;
        if process.pid() == pid {
            Some(Arc::clone(process))
        } else {
            None
        }
    }
}

impl Slot {
    /// Returns the process that takes a message of this node for `key`. In a slot that is not open,
    /// an entity only takes its own messages.
    #[inline]
    fn receiver(&self, key: &EncodedKey) -> Option<&EntityProcess> {
        let process = self.processes.find(key)?;
        if self.is_open() || process.is_current() {
            Some(process)
        } else {
            None
        }
    }
}

impl Keys {
    #[inline]
    pub(super) fn slot(&self, slot: u16) -> &Mutex<Slot> {
        &self.slots[usize::from(slot)]
    }

    pub(super) fn shared(&self) -> Option<Shared> {
        self.shared.read().clone()
    }

    pub(super) fn set_shared(&self, shared: Shared) {
        // The old value is dropped after the lock is released.
        let _old = self.shared.write().replace(shared);
    }

    pub(super) fn drop_shared(&self) {
        // The value is dropped after the lock is released.
        let _old = self.shared.write().take();
    }
}

impl Seats for Keys {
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
        Self::residents(self, slots, asker)
    }

    fn left(&self) -> Left {
        Self::left(self)
    }

    fn kill(&self, node: &LocalNode) {
        Self::kill(self, node);
    }

    fn abandon(&self, node: &LocalNode) -> Vec<Held> {
        Self::abandon(self, node)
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

impl ItemObserver for Table {
    fn holder_changed(&self, node: &LocalNode, item: &str, holder: Option<(ItemHolder, Pid)>) {
        if let Ok(slot @ ..SLOTS) = item.parse::<u16>() {
            self.entities(node).holder_changed(slot, holder);
        }
    }
}

impl fmt::Debug for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Table({})", self.seats.common.name)
    }
}
