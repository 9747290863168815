//! How a table takes a message, and starts the entity for it.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use noex_core::id::EncodedKey;
use noex_core::mailbox::Info;
use noex_core::{CallError, ExitReason, Pid};
use noex_durable::Store;
use noex_gen_server::moving::State;

use super::entities::{Entities, Found, Later};
use super::slot::{Slot, Step, WaitingKey};
use crate::clock::now;
use crate::courier::{Held, Problem, Queue, Refused, SLOTS};

/// The maximum number of entities in one slot. In practice, it is only reached if keys are
/// deliberately chosen to hash to the same slot.
const SLOT_SIZE_MAX: usize = 1 << 20;

/// The maximum total size of the casts that wait until an entity ends, at the limit of entities.
const LIMITED_BYTES_MAX: usize = 8 << 20;

/// How soon a key looks for room again: after an idle entity was asked to stop, and otherwise.
const FREED_DELAY: Duration = Duration::from_millis(2);
const ROOM_DELAY: Duration = Duration::from_millis(50);

/// The pause after a search through all slots that has found no idle entity.
const SEARCH_DELAY: Duration = Duration::from_millis(10);

impl<'a> Entities<'a> {
    /// Returns what happens to a message of this node if it can't go straight to a process.
    pub(super) fn not_here(self, slot: u16) -> Found {
        match self.common.holder(slot) {
            _ if self.common.is_refused(self.node) => Found::Error(CallError::NoHost),
            Some(holder) if holder != self.node.creation() => Found::Elsewhere,
            Some(_) | None => Found::NotYet,
        }
    }

    /// Starts an entity that has no process, for a message of this node.
    #[inline(never)]
    pub(super) fn start_on_first_use(self, slot: &mut Slot, key: &EncodedKey) -> Result<(), Found> {
        if !slot.is_open() {
            return Err(self.not_here(slot.number));
        }
        match (slot.away.get(key), slot.waiting.get(key)) {
            (Some(away), _) if away.stays => return Err(Found::Elsewhere),
            (None, None) => {}
            (_, Some(waiting)) if waiting.step == Step::NoRoom && self.refuses_new(slot) => {
                return Err(Found::Error(CallError::TooManyEntities));
            }
            _ => return Err(Found::NotYet),
        }
        match self.start_new(slot, key) {
            Ok(_) => Ok(()),
            Err(CallError::TooManyEntities) if self.common.is_durable => Err(Found::NotYet),
            Err(error) => Err(Found::Error(error)),
        }
    }

    pub(super) fn accept(self, held: Held) -> Result<(), Box<Refused>> {
        let mut slot = self.table.slot(held.to.slot).lock();
        if !slot.is_open() {
            return Err(Box::new(Refused::NotHere(held)));
        }
        let accepted = self.accept_in(&mut slot, held);
        Self::unlock(slot);
        accepted
    }

    pub(super) fn accept_forwarded(self, held: Held) {
        self.locked(held.to.slot, |slot, later| {
            let key = &held.to.key;
            if !slot.is_open() && slot.processes.pid(key).is_none() {
                // If the key has ended here, the holder learns that from its `Leave`.
                let waiting = || WaitingKey::new(Step::Ready(now()), None, Queue::default());
                slot.waiting.entry(key.clone()).or_insert_with(waiting);
            }
            if let Err(refused) = self.accept_in(slot, held) {
                later.failed.push(refused.into_failure());
            }
        });
    }

    /// Starts the waiting keys of an open slot that are ready, and fails the calls that have expired.
    pub(super) fn tend_waiting(self, slot: &mut Slot, later: &mut Later<'a>, now: Instant) {
        let mut ready = Vec::new();
        for (key, waiting) in &mut slot.waiting {
            let error = match waiting.step {
                Step::NoRoom => CallError::TooManyEntities,
                _ => CallError::NoHost,
            };
            let sweep_at = waiting
                .queue
                .sweep(self.node, now, &error, &mut later.failed);
            later.retry_at(sweep_at);
            self.repeat_accepted(slot.number, key, waiting);
            match waiting.step {
                Step::Ready(at) if at > now && !waiting.is_empty() => later.retry_at(Some(at)),
                Step::Ready(_) | Step::NoRoom if slot.is_open() => ready.push(key.clone()),
                _ => {}
            }
        }
        let mut can_free = self.common.is_durable;
        for key in ready {
            let waiting = &slot.waiting[&key];
            if waiting.is_empty() {
                slot.waiting.remove(&key);
                slot.failures.remove(&key);
            } else if waiting.step == Step::NoRoom && self.is_full(slot) {
                can_free = can_free && self.free_room(slot);
                later.retry_at(Some(now + if can_free { FREED_DELAY } else { ROOM_DELAY }));
            } else if !self.start_waiting(slot, &key, later) {
                later.retry_at(Some(now + ROOM_DELAY));
            }
        }
    }

    /// Starts a waiting key with its state and its messages. Returns `false` if this node is no host.
    pub(super) fn start_waiting(
        self,
        slot: &mut Slot,
        key: &EncodedKey,
        later: &mut Later<'a>,
    ) -> bool {
        let mut waiting = slot.waiting.remove(key).expect("the key is waiting");
        let Some(pid) = self.start(slot, key, &mut waiting.state) else {
            slot.waiting.insert(key.clone(), waiting);
            return false;
        };
        while let Some(held) = waiting.queue.pop() {
            if let Err(refused) = self.deliver(pid, held) {
                later.failed.push(refused.into_failure());
            }
        }
        true
    }

