//! `LockedSlot`: the guard through which a slot is changed.

use std::mem;
use std::ops::{Deref, DerefMut};

use parking_lot::MutexGuard;

use super::new_entity::NewEntity;
use super::slot::Slot;

/// The lock of a slot. Dropping it releases the lock, and then spawns the tasks of the entities that
/// were added.
///
/// While a thread has this guard, it must not:
///
/// - wait for another slot;
/// - touch a route of the courier, because routes are locked before slots;
/// - change the registry or create a table, because the registry is locked before slots;
/// - run code of the user, which could send a message. Encoding, failing or dropping a message or
///   a state runs such code.
///
/// `Entities::locked` defers such work until the lock is released.
#[must_use]
pub(crate) struct LockedSlot<'a> {
    // Fields are dropped in this order, so the lock is released before the tasks are spawned.
    slot: MutexGuard<'a, Slot>,
    added: AddedEntities,
}

impl<'a> LockedSlot<'a> {
    #[inline]
    pub(super) const fn new(slot: MutexGuard<'a, Slot>) -> Self {
        Self {
            slot,
            added: AddedEntities(Vec::new()),
        }
    }
}

impl Deref for LockedSlot<'_> {
    type Target = Slot;

    #[inline]
    fn deref(&self) -> &Slot {
        &self.slot
    }
}

impl DerefMut for LockedSlot<'_> {
    #[inline]
    fn deref_mut(&mut self) -> &mut Slot {
        &mut self.slot
    }
}

impl Drop for LockedSlot<'_> {
    #[inline]
    fn drop(&mut self) {
        mem::swap(&mut self.added.0, &mut self.slot.new);
    }
}

/// Spawns the tasks of these entities when it is dropped.
struct AddedEntities(Vec<NewEntity>);

impl Drop for AddedEntities {
    #[inline]
    fn drop(&mut self) {
        for entity in mem::take(&mut self.0) {
            entity.unstarted.start(entity.start);
        }
    }
}
