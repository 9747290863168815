//! `Table`: the entities of one type on this node. It finds the process for a message of this node.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use noex_core::id::KeyedId;
use noex_core::process::current_pid;
use noex_core::{CallError, LocalNode};
use noex_registry::Registry;

use super::entities::{Entities, Found};
use super::keys::Keys;
use super::kind::Kind;
use super::processes::EntityProcess;
use super::shared::Shared;
use super::starting;
use crate::courier::Courier;

/// The entities of one type on this node, within the courier that brings their messages.
pub(crate) type Table = Courier<Keys>;

impl Table {
    /// Returns the table for `kind` on `node`, and creates it if necessary. Fails if the node
    /// already has a table for another type with the same protocol name.
    pub(crate) fn of<'a>(kind: &'static Kind, node: &'a LocalNode) -> Result<&'a Self, CallError> {
        Self::with_protocol(kind, node, (kind.protocol_id)())
    }

    #[inline]
    pub(crate) fn with_protocol<'a>(
        kind: &'static Kind,
        node: &'a LocalNode,
        protocol: u64,
    ) -> Result<&'a Self, CallError> {
        let table = node.entity_table(protocol, || Self::create(kind, node));
        Self::downcast(table, kind).ok_or(CallError::WrongServer)
    }

    /// Returns the process that takes a message of this node, if there is one. This is the hot path
    /// of [`local_process`](Self::local_process): it creates and starts nothing.
    pub(crate) fn direct_process(kind: &'static Kind, id: &KeyedId) -> Option<EntityProcess> {
        LocalNode::with_current(|node| {
            let table = Self::downcast(node.existing_entity_table(id.protocol)?, kind)?;
            if !table.is_direct(node, id.slot) {
                return None;
            }
            table.seats.lock_slot(id.slot).receiver(&id.key).cloned()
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
    pub(crate) fn shared_on(kind: &'static Kind, node: &LocalNode) -> Option<Shared> {
        Self::of(kind, node).ok()?.seats.shared()
    }

    fn create(kind: &'static Kind, node: &LocalNode) -> Arc<Self> {
        (kind.add_to_catalog)(node);
        let table = Self::new(
            (kind.protocol_id)(),
            (kind.protocol)(),
            Keys::new(kind, node),
        );
        if let Some(memory) = &table.seats.common.memory {
            memory.add_type(kind);
            crate::memory::watch_by_default(node);
        }
        if let Some(registry) = Registry::of(node) {
            let prefix = format!("{}/", table.seats.common.host_name);
            registry.observe_items(prefix, Arc::clone(&table) as _);
        }
        table
    }

    pub(crate) fn entities<'a>(&'a self, node: &'a LocalNode) -> Entities<'a> {
        Entities::new(node, self, &self.seats)
    }

    /// Returns the local process of an entity, and starts the entity if it is not running.
    pub(crate) fn local_process(
        &self,
        node: &LocalNode,
        id: &KeyedId,
    ) -> Result<EntityProcess, Found> {
        if !self.is_direct(node, id.slot) {
            return match self.own_process(id) {
                Some(process) => Ok(process),
                None => Err(starting::not_here(self.entities(node), id.slot)),
            };
        }
        let mut slot = self.seats.lock_slot_mut(id.slot);
        if let Some(process) = slot.receiver(&id.key) {
            return Ok(Arc::clone(process));
        }
        starting::start_on_first_use(self.entities(node), &mut slot, &id.key)?;
        let process = slot.processes.find(&id.key).map(Arc::clone);
        drop(slot);
        Ok(process.expect("it was just started"))
    }

    /// Like [`local_process`](Self::local_process), but starts nothing.
    pub(crate) fn running_process(&self, node: &LocalNode, id: &KeyedId) -> Option<EntityProcess> {
        if !self.is_direct(node, id.slot) {
            return self.own_process(id);
        }
        let slot = self.seats.lock_slot(id.slot);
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
        let slot = self.seats.lock_slot(id.slot);
        let process = slot.processes.find(&id.key)?;
        if process.pid() == pid {
            Some(Arc::clone(process))
        } else {
            None
        }
    }
}

impl fmt::Debug for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Table({})", self.seats.common.name)
    }
}
