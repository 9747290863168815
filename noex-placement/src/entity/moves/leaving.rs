//! The residents' side: how the keys of a slot that has moved follow it, one by one.
//!
//! ```text
//!   resident's node                               holder
//!   finish the handler, terminate, encode
//!   wait for the children with global names
//!   Leave: the state ───────────────────────────► decode
//!   drop the state ◄───────────────────────────── Accepted, after the last forwarded message
//!   the mailbox, then Left ─────────────────────► start, with these messages first
//! ```
//!
//! A durable entity has no state to send. If it was active, its mailbox begins with a wake-up.

use std::time::{Duration, Instant};

use bytes::Bytes;
use noex_core::id::EncodedKey;
use noex_core::stop_budget::StopMark;
use noex_core::{CallError, Creation, EventKind, ExitReason, Pid, report};
use noex_durable::Store;
use noex_gen_server::moving::{State, stop_request};

use crate::clock::now;
use crate::courier::{
    CONTROL_SIZE_MAX, Contact, Key, KeyMessage, Leave, Problem, RETRY_DELAY, Way,
};
use crate::entity::address::slot_name;
use crate::entity::table::departure::{Check, Leaving, Urgency};
use crate::entity::table::phase::{Claim, Holder};
use crate::entity::table::{Entities, Later, Slot, Step, WaitingKey, starting};

/// How long a key that can't stay waits for the next holder, after one has refused its state.
const REFUSED_DELAY: Duration = Duration::from_millis(50);

/// How often the delay doubles before a key that was answered with `Later` asks again.
const DOUBLINGS_MAX: u8 = 4;

/// How long keys wait for the claim of the next holder before they go to a caretaker.
const CLAIM_DELAY: Duration = Duration::from_secs(1);

/// Moves the keys of a slot that is not open towards its holder, or else towards a caretaker.
pub(super) fn tend_residents<'a>(
    entities: Entities<'a>,
    slot: &mut Slot,
    later: &mut Later<'a>,
    now: Instant,
) {
    if entities.common.must_go() {
        for waiting in slot.waiting.values_mut() {
            waiting.queue.drop_wake_ups();
        }
    }
    match slot.phase().holder() {
        Holder::Claimed(Claim::Other(heir)) => move_to_heir(entities, slot, later, heir, now),
        Holder::Claimed(Claim::Own | Claim::InTransit) => {}
        Holder::Released(at) if now < at + CLAIM_DELAY => {
            later.retry_at(Some(at + CLAIM_DELAY));
        }
        Holder::Released(_) => move_to_caretaker(entities, slot, later, now),
        Holder::None => {
            // Only here: another holder may have listed an empty key, and then the next one
            // needs its `Leave`.
            slot.forget_empty_keys();
            move_to_caretaker(entities, slot, later, now);
        }
    }
}

fn move_to_caretaker<'a>(
    entities: Entities<'a>,
    slot: &mut Slot,
    later: &mut Later<'a>,
    now: Instant,
) {
    if let Some(caretaker) = entities.courier.caretaker(entities.node) {
        slot.departure.update(caretaker, true);
        ask_to_stop(entities, slot, later, Leaving::Ending, now);
        deposit(entities, slot, later, caretaker);
    }
}

fn move_to_heir<'a>(
    entities: Entities<'a>,
    slot: &mut Slot,
    later: &mut Later<'a>,
    heir: Creation,
    now: Instant,
) {
    if !slot.has_keys() {
        return;
    }
    slot.departure.update(heir, entities.common.must_go());
    slot.departure.heir_since.get_or_insert(now);
    if entities.courier.contact_or_greet(entities.node, heir) != Contact::Open
        || entities.common.check_store(entities.node, heir).is_err()
    {
        return later.retry_at(Some(now + RETRY_DELAY));
    }

    let leaving = if entities.common.is_movable() {
        Leaving::Moving
    } else {
        Leaving::Ending
    };
    ask_to_stop(entities, slot, later, leaving, now);
    report_staying(entities, slot, later, heir, now);

    for (key, waiting) in &mut slot.waiting {
        match waiting.step {
            _ if waiting.awaits_children => {}
            Step::Ready(at) if at > now => later.retry_at(Some(at)),
            Step::Ready(_) | Step::NoRoom => {
                waiting.step = Step::Asked(heir);
                let key = Key::new(slot.number, &key.0);
                let state = waiting.state.take();
                let refused_by = waiting.refused_by.clone();
                let children = waiting.named_children.clone();
                later.then(move || {
                    children.announce_exits(entities.node, heir);
                    send_leave(entities, heir, key, state, refused_by);
                });
            }
            Step::Asked(_) | Step::Arriving { .. } => {}
        }
    }
}

