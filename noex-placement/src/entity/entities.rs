//! `Entities`: a table with its node and its courier. The next files of this folder add its
//! methods for each kind of work. `courier/mod.rs` has the order of the locks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use noex_core::id::EncodedKey;
use noex_core::{CallError, Creation, ExitReason, LocalNode, Pid};
use noex_durable::Store;
use noex_registry::ItemHolder;
use parking_lot::{Mutex, MutexGuard, RwLock};

use super::phase::{Claim, Input, Output};
use super::slot::Slot;
use super::table::Keys;
use crate::clock::now;
use crate::courier::{Control, Courier, Failed, Key, KeyMessage, Problem, SLOTS};

/// The data of a table that all of its slots share.
pub(super) struct Common {
    pub(super) name: &'static str,
    pub(super) host_name: String,
    kind: StateKind,
    /// The node that takes the messages for each slot, or 0.
    holders: Box<[AtomicU64]>,
    pub(super) host: RwLock<Option<Pid>>,
    /// Whether this node hosts the entity type, or has done so.
    pub(super) is_host: AtomicBool,
    /// Whether residents can't stay, because this node stops or is no host.
    pub(super) must_go: AtomicBool,
    /// When the node began to stop.
    pub(super) stopping: Mutex<Option<Instant>>,
    pub(super) limit: AtomicUsize,
    pub(super) running: AtomicUsize,
    /// The size of the casts that wait because of the limit.
    pub(super) limited_bytes: Arc<AtomicUsize>,
    /// The next slot in which an idle entity is looked for.
    pub(super) next_to_free: AtomicU16,
    pub(super) next_search: Mutex<Option<Instant>>,
    /// How often this node has stored messages while no node hosted the type, and not logged it yet.
    pub(super) unhosted: AtomicU64,
    /// The holders that seemed to have no store, and were asked again.
    asked_again: Mutex<BTreeSet<Creation>>,
}

/// What happens to the state of an entity when its slot moves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StateKind {
    /// It can't move, so the entity stays on its node for as long as possible.
    Local,
    /// It is sent to the next node.
    Movable,
    /// The next node loads it from the store.
    Durable,
}

impl Common {
    pub(super) fn new(name: &'static str, kind: StateKind) -> Self {
        let host_name = super::names::host_name(name);
        Self {
            name,
            kind,
            holders: (0..SLOTS).map(|_| AtomicU64::new(0)).collect(),
            host: RwLock::new(None),
            is_host: AtomicBool::new(false),
            must_go: AtomicBool::new(true),
            stopping: Mutex::new(None),
            limit: AtomicUsize::new(usize::MAX),
            running: AtomicUsize::new(0),
            limited_bytes: Arc::default(),
            next_to_free: AtomicU16::new(0),
            next_search: Mutex::new(None),
            unhosted: AtomicU64::new(0),
            asked_again: Mutex::default(),
            host_name,
        }
    }

    #[inline]
    pub(super) fn holder(&self, slot: u16) -> Option<Creation> {
        let bits = self.holders[usize::from(slot)].load(Ordering::Acquire);
        if bits == 0 {
            None
        } else {
            Some(Creation::from_bits(bits))
        }
    }

    fn set_holder(&self, slot: u16, holder: Option<Creation>) {
        let bits = match holder {
            Some(node) => node.bits(),
            None => 0,
        };
        self.holders[usize::from(slot)].store(bits, Ordering::Release);
    }

    /// Returns `true` if the entities keep their states when they move, which durable ones do too.
    pub(super) fn is_movable(&self) -> bool {
        self.kind != StateKind::Local
    }

    pub(super) fn is_durable(&self) -> bool {
        self.kind == StateKind::Durable
    }

    pub(super) fn host(&self) -> Option<Pid> {
        *self.host.read()
    }

    pub(super) fn running(&self) -> usize {
        self.running.load(Ordering::SeqCst)
    }

