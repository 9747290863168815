//! `Entities`: a table with its node and its courier. The functions that work on a table take
//! it as their first argument. `courier/mod.rs` has the order of the locks.

use std::time::Instant;

use noex_core::id::EncodedKey;
use noex_core::{CallError, Creation, ExitReason, LocalNode, Pid, Share};

use super::common::Common;
use super::keys::Keys;
use super::slot::Slot;
use crate::clock::earliest;
use crate::courier::{Control, Courier, Failed, Key, KeyMessage, Problem};
use crate::host::share_of;

/// Why there is no process for a message of this node.
pub(crate) enum Found {
    /// The entity runs on another node.
    Elsewhere,
    /// The message has to wait, and may stay on this node.
    NotYet,
    Error(CallError),
}

/// A table, with its node and its courier.
#[derive(Clone, Copy)]
pub(crate) struct Entities<'a> {
    pub(crate) node: &'a LocalNode,
    pub(crate) courier: &'a Courier,
    pub(crate) table: &'a Keys,
    pub(crate) common: &'a Common,
}

/// What is left to do after the lock of a slot is released, because it runs code of the user.
#[derive(Default)]
pub(crate) struct Later<'a> {
    pub(crate) failed: Failed,
    pub(crate) steps: Vec<Box<dyn FnOnce() + 'a>>,
    /// When the slot is visited again.
    pub(crate) next: Option<Instant>,
}

impl<'a> Later<'a> {
    pub(crate) fn then(&mut self, step: impl FnOnce() + 'a) {
        self.steps.push(Box::new(step));
    }

    /// Makes sure that the slot is visited again no later than `at`.
    pub(crate) fn retry_at(&mut self, at: Option<Instant>) {
        self.next = earliest(self.next, at);
    }
}

impl<'a> Entities<'a> {
    pub(crate) const fn new(node: &'a LocalNode, courier: &'a Courier, table: &'a Keys) -> Self {
        Self {
            node,
            courier,
            table,
            common: &table.common,
        }
    }

    /// Runs `work` under the lock of a slot, and then what it has left for later. Only the worker
    /// uses the time that `work` sets.
    ///
    /// What is left for later can run code of the user and lock a route. So `work` may only leave
    /// something if the caller holds no lock.
    pub(crate) fn locked<T>(
        self,
        slot: u16,
        work: impl FnOnce(&mut Slot, &mut Later<'a>) -> T,
    ) -> T {
        let mut slot = self.table.lock_slot_mut(slot);
        let mut later = Later::default();
        let result = work(&mut slot, &mut later);
        drop(slot);
        for (held, error) in later.failed {
            self.courier.fail(self.node, held, &error);
        }
        for step in later.steps {
            step();
        }
        result
    }

    /// Ends an entity before it handles another message, because `winner` has another copy.
    pub(crate) fn evict(self, slot: &mut Slot, key: &EncodedKey, winner: Pid) {
        if let Some(pid) = slot.processes.evict(key) {
            self.courier.count(self.node, Problem::Conflict);
            self.node
                .exit(self.node.pid(), pid, ExitReason::NameConflict(winner))
                .expect("signals within a node can't fail");
        }
    }

    /// Returns `true` if this node has a share, and does not stop. What fails here may then work on
    /// the other nodes.
    pub(crate) fn is_canary(self) -> bool {
        !self.common.must_go() && share_of(self.node) != Share::OFF
    }

    pub(crate) fn tell(self, peer: Creation, message: KeyMessage) {
        self.courier
            .send_control(self.node, peer, &Control::Keys(message));
    }

    pub(crate) fn visit_soon(self, slot: u16) {
        self.courier.visit_soon(self.node, Key::slot(slot));
    }

    pub(crate) fn visit_if_needed(self, slot: &Slot) {
        if slot.has_work() {
            self.visit_soon(slot.number);
        }
    }
}