pub(super) fn handle_accepted(entities: Entities<'_>, from: Creation, key: Key) {
    let waiting = entities.locked(key.slot, |slot, _| match slot.waiting.get(&key.key)?.step {
        Step::Asked(_) | Step::Ready(_) => remove(entities, slot, &key.key),
        Step::NoRoom | Step::Arriving { .. } => None,
    });
    if let Some(mut waiting) = waiting {
        // Its destructor has finished before the entity starts on the other node.
        waiting.state = None;
        let Entities { courier, node, .. } = entities;
        for held in waiting.queue.take() {
            courier.send_mail(node, from, held, Way::Mailbox);
        }
    }
    entities.tell(from, KeyMessage::Left(key));
}

pub(super) fn handle_refused(entities: Entities<'_>, from: Creation, key: &Key) {
    answered(entities, from, key, |slot, later| {
        if !stay(entities, slot, &key.key, later)
            && let Some(waiting) = slot.waiting.get_mut(&key.key)
        {
            waiting.step = Step::Ready(now() + REFUSED_DELAY);
            waiting.refused_by.retain(|host| *host != from);
            waiting.refused_by.push(from);
        }
    });
}

pub(super) fn handle_later(entities: Entities<'_>, from: Creation, key: &Key) {
    answered(entities, from, key, |slot, _| {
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

pub(super) fn handle_unknown(entities: Entities<'_>, from: Creation, key: &Key) {
    answered(entities, from, key, |slot, later| {
        let waiting = remove(entities, slot, &key.key).expect("it has asked");
        give_up(entities, waiting, later);
    });
}

pub(super) fn handle_checked(
    entities: Entities<'_>,
    from: Creation,
    number: u16,
    unknown: Option<Vec<Bytes>>,
) {
    let sender = Holder::Claimed(Claim::Other(from));
    entities.locked(number, |slot, _| match unknown {
        Some(keys) if !slot.is_open() && slot.phase().holder() == sender => {
            for key in keys {
                entities.evict(slot, &EncodedKey::from(&*key), Pid::new(from, 0));
            }
        }
        Some(_) | None => {
            slot.departure.check_again(from, now() + RETRY_DELAY);
            entities.visit_if_needed(slot);
        }
    });
}

/// Keeps a key for a node that stops. Its messages follow.
pub(super) fn handle_keep(entities: Entities<'_>, key: &Key, state: Option<Bytes>) {
    entities.locked(key.slot, |slot, _| {
        let is_running = slot.processes.pid(&key.key).is_some();
        if is_running || slot.waiting.contains_key(&key.key) {
            return entities.courier.count(entities.node, Problem::Conflict);
        }
        let queue = slot.away.remove(&key.key).unwrap_or_default().queue;
        let waiting = WaitingKey::new(Step::Ready(now()), state.map(State::encoded), queue);
        slot.waiting.insert(key.key.clone(), waiting);
        entities.visit_soon(key.slot);
    });
}

/// Drops the state of a key that has another copy, and sends its messages there.
fn give_up<'a>(entities: Entities<'a>, mut waiting: WaitingKey, later: &mut Later<'a>) {
    if waiting.state.is_some() {
        entities.courier.count(entities.node, Problem::Conflict);
    }
    later.then(move || {
        entities
            .courier
            .adopt(entities.node, waiting.queue.take().into_iter());
    });
}

/// Asks the running residents to stop, if that is due.
fn ask_to_stop<'a>(
    entities: Entities<'a>,
    slot: &mut Slot,
    later: &mut Later<'a>,
    leaving: Leaving,
    now: Instant,
) {
    if slot.processes.count() == 0 {
        return;
    }

    let stopping = *entities.common.stopping.lock();
    let interrupt = entities.node.stop_time(StopMark::Interrupt);
    let interrupt = interrupt.map(tokio::time::Instant::into_std);
    let requests = slot.departure.poll(leaving, stopping, interrupt, now);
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
            Urgency::NotAsked | Urgency::InOrder => entities.node.post_stop(pid, request),
            Urgency::Now | Urgency::EvenInInit => entities.node.post_urgent(pid, request),
        };
    }

    if entities.common.is_durable() && leaving == Leaving::Moving && urgency >= Urgency::Now {
        let item = slot_name(&entities.common.host_name, slot.number);
        // The other keys of the slot must not wait for these handlers.
        later.then(move || {
            if let Ok(store) = Store::of(entities.node) {
                store.leases().release_claim(&item);
            }
        });
    }
}

/// Tells the holder which residents stay, unless it knows that.
fn report_staying<'a>(
    entities: Entities<'a>,
    slot: &mut Slot,
    later: &mut Later<'a>,
    heir: Creation,
    now: Instant,
) {
    let is_movable = entities.common.is_movable();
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
        entities.tell(heir, KeyMessage::Here(slot.number, keys));
    }
}

