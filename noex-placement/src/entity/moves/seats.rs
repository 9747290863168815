//! What the courier and the registry tell a table, and which step of a move handles it.

use std::sync::atomic::Ordering;
use std::time::Instant;

use noex_core::id::{EncodedKey, KeyedId};
use noex_core::process::current_pid;
use noex_core::{CallError, Creation, LocalNode, Pid};
use noex_registry::{ItemHolder, ItemObserver};

use super::{arriving, leaving, moving};
use crate::clock::now;
use crate::courier::{Courier, Held, Key, KeyMessage, Left, Refused, SLOTS, Seats};
use crate::entity::table::phase::{Claim, Input, Output};
use crate::entity::table::{Entities, Keys, Slot, Step, Table, WaitingKey, starting};

impl Seats for Keys {
    fn holder(&self, slot: u16, _name: &[u8]) -> Option<Creation> {
        self.common.holder(slot)
    }

    fn may_be_host(&self) -> bool {
        self.common.is_host.load(Ordering::Relaxed)
    }

    fn is_open(&self, _node: &LocalNode, slot: u16, _name: &[u8]) -> bool {
        self.slot(slot).lock().is_open()
    }

    fn is_process_of(&self, node: &LocalNode, to: &KeyedId, pid: Pid) -> bool {
        node.is_process_of_entity(pid, (self.kind.type_name)(), &to.key)
    }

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
        let children = match self.slot(to.slot).lock().waiting.get(&to.key) {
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

    fn accept(&self, courier: &Courier, node: &LocalNode, held: Held) -> Result<(), Box<Refused>> {
        let mut slot = self.slot(held.to.slot).lock();
        if !slot.is_open() {
            return Err(Box::new(Refused::NotHere(held)));
        }
        let accepted = accept_in(Entities::new(node, courier, self), &mut slot, held);
        Entities::unlock(slot);
        accepted
    }

    fn may_send(&self, node: &LocalNode, _to: &KeyedId, holder: Creation) -> Result<(), CallError> {
        self.common.check_store(node, holder)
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
        handle(Entities::new(node, courier, self), from, message);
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
            let has_work = self.slot(number).lock().session_lost(peer, is_up, now);
            if has_work {
                courier.visit_soon(node, Key::slot(number));
            }
        }
    }

    fn residents(&self, slots: &[u16], asker: Creation) -> Option<Vec<Key>> {
        moving::residents(self, slots, asker)
    }

    fn left(&self) -> Left {
        moving::left(self)
    }

    fn kill(&self, node: &LocalNode) {
        self.common.is_overdue.store(true, Ordering::SeqCst);
        moving::kill(self, node);
    }

    fn abandon(&self, node: &LocalNode) -> Vec<Held> {
        moving::abandon(self, node)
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
            holder_changed(self.entities(node), slot, holder);
        }
    }
}

/// Delivers, forwards or queues a message, depending on where its key is.
fn accept_in(entities: Entities<'_>, slot: &mut Slot, held: Held) -> Result<(), Box<Refused>> {
    let key = &held.to.key;
    if slot.away.contains_key(key) && slot.is_open() && slot.processes.pid(key).is_none() {
        arriving::accept_for_away(entities, slot, held)
    } else {
        starting::accept(entities, slot, held)
    }
}

fn handle(entities: Entities<'_>, from: Creation, message: KeyMessage) {
    match message {
        KeyMessage::Leave(leave) => arriving::handle_leave(entities, from, leave),
        KeyMessage::Left(key) => arriving::handle_left(entities, from, &key),
        KeyMessage::Here(slot @ ..SLOTS, keys) => arriving::handle_here(entities, from, slot, keys),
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
    let mut slot = entities.table.slot(number).lock();
    entities.common.set_holder(number, receiver);
    if slot.handle_input(input, now()) == Some(Output::Conflict)
        && let Some((_, winner)) = claim
    {
        for (key, _) in slot.running() {
            entities.evict(&mut slot, &key, winner);
        }
    }
    entities.visit_if_needed(&slot);
    drop(slot);
    entities.courier.holder_changed(entities.node, number);
}