    pub(super) fn must_go(&self) -> bool {
        self.must_go.load(Ordering::SeqCst)
    }

    /// Returns `true` if the node does not use these entities, because of a node with another store.
    pub(super) fn is_refused(&self, node: &LocalNode) -> bool {
        self.store(node)
            .is_some_and(|store| store.conflicts().refuses_entities(self.name))
    }

    /// Fails if this node has a store for these entities, and `holder` is not known to have the
    /// same one or none. After [`CallError::NoConnection`], the message is held until that is
    /// known, or until the slot has another holder.
    pub(super) fn check_store(&self, node: &LocalNode, holder: Creation) -> Result<(), CallError> {
        let Some(store) = self.store(node) else {
            return Ok(());
        };
        if store.conflicts().refuses_entities(self.name) {
            return Err(CallError::NoHost);
        }
        let is_for_entities = self.host().is_some() || store.conflicts().had_states_of(self.name);
        if is_for_entities
            && !store.conflicts().is_used_by(node, holder)
            && !self.has_no_store(node, &store, holder)
        {
            return Err(CallError::NoConnection { sent: false });
        }
        Ok(())
    }

    /// Returns `true` if `holder` has no store, because the type is not durable in its program.
    fn has_no_store(&self, node: &LocalNode, store: &Store, holder: Creation) -> bool {
        // Locked first, so that no thread takes the old answer for that to the second question.
        let mut asked_again = self.asked_again.lock();
        if !store.conflicts().is_silent(holder) {
            return false;
        }
        if asked_again.contains(&holder) {
            return true;
        }
        // The node may have opened a store between its last answer and the start of its host.
        store.conflicts().forget_silence(holder);
        asked_again.retain(|other| node.node_of(*other).is_some());
        asked_again.insert(holder);
        false
    }

    /// Returns the store of the node, if it has one and the entities are durable.
    fn store(&self, node: &LocalNode) -> Option<Arc<Store>> {
        if self.is_durable() {
            node.extension::<Store>()
        } else {
            None
        }
    }
}

/// Why there is no process for a message of this node.
pub(super) enum Found {
    /// The entity runs on another node.
    Elsewhere,
    /// The message has to wait, and may stay on this node.
    NotYet,
    Error(CallError),
}

/// A table, with its node and its courier.
#[derive(Clone, Copy)]
pub(super) struct Entities<'a> {
    pub(super) node: &'a LocalNode,
    pub(super) courier: &'a Courier,
    pub(super) table: &'a Keys,
    pub(super) common: &'a Common,
}

/// What is left to do after the lock of a slot is released, because it runs code of the user.
#[derive(Default)]
pub(super) struct Later<'a> {
    pub(super) failed: Failed,
    pub(super) steps: Vec<Box<dyn FnOnce() + 'a>>,
    /// When the slot is visited again.
    pub(super) next: Option<Instant>,
}

impl<'a> Later<'a> {
    pub(super) fn then(&mut self, step: impl FnOnce() + 'a) {
        self.steps.push(Box::new(step));
    }

    /// Makes sure that the slot is visited again no later than `at`.
    pub(super) fn retry_at(&mut self, at: Option<Instant>) {
        if let Some(at) = at
            && self.next.is_none_or(|next| at < next)
        {
            self.next = Some(at);
        }
    }
}

impl<'a> Entities<'a> {
    pub(super) const fn new(node: &'a LocalNode, courier: &'a Courier, table: &'a Keys) -> Self {
        Self {
            node,
            courier,
            table,
            common: &table.common,
        }
    }

