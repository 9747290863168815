//! The residents' side: how the keys of a slot that has moved follow it, one by one.
//!
//! ```text
//!   resident's node                               holder
//!   finish the handler, terminate, encode
//!   Leave: the state ───────────────────────────► decode
//!   drop the state ◄───────────────────────────── Accepted, after the last forwarded message
//!   the mailbox, then Left ─────────────────────► start, with these messages first
//! ```

use std::time::{Duration, Instant};

use bytes::Bytes;
use noex_core::id::EncodedKey;
use noex_core::{CallError, Creation, EventKind, ExitReason, Pid, report};
use noex_durable::Store;
use noex_gen_server::moving::{State, stop_request};

use super::departure::{Check, Leaving, Urgency};
use super::entities::{Entities, Later};
use super::names::slot_name;
use super::phase::{Claim, Holder};
use super::slot::{Slot, Step, WaitingKey};
use crate::clock::now;
use crate::courier::{
    CONTROL_SIZE_MAX, Contact, Key, KeyMessage, Leave, Problem, RETRY_DELAY, Way,
};
use crate::log_target::entity::SLOTS as LOG;

/// How long a key that can't stay waits for the next holder, after one has refused its state.
const REFUSED_DELAY: Duration = Duration::from_millis(50);

/// How often the delay doubles before a key that was answered with `Later` asks again.
const DOUBLINGS_MAX: u8 = 4;

/// How long keys wait for the claim of the next holder before they go to a caretaker.
const CLAIM_DELAY: Duration = Duration::from_secs(1);

impl<'a> Entities<'a> {
    /// Moves the keys of a slot that is not open towards its holder, or else towards a caretaker.
    pub(super) fn tend_residents(self, slot: &mut Slot, later: &mut Later<'a>, now: Instant) {
        if self.common.must_go() {
            for waiting in slot.waiting.values_mut() {
                waiting.queue.drop_wake_ups();
            }
        }
        match slot.phase().holder() {
            Holder::Claimed(Claim::Other(heir)) => self.move_to_heir(slot, later, heir, now),
            Holder::Claimed(Claim::Own | Claim::InTransit) => {}
            Holder::Released(at) if now < at + CLAIM_DELAY => {
                later.retry_at(Some(at + CLAIM_DELAY));
            }
            Holder::Released(_) => self.move_to_caretaker(slot, later, now),
            Holder::None => {
                // Only here: another holder may have listed an empty key, and then the next one
                // needs its `Leave`.
                slot.forget_empty_keys();
                self.move_to_caretaker(slot, later, now);
            }
        }
    }

    fn move_to_caretaker(self, slot: &mut Slot, later: &mut Later<'a>, now: Instant) {
        if let Some(caretaker) = self.courier.caretaker(self.node) {
            slot.departure.update(caretaker, true);
            self.ask_to_stop(slot, later, Leaving::Ending, now);
            self.deposit(slot, later, caretaker);
        }
    }

    fn move_to_heir(self, slot: &mut Slot, later: &mut Later<'a>, heir: Creation, now: Instant) {
        if !slot.has_keys() {
            return;
        }
        slot.departure.update(heir, self.common.must_go());
        if self.courier.contact_or_greet(self.node, heir) != Contact::Open
            || self.common.check_store(self.node, heir).is_err()
        {
            return later.retry_at(Some(now + RETRY_DELAY));
        }

        let leaving = if self.common.is_movable() {
            Leaving::Moving
        } else {
            Leaving::Ending
        };
        self.ask_to_stop(slot, later, leaving, now);
        self.report_staying(slot, later, heir, now);

        for (key, waiting) in &mut slot.waiting {
            match waiting.step {
                Step::Ready(at) if at > now => later.retry_at(Some(at)),
                Step::Ready(_) | Step::NoRoom => {
                    waiting.step = Step::Asked(heir);
                    let key = Key::new(slot.number, &key.0);
                    let state = waiting.state.take();
                    let refused_by = waiting.refused_by.clone();
                    later.then(move || self.send_leave(heir, key, state, refused_by));
                }
                Step::Asked(_) | Step::Arriving { .. } => {}
            }
        }
    }

    pub(super) fn handle_accepted(self, from: Creation, key: Key) {
        let waiting = self.locked(key.slot, |slot, _| match slot.waiting.get(&key.key)?.step {
            Step::Asked(_) | Step::Ready(_) => Self::remove(slot, &key.key),
            Step::NoRoom | Step::Arriving { .. } => None,
        });
        if let Some(mut waiting) = waiting {
            // Its destructor has finished before the entity starts on the other node.
            waiting.state = None;
            for held in waiting.queue.take() {
                self.courier.send_mail(self.node, from, held, Way::Mailbox);
            }
        }
        self.tell(from, KeyMessage::Left(key));
    }

