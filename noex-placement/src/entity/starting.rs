//! How a table takes a message, and starts the entity for it.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use noex_core::id::EncodedKey;
use noex_core::mailbox::Info;
use noex_core::{CallError, ExitReason, Pid};
use noex_durable::{MakeRoom, Store};
use noex_gen_server::moving::State;

use super::entities::{Entities, Found, Later};
use super::life::{EntityStart, Entry, NewEntity};
use super::slot::{Slot, Step, WaitingKey};
use crate::clock::now;
use crate::courier::{Held, Problem, Refused, SLOTS};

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
        let holder = self.common.holder(slot);
        if self.common.is_refused(self.node) {
            return Found::Error(CallError::NoHost);
        }
        match holder {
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
        let away = slot.away.get(key);
        if away.is_some_and(|away| away.stays) {
            return Err(Found::Elsewhere);
        }
        if let Some(waiting) = slot.waiting.get(key) {
            if waiting.step == Step::NoRoom && self.refuses_new(slot) {
                return Err(Found::Error(CallError::TooManyEntities));
            }
            return Err(Found::NotYet);
        }
        if away.is_some() {
            // The key is about to arrive.
            return Err(Found::NotYet);
        }
        match self.start_new(slot, key) {
            Ok(_) => Ok(()),
            Err(CallError::TooManyEntities) if self.common.is_durable() => Err(Found::NotYet),
            Err(error) => Err(Found::Error(error)),
        }
    }

    /// Takes a message for a slot of this node.
    pub(super) fn accept(self, held: Held) -> Result<(), Box<Refused>> {
        let mut slot = self.table.slot(held.to.slot).lock();
        if !slot.is_open() {
            return Err(Box::new(Refused::NotHere(held)));
        }
        let accepted = self.accept_in(&mut slot, held);
        Self::unlock(slot);
        accepted
    }

    /// Takes a message that the holder of the slot has forwarded to a resident.
    pub(super) fn accept_forwarded(self, held: Held) {
        self.locked(held.to.slot, |slot, later| {
            let key = &held.to.key;
            if !slot.is_open() && slot.processes.pid(key).is_none() {
                // If the key has ended here, the holder learns that from its `Leave`.
                slot.waiting
                    .entry(key.clone())
                    .or_insert_with(|| WaitingKey::empty(Step::Ready(now())));
            }
            if let Err(refused) = self.accept_in(slot, held) {
                later.failed.push(refused.into_failure());
            }
        });
    }

    /// Starts the waiting keys of an open slot that are ready, and fails the calls that have expired.
    pub(super) fn tend_waiting(self, slot: &mut Slot, later: &mut Later<'a>, now: Instant) {
        let is_open = slot.is_open();
        let mut ready = Vec::new();
        for (key, waiting) in &mut slot.waiting {
            let error = match waiting.step {
                Step::NoRoom => CallError::TooManyEntities,
                Step::Ready(_) | Step::Asked(_) | Step::Arriving { .. } => CallError::NoHost,
            };
            let sweep_at = waiting
                .queue
                .sweep(self.node, now, &error, &mut later.failed);
            later.retry_at(sweep_at);

            self.repeat_accepted(slot.number, key, waiting);
            match waiting.step {
                Step::Ready(at) if at > now && !waiting.is_empty() => later.retry_at(Some(at)),
                Step::Ready(_) | Step::NoRoom if is_open => ready.push(key.clone()),
                Step::Ready(_) | Step::NoRoom | Step::Asked(_) | Step::Arriving { .. } => {}
            }
        }

        // Only durable entities are stopped to make room.
        let mut can_free = self.common.is_durable();
        for key in ready {
            let waiting = &slot.waiting[&key];
            if waiting.is_empty() {
                slot.waiting.remove(&key);
                slot.failures.remove(&key);
            } else if waiting.step == Step::NoRoom && self.is_full(slot) {
                if can_free {
                    can_free = self.free_room(slot);
                }
                let delay = if can_free { FREED_DELAY } else { ROOM_DELAY };
                later.retry_at(Some(now + delay));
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
        let shared = self.table.shared()?;
        let host = self.common.host()?;
        let failures = slot.failures.get(key).copied().unwrap_or_default();

        let kind = self.table.kind;
        let unstarted = (kind.create)(self.node, host, key);
        let process = unstarted.process();
        let pid = process.pid();
        let number = slot.processes.insert(process);
        self.common.running.fetch_add(1, Ordering::SeqCst);

        let start = EntityStart {
            kind,
            entry: Entry {
                slot: slot.number,
                number,
            },
            key: key.clone(),
            state: state.take(),
            shared,
            host,
            init_timeout: failures.init_timeout(),
        };
        slot.new.push(NewEntity { unstarted, start });
        Some(pid)
    }

    /// If the node is at its limit, asks an idle entity to stop, and returns `true`.
    pub(super) fn make_room(self, slot: u16) -> bool {
        let slot = self.table.slot(slot).lock();
        if !slot.is_open() || !self.is_full(&slot) {
            return false;
        }
        // If no entity is idle, the caller tries again later.
        self.free_room(&slot);
        true
    }

    /// Asks an idle durable entity to stop. Returns `false` if there is none.
    fn free_room(self, locked: &Slot) -> bool {
        let next_search = *self.common.next_search.lock();
        if next_search.is_some_and(|at| at > now()) {
            return false;
        }
        let Some(pid) = self.find_idle(locked) else {
            *self.common.next_search.lock() = Some(now() + SEARCH_DELAY);
            return false;
        };
        *self.common.next_search.lock() = None;
        self.node.post(pid, Info::Other(Box::new(MakeRoom)));
        self.node.post(pid, Info::Stop(ExitReason::Normal))
    }

    /// Returns an idle entity, in `locked` or in an open slot that no other thread has locked.
    fn find_idle(self, locked: &Slot) -> Option<Pid> {
        for _ in 0..SLOTS {
            let number = self.common.next_to_free.fetch_add(1, Ordering::Relaxed) % SLOTS;
            let idle = if number == locked.number {
                locked.processes.idle()
            } else if let Some(slot) = self.table.slot(number).try_lock()
                && slot.is_open()
            {
                slot.processes.idle()
            } else {
                None
            };
            if idle.is_some() {
                return idle;
            }
        }
        None
    }

    /// Delivers, forwards or queues a message, depending on where its key is.
    fn accept_in(self, slot: &mut Slot, held: Held) -> Result<(), Box<Refused>> {
        let key = &held.to.key;
        if let Some(pid) = slot.processes.pid(key) {
            // A wake-up goes straight to the record of a running entity. A new process gets it as a
            // message, because the record could still be that of its predecessor.
            if held.mail.is_wake_up()
                && let Ok(store) = Store::of(self.node)
                && store.leases().wake(self.common.name, key)
            {
                return Ok(());
            }
            return self.deliver(pid, held);
        }

        if slot.away.contains_key(key) && slot.is_open() {
            return self.accept_for_away(slot, held);
        }
        if let Some(waiting) = slot.waiting.get(key) {
            let step = waiting.step;
            return self.queue_for_waiting(slot, step, held);
        }

        match self.start_new(slot, key) {
            Ok(pid) => self.deliver(pid, held),
            Err(CallError::TooManyEntities) => self.queue_for_waiting(slot, Step::NoRoom, held),
            Err(error) => Err(Box::new(Refused::Failed(held, error))),
        }
    }

    /// Queues a message for a key that has no process, and is at this `step`.
    fn queue_for_waiting(
        self,
        slot: &mut Slot,
        step: Step,
        mut held: Held,
    ) -> Result<(), Box<Refused>> {
        let waits_for_an_end = step == Step::NoRoom && self.refuses_new(slot);
        if waits_for_an_end && !self.may_wait_for_an_end(&held) {
            return Err(Box::new(Refused::Failed(held, CallError::TooManyEntities)));
        }

        let queue = slot.waiting.get(&held.to.key).map(|waiting| &waiting.queue);
        if let Err(error) = self.courier.admit(&mut held, queue) {
            return Err(Box::new(Refused::Failed(held, error)));
        }
        if waits_for_an_end {
            // The wait can be long, and must not use up the credit of the sender's session.
            // Baggage does not count, because accepted casts are dropped above this limit.
            held.baggage_size = 0;
            held.charge(&self.common.limited_bytes);
        }

        let is_open = slot.is_open();
        let waiting = slot
            .waiting
            .entry(held.to.key.clone())
            .or_insert_with(|| WaitingKey::empty(step));
        if held.mail.is_call() && is_open && matches!(step, Step::Ready(_)) {
            // A caller does not wait for the back-off after a failed start.
            waiting.step = Step::Ready(now());
        }
        waiting.queue.push(held);
        self.visit_soon(slot.number);
        Ok(())
    }

    /// Returns `true` if a message may wait until another entity ends. That is only for casts
    /// that were already accepted, because their senders would not learn of a refusal.
    fn may_wait_for_an_end(self, held: &Held) -> bool {
        !held.mail.is_call()
            && held.mail.is_accepted()
            && self.common.limited_bytes.load(Ordering::Relaxed) < LIMITED_BYTES_MAX
    }

    fn deliver(self, pid: Pid, held: Held) -> Result<(), Box<Refused>> {
        held.deliver(self.node, pid).map_err(|refused| {
            let (held, error) = refused.into_failure();
            Box::new(Refused::Failed(held, error))
        })
    }

    fn start_new(self, slot: &mut Slot, key: &EncodedKey) -> Result<Pid, CallError> {
        if self.common.is_refused(self.node) {
            return Err(CallError::NoHost);
        }
        if self.is_full(slot) {
            if !self.common.is_durable() {
                self.courier.count(self.node, Problem::LimitReached);
            }
            return Err(CallError::TooManyEntities);
        }
        self.start(slot, key, &mut None).ok_or(CallError::NoHost)
    }

    /// Returns `true` if a new entity must wait until another one ends by itself.
    fn refuses_new(self, slot: &Slot) -> bool {
        !self.common.is_durable() && self.is_full(slot)
    }

    fn is_full(self, slot: &Slot) -> bool {
        self.common.running() >= self.common.limit.load(Ordering::Relaxed)
            || slot.processes.count() >= SLOT_SIZE_MAX
    }
}