/// Encodes the state of a key, and asks `heir` to take it. The key keeps its state until that
/// is accepted.
fn send_leave(
    entities: Entities<'_>,
    heir: Creation,
    key: Key,
    mut state: Option<State>,
    refused_by: Vec<Creation>,
) {
    let encoded = match &state {
        Some(state) if !refused_by.contains(&heir) => encode(state).map(Some),
        Some(_) | None => Ok(None),
    };
    let must_go = entities.common.must_go();
    if let Err(error) = &encoded {
        report_unencodable(entities, &key.key, error, must_go);
        if must_go {
            state = None;
        }
    }

    let leaves = entities.locked(key.slot, |slot, later| {
        let Some(waiting) = slot.waiting.get_mut(&key.key) else {
            return false;
        };
        waiting.state = state.take();
        if encoded.is_ok() || must_go {
            return true;
        }
        waiting.step = Step::Ready(now());
        entities.visit_soon(key.slot);
        stay(entities, slot, &key.key, later);
        false
    });

    if leaves {
        let leave = Leave {
            key,
            state: encoded.unwrap_or_default(),
            refused_by,
        };
        entities.tell(heir, KeyMessage::Leave(leave));
    }
}

/// Continues a key on this node with the state that it has. Returns `false` if it can't stay.
fn stay<'a>(
    entities: Entities<'a>,
    slot: &mut Slot,
    key: &EncodedKey,
    later: &mut Later<'a>,
) -> bool {
    let stays = !entities.common.must_go() && starting::start_waiting(entities, slot, key, later);
    if stays && !slot.is_open() {
        slot.departure.stay(key.clone());
    }
    stays
}

/// Gives the waiting keys that are not moving to a caretaker.
fn deposit<'a>(
    entities: Entities<'a>,
    slot: &mut Slot,
    later: &mut Later<'a>,
    caretaker: Creation,
) {
    slot.forget_empty_keys();
    let resting = slot
        .waiting
        .iter()
        .filter(|(_, waiting)| !waiting.is_moving() && !waiting.awaits_children);
    let keys = Vec::from_iter(resting.map(|(key, _)| key.clone()));
    for key in keys {
        let waiting = remove(entities, slot, &key).expect("the key is waiting");
        let key = Key::new(slot.number, &key.0);
        // Counted now, so that this node is not done before the key has left.
        entities.courier.count_deposit(0);
        later.then(move || send_keep(entities, caretaker, key, waiting));
    }
}

fn send_keep(entities: Entities<'_>, caretaker: Creation, key: Key, mut waiting: WaitingKey) {
    let mut encoded = None;
    if let Some(state) = waiting.state.take() {
        match encode(&state) {
            Ok(bytes) => encoded = Some(bytes),
            Err(error) => report_unencodable(entities, &key.key, &error, true),
        }
    }
    let size = encoded.as_ref().map_or(0, Bytes::len);
    waiting
        .named_children
        .announce_exits(entities.node, caretaker);
    entities.tell(caretaker, KeyMessage::Keep(key, encoded));
    for held in waiting.queue.take() {
        entities
            .courier
            .send_mail(entities.node, caretaker, held, Way::Forward);
    }
    entities.courier.count_deposit(size);
}

fn report_unencodable(entities: Entities<'_>, key: &EncodedKey, error: &CallError, is_lost: bool) {
    let entity = entities.common.name;
    if is_lost {
        report!(
            error, entities.node, EventKind::StateLost, entity, ?key, %error,
            "state can't be encoded, and its node stops: the entity starts again without it; \
             change the field, or mark it with #[serde(skip)]"
        );
    } else {
        report!(
            warn, entities.node, EventKind::StateRefused, entity, ?key, %error,
            "state can't be encoded: the entity stays on this node; change the field, or mark \
             it with #[serde(skip)]"
        );
    }
}

/// Runs `work` if the key waits for an answer from the node `from`.
fn answered<'a>(
    entities: Entities<'a>,
    from: Creation,
    key: &Key,
    work: impl FnOnce(&mut Slot, &mut Later<'a>),
) {
    entities.locked(key.slot, |slot, later| {
        if let Some(waiting) = slot.waiting.get(&key.key)
            && waiting.step == Step::Asked(from)
        {
            work(slot, later);
            entities.visit_if_needed(slot);
        }
    });
}

/// Removes a waiting key that leaves this node. An active entity gets a wake-up, which starts it on
/// the next one.
fn remove(entities: Entities<'_>, slot: &mut Slot, key: &EncodedKey) -> Option<WaitingKey> {
    slot.failures.remove(key);
    let mut waiting = slot.waiting.remove(key)?;
    if slot.restarts.remove(key) {
        // It goes first: after a request to stop, it would start the entity again.
        let wake_up = starting::wake_up_for(entities, slot.number, key);
        waiting.queue.push_front(wake_up);
    }
    Some(waiting)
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
