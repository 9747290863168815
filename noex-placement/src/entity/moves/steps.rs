//! Which step of a move handles what the courier tells a table.
//!
//! The courier holds no lock here. So a step can use `Entities::locked`, which fails messages and
//! runs other code of the user after it has released the slot.

use std::sync::atomic::Ordering;
use std::time::Instant;

use bytes::Bytes;
use noex_core::id::KeyedId;
use noex_core::process::current_pid;
use noex_core::{CallError, Creation, LocalNode};

use super::seats::accept_in;
use super::{arriving, leaving, moving};
use crate::clock::now;
use crate::courier::{Courier, Held, Key, KeyMessage, Moves, SLOTS};
use crate::entity::table::{Entities, Keys, Step, WaitingKey, starting};

impl Moves for Keys {
    fn before_call(
        &self,
        courier: &Courier,
        node: &LocalNode,
        to: &KeyedId,
    ) -> Result<(), CallError> {
        if self.common.awaiting_children.load(Ordering::SeqCst) == 0 {
            return Ok(());
        }
        let Some(caller) = current_pid() else {
            return Ok(());
        };
        let children = match self.lock_slot(to.slot).waiting.get(&to.key) {
            Some(waiting) if waiting.awaits_children => waiting.named_children.clone(),
            Some(_) | None => return Ok(()),
        };

        // An owner that exits has unlinked its owned children, so these descendants are the others.
        if let Some(owner) = courier.owner_of_sender(node, to)
            && !node.descendants(owner).contains(&caller)
        {
            return Err(CallError::Deadlock);
        }
        children.give_up_on(node, caller);
        Ok(())
    }

    fn accept_forwarded(&self, courier: &Courier, node: &LocalNode, held: Held) {
        let entities = Entities::new(node, courier, self);
        entities.locked(held.to.slot, |slot, later| {
            let key = &held.to.key;
            if !slot.is_open() && slot.processes.pid(key).is_none() {
                // If the key has ended here, the holder learns that from its `Leave`.
                slot.waiting
                    .entry(key.clone())
                    .or_insert_with(|| WaitingKey::empty(Step::Ready(now())));
                arriving::note_wake_up(entities, slot, &held);
            }
            if let Err(refused) = accept_in(entities, slot, held) {
                later.failed.push(refused.into_failure());
            }
        });
    }

    fn accept_earlier(&self, courier: &Courier, node: &LocalNode, from: Creation, held: Held) {
        arriving::accept_earlier(Entities::new(node, courier, self), from, held);
    }

    fn handle(&self, courier: &Courier, node: &LocalNode, from: Creation, message: KeyMessage) {
        let entities = Entities::new(node, courier, self);
        match message {
            KeyMessage::Leave(leave) => arriving::handle_leave(entities, from, leave),
            KeyMessage::Left(key) => arriving::handle_left(entities, from, &key),
            KeyMessage::Here(slot @ ..SLOTS, keys) => {
                arriving::handle_here(entities, from, slot, keys);
            }
            KeyMessage::Checked(slot @ ..SLOTS, keys) => {
                leaving::handle_checked(entities, from, slot, keys);
            }
            KeyMessage::Here(..) | KeyMessage::Checked(..) => {}
            KeyMessage::Accepted(key) => leaving::handle_accepted(entities, from, key),
            KeyMessage::Refused(key) => leaving::handle_refused(entities, from, &key),
            KeyMessage::Later(key) => leaving::handle_later(entities, from, &key),
            KeyMessage::Unknown(key) => leaving::handle_unknown(entities, from, &key),
            KeyMessage::Keep(key, state) => leaving::handle_keep(entities, &key, state),
        }
    }

    fn visit(&self, courier: &Courier, node: &LocalNode, slot: u16) -> Option<Instant> {
        let entities = Entities::new(node, courier, self);
        entities.locked(slot, |slot, later| {
            if !slot.has_work() {
                return None;
            }
            let now = now();
            arriving::tend_away(entities, slot, later, now);
            arriving::repeat_accepted(entities, slot);
            starting::tend_waiting(entities, slot, later, now);
            if slot.is_open() {
                starting::tend_restarts(entities, slot, later, now);
            } else {
                leaving::tend_residents(entities, slot, later, now);
            }
            later.next
        })
    }

    fn session_lost(&self, courier: &Courier, node: &LocalNode, peer: Creation) {
        let is_up = node.node_of(peer).is_some();
        let now = now();
        for number in 0..SLOTS {
            let has_work = self.lock_slot_mut(number).session_lost(peer, is_up, now);
            if has_work {
                courier.visit_soon(node, Key::slot(number));
            }
        }
    }

    fn residents(&self, slots: &[u16], asker: Creation) -> Option<Vec<Key>> {
        moving::residents(self, slots, asker)
    }

    fn take(&self, _child: &Key) -> Option<Bytes> {
        // A caretaker keeps the state of an entity as a resident, which leaves like any other.
        None
    }
}