    pub(super) fn handle_refused(self, from: Creation, key: &Key) {
        self.answered(from, key, |slot, later| {
            if !self.stay(slot, &key.key, later)
                && let Some(waiting) = slot.waiting.get_mut(&key.key)
            {
                waiting.step = Step::Ready(now() + REFUSED_DELAY);
                waiting.refused_by.retain(|host| *host != from);
                waiting.refused_by.push(from);
            }
        });
    }

    pub(super) fn handle_later(self, from: Creation, key: &Key) {
        self.answered(from, key, |slot, _| {
            let is_open = slot.is_open();
            let waiting = slot.waiting.get_mut(&key.key).expect("it has asked");
            let delay = if is_open {
                // The slot has come back, so the key can start here.
                Duration::ZERO
            } else {
                // Each attempt sends the state, so the delay grows.
                RETRY_DELAY * (1_u32 << waiting.postponed)
            };
            waiting.step = Step::Ready(now() + delay);
            waiting.postponed = DOUBLINGS_MAX.min(waiting.postponed + 1);
        });
    }

    pub(super) fn handle_unknown(self, from: Creation, key: &Key) {
        self.answered(from, key, |slot, later| {
            let waiting = Self::remove(slot, &key.key).expect("it has asked");
            self.give_up(waiting, later);
        });
    }

    pub(super) fn handle_checked(self, from: Creation, number: u16, unknown: Option<Vec<Bytes>>) {
        self.locked(number, |slot, _| match unknown {
            Some(keys) if !slot.is_open() && slot.phase().heir() == Some(from) => {
                for key in keys {
                    self.evict(slot, &EncodedKey::from(&*key), Pid::new(from, 0));
                }
            }
            Some(_) | None => {
                slot.departure.check_again(from, now() + RETRY_DELAY);
                self.visit_if_needed(slot);
            }
        });
    }

    /// Keeps a key for a node that stops. Its messages follow.
    pub(super) fn handle_keep(self, key: &Key, state: Option<Bytes>) {
        self.locked(key.slot, |slot, _| {
            let is_running = slot.processes.pid(&key.key).is_some();
            if is_running || slot.waiting.contains_key(&key.key) {
                return self.courier.count(self.node, Problem::Conflict);
            }
            let queue = slot.away.remove(&key.key).unwrap_or_default().queue;
            let waiting = WaitingKey::new(Step::Ready(now()), state.map(State::encoded), queue);
            slot.waiting.insert(key.key.clone(), waiting);
            self.visit_soon(key.slot);
        });
    }

    /// Drops the state of a key that has another copy, and sends its messages there.
    fn give_up(self, mut waiting: WaitingKey, later: &mut Later<'a>) {
        if waiting.state.is_some() {
            self.courier.count(self.node, Problem::Conflict);
        }
        later.then(move || {
            self.courier
                .adopt(self.node, waiting.queue.take().into_iter());
        });
    }

    /// Asks the running residents to stop, if that is due.
    fn ask_to_stop(self, slot: &mut Slot, later: &mut Later<'a>, leaving: Leaving, now: Instant) {
        if slot.processes.count() == 0 {
            return;
        }

        let stopping = *self.common.stopping.lock();
        let requests = slot.departure.poll(leaving, stopping, now);
        later.retry_at(requests.next_at);
        let Some(urgency) = requests.due else { return };

        let reason = match leaving {
            Leaving::Moving => ExitReason::Moved,
            Leaving::Ending => ExitReason::Shutdown,
        };
        for (key, pid) in slot.running() {
            if slot.departure.staying.contains(&key) {
                continue;
            }
            let request = stop_request(reason.clone());
            match urgency {
                Urgency::NotAsked | Urgency::InOrder => self.node.post(pid, request),
                Urgency::Now | Urgency::EvenInInit => self.node.post_urgent(pid, request),
            };
        }

        if self.common.is_durable() && leaving == Leaving::Moving && urgency >= Urgency::Now {
            let item = slot_name(&self.common.host_name, slot.number);
            // The other keys of the slot must not wait for these handlers.
            later.then(move || {
                if let Ok(store) = Store::of(self.node) {
                    store.leases().release_claim(&item);
                }
            });
        }
    }

    /// Tells the holder which residents stay, unless it knows that.
    fn report_staying(self, slot: &mut Slot, later: &mut Later<'a>, heir: Creation, now: Instant) {
        let is_movable = self.common.is_movable();
        if is_movable && slot.departure.staying.is_empty() {
            return;
        }
        match slot.departure.poll_check(now) {
            Check::Due => {}
            Check::At(at) => return later.retry_at(Some(at)),
            Check::Sent => return,
        }
        let mut keys = Vec::new();
        for (key, _) in slot.running() {
            if !is_movable || slot.departure.staying.contains(&key) {
                keys.push(Bytes::copy_from_slice(&key.0));
            }
        }
        if !keys.is_empty() {
            self.tell(heir, KeyMessage::Here(slot.number, keys));
        }
    }