    /// Runs `work` under the lock of a slot, and then what it has left for later. Only the worker
    /// uses the time that `work` sets.
    pub(super) fn locked<T>(
        self,
        slot: u16,
        work: impl FnOnce(&mut Slot, &mut Later<'a>) -> T,
    ) -> T {
        let mut slot = self.table.slot(slot).lock();
        let mut later = Later::default();
        let result = work(&mut slot, &mut later);
        Self::unlock(slot);
        for (held, error) in later.failed {
            self.courier.fail(self.node, held, &error);
        }
        for step in later.steps {
            step();
        }
        result
    }

    /// Releases the lock of a slot, and spawns the tasks of the entities that were added.
    pub(super) fn unlock(mut slot: MutexGuard<'_, Slot>) {
        let new = std::mem::take(&mut slot.new);
        drop(slot);
        for entity in new {
            entity.spawn();
        }
    }

    /// Does the work that is due in a slot. Returns when to visit it again.
    pub(super) fn visit(self, slot: u16) -> Option<Instant> {
        self.locked(slot, |slot, later| {
            if !slot.has_work() {
                return None;
            }
            let now = now();
            self.tend_away(slot, later, now);
            self.tend_waiting(slot, later, now);
            if !slot.is_open() {
                self.tend_residents(slot, later, now);
            }
            later.next
        })
    }

    pub(super) fn handle(self, from: Creation, message: KeyMessage) {
        match message {
            KeyMessage::Leave(leave) => self.handle_leave(from, leave),
            KeyMessage::Left(key) => self.handle_left(from, &key),
            KeyMessage::Here(slot @ ..SLOTS, keys) => self.handle_here(from, slot, keys),
            KeyMessage::Checked(slot @ ..SLOTS, keys) => self.handle_checked(from, slot, keys),
            KeyMessage::Here(..) | KeyMessage::Checked(..) => {}
            KeyMessage::Accepted(key) => self.handle_accepted(from, key),
            KeyMessage::Refused(key) => self.handle_refused(from, &key),
            KeyMessage::Later(key) => self.handle_later(from, &key),
            KeyMessage::Unknown(key) => self.handle_unknown(from, &key),
            KeyMessage::Keep(key, state) => self.handle_keep(&key, state),
        }
    }

    /// Called by the registry, under its lock.
    pub(super) fn holder_changed(self, number: u16, claim: Option<(ItemHolder, Pid)>) {
        let input = match claim {
            Some((holder, _)) => Input::Claimed(Claim::new(holder, self.node.creation())),
            None => Input::Released,
        };
        let receiver = match claim {
            Some((holder, _)) if !holder.is_draining && !holder.is_arriving => Some(holder.node),
            Some(_) | None => None,
        };
        let mut slot = self.table.slot(number).lock();
        self.common.set_holder(number, receiver);
        if slot.handle_input(input, now()) == Some(Output::Conflict)
            && let Some((_, winner)) = claim
        {
            for (key, _) in slot.running() {
                self.evict(&mut slot, &key, winner);
            }
        }
        self.visit_if_needed(&slot);
        drop(slot);
        self.courier.holder_changed(self.node, number);
    }

    pub(super) fn session_lost(self, peer: Creation) {
        let is_up = self.node.node_of(peer).is_some();
        let now = now();
        for number in 0..SLOTS {
            let has_work = self
                .table
                .slot(number)
                .lock()
                .session_lost(peer, is_up, now);
            if has_work {
                self.visit_soon(number);
            }
        }
    }

    /// Ends an entity before it handles another message, because `winner` has another copy.
    pub(super) fn evict(self, slot: &mut Slot, key: &EncodedKey, winner: Pid) {
        if let Some(pid) = slot.processes.evict(key) {
            self.courier.count(self.node, Problem::Conflict);
            self.node
                .exit(self.node.pid(), pid, ExitReason::NameConflict(winner))
                .expect("signals within a node can't fail");
        }
    }

    pub(super) fn tell(self, peer: Creation, message: KeyMessage) {
        self.courier
            .send_control(self.node, peer, &Control::Keys(message));
    }

    pub(super) fn visit_soon(self, slot: u16) {
        self.courier.visit_soon(self.node, Key::slot(slot));
    }

    pub(super) fn visit_if_needed(self, slot: &Slot) {
        if slot.has_work() {
            self.visit_soon(slot.number);
        }
    }
}
