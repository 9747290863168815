//! `Keys`: what this node knows of the keys of one entity type, slot by slot.

use std::ops::Deref;

use noex_core::LocalNode;
use parking_lot::{Mutex, RwLock};

use super::common::Common;
use super::kind::Kind;
use super::locked_slot::LockedSlot;
use super::shared::Shared;
use super::slot::Slot;
use crate::courier::SLOTS;

pub(crate) struct Keys {
    pub(crate) kind: &'static Kind,
    pub(crate) common: Common,
    slots: Vec<Mutex<Slot>>,
    /// `None` if this node does not host the entity type.
    shared: RwLock<Option<Shared>>,
}

impl Keys {
    pub(crate) fn new(kind: &'static Kind, node: &LocalNode) -> Self {
        Self {
            kind,
            common: Common::new((kind.protocol)(), kind.state_kind, node),
            slots: (0..SLOTS).map(Slot::new).map(Mutex::new).collect(),
            shared: RwLock::new(None),
        }
    }

    /// Locks a slot for reading. The rules of [`LockedSlot`] apply to this guard too.
    #[inline]
    pub(crate) fn lock_slot(&self, slot: u16) -> impl Deref<Target = Slot> {
        self.slots[usize::from(slot)].lock()
    }

    /// Like [`lock_slot`](Self::lock_slot), but does not wait, so the caller may have another slot.
    pub(crate) fn try_lock_slot(&self, slot: u16) -> Option<impl Deref<Target = Slot>> {
        self.slots[usize::from(slot)].try_lock()
    }

    /// Locks a slot in order to change it.
    #[inline]
    pub(crate) fn lock_slot_mut(&self, slot: u16) -> LockedSlot<'_> {
        LockedSlot::new(self.slots[usize::from(slot)].lock())
    }

    pub(crate) fn shared(&self) -> Option<Shared> {
        self.shared.read().clone()
    }

    pub(crate) fn set_shared(&self, shared: Shared) {
        // The old value is dropped after the lock is released.
        let _old = self.shared.write().replace(shared);
    }

    pub(crate) fn drop_shared(&self) {
        // The value is dropped after the lock is released.
        let _old = self.shared.write().take();
    }
}