    /// Encodes the state of a key, and asks `heir` to take it. The key keeps its state until that
    /// is accepted.
    fn send_leave(
        self,
        heir: Creation,
        key: Key,
        mut state: Option<State>,
        refused_by: Vec<Creation>,
    ) {
        let encoded = match &state {
            Some(state) if !refused_by.contains(&heir) => encode(state).map(Some),
            Some(_) | None => Ok(None),
        };
        let must_go = self.common.must_go();
        if let Err(error) = &encoded {
            self.report_unencodable(&key.key, error, must_go);
            if must_go {
                state = None;
            }
        }

        let leaves = self.locked(key.slot, |slot, later| {
            let Some(waiting) = slot.waiting.get_mut(&key.key) else {
                return false;
            };
            waiting.state = state.take();
            if encoded.is_ok() || must_go {
                return true;
            }
            waiting.step = Step::Ready(now());
            self.visit_soon(key.slot);
            self.stay(slot, &key.key, later);
            false
        });

        if leaves {
            let leave = Leave {
                key,
                state: encoded.unwrap_or_default(),
                refused_by,
            };
            self.tell(heir, KeyMessage::Leave(leave));
        }
    }

    /// Continues a key on this node with the state that it has. Returns `false` if it can't stay.
    fn stay(self, slot: &mut Slot, key: &EncodedKey, later: &mut Later<'a>) -> bool {
        let stays = !self.common.must_go() && self.start_waiting(slot, key, later);
        if stays && !slot.is_open() {
            slot.departure.stay(key.clone());
        }
        stays
    }

    /// Gives the waiting keys that are not moving to a caretaker.
    fn deposit(self, slot: &mut Slot, later: &mut Later<'a>, caretaker: Creation) {
        slot.forget_empty_keys();
        for (key, waiting) in slot
            .waiting
            .extract_if(.., |_, waiting| !waiting.is_moving())
        {
            let key = Key::new(slot.number, &key.0);
            // Counted now, so that this node is not done before the key has left.
            self.courier.count_deposit(0);
            later.then(move || self.send_keep(caretaker, key, waiting));
        }
    }

    fn send_keep(self, caretaker: Creation, key: Key, mut waiting: WaitingKey) {
        let mut encoded = None;
        if let Some(state) = waiting.state.take() {
            match encode(&state) {
                Ok(bytes) => encoded = Some(bytes),
                Err(error) => self.report_unencodable(&key.key, &error, true),
            }
        }
        let size = encoded.as_ref().map_or(0, Bytes::len);
        self.tell(caretaker, KeyMessage::Keep(key, encoded));
        for held in waiting.queue.take() {
            self.courier
                .send_mail(self.node, caretaker, held, Way::Forward);
        }
        self.courier.count_deposit(size);
    }

    fn report_unencodable(self, key: &EncodedKey, error: &CallError, is_lost: bool) {
        let entity = self.common.name;
        if is_lost {
            report!(
                target: LOG, error, self.node, EventKind::StateLost, entity, ?key, %error,
                "state can't be encoded, and its node stops: the entity starts again without it; \
                 change the field, or mark it with #[serde(skip)]"
            );
        } else {
            report!(
                target: LOG, warn, self.node, EventKind::StateRefused, entity, ?key, %error,
                "state can't be encoded: the entity stays on this node; change the field, or mark \
                 it with #[serde(skip)]"
            );
        }
    }

    /// Runs `work` if the key waits for an answer from the node `from`.
    fn answered(self, from: Creation, key: &Key, work: impl FnOnce(&mut Slot, &mut Later<'a>)) {
        self.locked(key.slot, |slot, later| {
            if let Some(waiting) = slot.waiting.get(&key.key)
                && waiting.step == Step::Asked(from)
            {
                work(slot, later);
                self.visit_if_needed(slot);
            }
        });
    }

    fn remove(slot: &mut Slot, key: &EncodedKey) -> Option<WaitingKey> {
        slot.failures.remove(key);
        slot.waiting.remove(key)
    }
}

fn encode(state: &State) -> Result<Bytes, CallError> {
    let bytes = state.encode()?;
    // The rest of the message is much smaller than this margin.
    let limit = CONTROL_SIZE_MAX - (1 << 20);
    let size = bytes.len();
    if size > limit {
        return Err(CallError::TooLarge { size, limit });
    }
    Ok(bytes)
}