    /// Starts an entity even at the limit, because refusing it would lose its state or messages that
    /// were accepted. Returns `None` if this node is no host.
    pub(super) fn start(
        self,
        slot: &mut Slot,
        key: &EncodedKey,
        state: &mut Option<State>,
    ) -> Option<Pid> {
        let failures = slot.failures.get(key).copied().unwrap_or_default();
        let (pid, spawn) = slot
            .processes
            .add(self.node, (slot.number, key), state, failures)?;
        self.common.running.fetch_add(1, Ordering::SeqCst);
        slot.new.push(spawn);
        Some(pid)
    }

    /// Asks an idle durable entity to stop, in `locked` or in a slot that no other thread has locked.
    /// Returns `false` if there is none.
    pub(super) fn free_room(self, locked: &Slot) -> bool {
        if *self.common.next_search.lock() > Some(now()) {
            return false;
        }
        let idle = (0..SLOTS).find_map(|_| {
            let number = self.common.next_to_free.fetch_add(1, Ordering::Relaxed) % SLOTS;
            if number == locked.number {
                return locked.processes.idle();
            }
            let slot = self.table.slot(number).try_lock()?;
            slot.processes.idle().filter(|_| slot.is_open())
        });
        *self.common.next_search.lock() = idle.is_none().then(|| now() + SEARCH_DELAY);
        idle.is_some_and(|pid| self.node.post(pid, Info::Stop(ExitReason::Normal)))
    }

    fn accept_in(self, slot: &mut Slot, mut held: Held) -> Result<(), Box<Refused>> {
        let refused = |held, error| Err(Box::new(Refused::Failed(held, error)));
        let key = &held.to.key;
        if let Some(pid) = slot.processes.pid(key) {
            // Only here: for a new process, the record could still be that of its predecessor.
            let wakes = |store: Store| store.wake(self.common.name, key);
            if held.mail.is_wake_up() && Store::of(self.node).is_ok_and(wakes) {
                return Ok(());
            }
            return self.deliver(pid, held);
        }
        if slot.away.contains_key(key) && slot.is_open() {
            return self.accept_for_away(slot, held);
        }
        let step = match slot.waiting.get(key).map(|it| it.step) {
            Some(step) => step,
            None => match self.start_new(slot, key) {
                Ok(pid) => return self.deliver(pid, held),
                Err(CallError::TooManyEntities) => Step::NoRoom,
                Err(error) => return refused(held, error),
            },
        };
        let waits_for_an_end = step == Step::NoRoom && self.refuses_new(slot);
        let is_over = || self.common.limited_bytes.load(Ordering::Relaxed) >= LIMITED_BYTES_MAX;
        if waits_for_an_end && (held.mail.is_call() || !held.mail.is_accepted() || is_over()) {
            return refused(held, CallError::TooManyEntities);
        }
        let queue = slot.waiting.get(&held.to.key).map(|it| &it.queue);
        if let Err(error) = self.courier.admit(&mut held, queue) {
            return refused(held, error);
        }
        if waits_for_an_end {
            // The wait can be long, and must not use up the credit of the sender's session.
            // Baggage does not count, because accepted casts are dropped above this limit.
            held.baggage_size = 0;
            held.charge(&self.common.limited_bytes);
        }
        let new = || WaitingKey::new(step, None, Queue::default());
        let waiting = slot.waiting.entry(held.to.key.clone()).or_insert_with(new);
        if held.mail.is_call() && slot.is_open() && matches!(step, Step::Ready(_)) {
            // A caller does not wait for the back-off after a failed start.
            waiting.step = Step::Ready(now());
        }
        waiting.queue.push(held);
        self.visit_soon(slot.number);
        Ok(())
    }

    fn deliver(self, pid: Pid, held: Held) -> Result<(), Box<Refused>> {
        held.deliver(self.node, pid).map_err(|refused| {
            let (held, error) = refused.into_failure();
            Box::new(Refused::Failed(held, error))
        })
    }

    /// If the node is at its limit, asks an idle entity to stop, and returns `true`.
    pub(super) fn make_room(self, slot: u16) -> bool {
        let slot = self.table.slot(slot).lock();
        let is_full = slot.is_open() && self.is_full(&slot);
        let _tried_again_otherwise = is_full && self.free_room(&slot);
        is_full
    }

    fn start_new(self, slot: &mut Slot, key: &EncodedKey) -> Result<Pid, CallError> {
        if self.common.is_refused(self.node) {
            return Err(CallError::NoHost);
        }
        if self.is_full(slot) {
            if !self.common.is_durable {
                self.courier.count(self.node, Problem::LimitReached);
            }
            return Err(CallError::TooManyEntities);
        }
        self.start(slot, key, &mut None).ok_or(CallError::NoHost)
    }

    /// Returns `true` if a new entity must wait until another one ends by itself.
    fn refuses_new(self, slot: &Slot) -> bool {
        !self.common.is_durable && self.is_full(slot)
    }

    fn is_full(self, slot: &Slot) -> bool {
        self.common.running() >= self.common.limit.load(Ordering::Relaxed)
            || slot.processes.count() >= SLOT_SIZE_MAX
    }
}
