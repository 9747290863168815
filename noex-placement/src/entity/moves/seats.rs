//! What the courier and the registry ask of a table while they hold a lock of their own.
//!
//! The courier holds a route, and the registry holds its driver. So the code here locks at most one
//! slot, leaves nothing for `Later`, and runs no code of the user. It returns a message that has to
//! fail, and asks the worker to visit the slot for all other work, which `steps.rs` does.

use std::sync::atomic::Ordering;

use noex_core::id::KeyedId;
use noex_core::{CallError, Creation, LocalNode, Pid};
use noex_registry::{ItemHolder, ItemObserver};

use super::arriving;
use crate::clock::now;
use crate::courier::{Courier, Held, Key, Refused, SLOTS, Seats};
use crate::entity::table::phase::{Claim, Input, Output};
use crate::entity::table::{Entities, Keys, Slot, Table, starting};

impl Seats for Keys {
    fn holder(&self, slot: u16, _name: &[u8]) -> Option<Creation> {
        self.common.holder(slot)
    }

    fn may_be_host(&self) -> bool {
        self.common.is_host.load(Ordering::Relaxed)
    }

    fn is_open(&self, _node: &LocalNode, slot: u16, _name: &[u8]) -> bool {
        self.lock_slot(slot).is_open()
    }

    fn is_process_of(&self, node: &LocalNode, to: &KeyedId, pid: Pid) -> bool {
        node.is_process_of_entity(pid, (self.kind.type_name)(), &to.key)
    }

    fn accept(&self, courier: &Courier, node: &LocalNode, held: Held) -> Result<(), Box<Refused>> {
        let mut slot = self.lock_slot_mut(held.to.slot);
        if !slot.is_open() {
            return Err(Box::new(Refused::NotHere(held)));
        }
        accept_in(Entities::new(node, courier, self), &mut slot, held)
    }

    fn may_send(&self, node: &LocalNode, _to: &KeyedId, holder: Creation) -> Result<(), CallError> {
        self.common.check_store(node, holder)
    }

    fn refuses_calls(&self, _name: &[u8]) -> bool {
        false
    }

    fn has_lost_holder(&self, _: &LocalNode, _item: &Key) -> bool {
        false
    }

    fn await_holder(&self, _: &Courier, _: &LocalNode, _item: &Key) -> Result<(), CallError> {
        // The registry reports each new holder of a slot to `holder_changed`.
        Ok(())
    }
}

impl ItemObserver for Table {
    fn holder_changed(&self, node: &LocalNode, item: &str, holder: Option<(ItemHolder, Pid)>) {
        if let Ok(slot @ ..SLOTS) = item.parse::<u16>() {
            holder_changed(self.entities(node), slot, holder);
        }
    }
}

/// Delivers, forwards or queues a message, depending on where its key is.
pub(super) fn accept_in(
    entities: Entities<'_>,
    slot: &mut Slot,
    held: Held,
) -> Result<(), Box<Refused>> {
    let key = &held.to.key;
    if slot.away.contains_key(key) && slot.is_open() && slot.processes.pid(key).is_none() {
        arriving::accept_for_away(entities, slot, held)
    } else {
        starting::accept(entities, slot, held)
    }
}

/// Called by the registry, under its lock.
fn holder_changed(entities: Entities<'_>, number: u16, claim: Option<(ItemHolder, Pid)>) {
    let input = match claim {
        Some((holder, _)) => Input::Claimed(Claim::new(holder, entities.node.creation())),
        None => Input::Released,
    };
    let receiver = match claim {
        Some((holder, _)) if !holder.is_draining && !holder.is_arriving => Some(holder.node),
        Some(_) | None => None,
    };
    let mut slot = entities.table.lock_slot_mut(number);
    entities.common.set_holder(number, receiver);
    if slot.handle_input(input, now()) == Some(Output::Conflict)
        && let Some((_, winner)) = claim
    {
        for (key, _) in slot.running() {
            entities.evict(&mut slot, &key, winner);
        }
    }
    entities.visit_if_needed(&slot);

    // Routes are locked before slots.
    drop(slot);
    entities.courier.holder_changed(entities.node, number);
}
