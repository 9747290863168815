//! How all keys of a table are listed, and how they end when their node stops.
//!
//! The caller holds no lock, and the code here locks one slot after the other. Dropping a message or
//! a state runs code of the user, so these are moved out of their slot first.

use std::sync::atomic::Ordering;

use noex_core::id::EncodedKey;
use noex_core::{EventKind, ExitReason, LocalNode, Pid, report};

use crate::clock::now;
use crate::courier::{Held, Left, Occupants, SLOTS, is_out_of_time};
use crate::entity::table::phase::Input;
use crate::entity::table::{Keys, WaitingKey};

impl Occupants for Keys {
    fn running(&self) -> usize {
        self.common.running()
    }

    fn for_each(&self, visit: &mut dyn FnMut(u16, &EncodedKey, Pid)) {
        for number in 0..SLOTS {
            let slot = self.lock_slot(number);
            slot.processes
                .for_each(&mut |key, pid, _| visit(number, key, pid));
        }
    }

    fn left(&self) -> Left {
        let mut left = Left::default();
        for number in 0..SLOTS {
            let slot = self.lock_slot(number);
            let has_keys = slot.has_keys() || !slot.away.is_empty();
            let is_moving = slot.waiting.values().any(WaitingKey::is_moving);
            left.for_holders |= is_moving || (has_keys && slot.phase().is_claimed());
            left.for_caretaker |= has_keys && !slot.phase().is_claimed();
        }
        left
    }

    fn kill(&self, node: &LocalNode) {
        self.common.is_overdue.store(true, Ordering::SeqCst);
        kill_entities(self, node);
    }

    fn abandon(&self, node: &LocalNode) -> Vec<Held> {
        let mut left = Vec::new();
        let mut states = Vec::new();
        *self.common.host.write() = None;
        for number in 0..SLOTS {
            let mut slot = self.lock_slot_mut(number);
            slot.handle_input(Input::Abandon, now());
            slot.processes
                .for_each(&mut |_, pid, _| node.end_process(pid, ExitReason::Killed));
            for mut waiting in std::mem::take(&mut slot.waiting).into_values() {
                left.append(&mut waiting.earlier);
                left.extend(waiting.queue.take());
                states.extend(waiting.state);
            }
            slot.restarts.clear();
            for away in slot.away.values_mut() {
                left.extend(away.queue.take());
            }
        }

        let entity = self.common.name;
        let count = states.len();
        if count > 0 {
            report!(
                warn,
                node,
                EventKind::StateLost,
                entity,
                count,
                "states dropped: no node that stays has taken them"
            );
            if is_out_of_time(node) {
                node.count_overdue_kills(count);
            }
        }

        if self.common.running() == 0 {
            self.drop_shared();
        }
        left
    }
}

/// Kills the entities, and ends the waits for their children. Their mailboxes are kept.
pub(super) fn kill_entities(table: &Keys, node: &LocalNode) {
    let mut count = 0_usize;
    let mut first_key = None;
    for number in 0..SLOTS {
        let mut slot = table.lock_slot_mut(number);
        slot.handle_input(Input::Close, now());
        slot.processes.for_each(&mut |key, pid, _| {
            node.count_overdue_kill(pid);
            node.end_process(pid, ExitReason::Killed);
            first_key.get_or_insert_with(|| key.clone());
            count += 1;
        });
        for waiting in slot.waiting.values() {
            waiting.named_children.give_up();
        }
    }
    let entity = table.common.name;
    if let Some(key) = first_key {
        report!(
            warn,
            node,
            EventKind::EntityFailed,
            entity,
            count,
            ?key,
            "entities did not stop in time: killing them; they lose their current messages and \
             the states that are not stored"
        );
    }
}
