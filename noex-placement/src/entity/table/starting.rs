//! How a table takes a message, and starts the entity for it.
//!
//! | the key | a message for it |
//! |---|---|
//! | has a process | goes to its mailbox |
//! | is *waiting*: it has no process, but messages or a state | joins its queue |
//! | is unknown | starts it; at the limit of the host or of the memory, the key waits for room |
//!
//! Entities only start in a slot that is *open*, which means that this node takes its messages.
//! [`tend_waiting`] starts the waiting keys when their time has come. It skips those that are on
//! their way between two nodes, which are the business of `moves/`. [`tend_restarts`] starts the
//! active durable entities that no message has started again.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use noex_core::id::EncodedKey;
use noex_core::{CallError, Pid};
use noex_durable::Store;
use noex_gen_server::connections::Counts;
use noex_gen_server::durable::wake_up;
use noex_gen_server::mail::Mail;
use noex_gen_server::moving::State;

use super::entities::{Entities, Found, Later};
use super::new_entity::{EntityStart, Entry, NewEntity};
use super::room;
use super::slot::{Slot, Step, WaitingKey};
use crate::clock::now;
use crate::courier::{Held, Problem, Refused};
use crate::memory::LineEntry;

/// The maximum total size of the casts that wait until an entity ends, at the limit of entities.
const LIMITED_BYTES_MAX: usize = 8 << 20;

/// How soon a key looks for room again: after an idle entity was asked to stop, and otherwise.
const FREED_DELAY: Duration = Duration::from_millis(2);
const ROOM_DELAY: Duration = Duration::from_millis(50);

/// How soon a restart is tried again while this node may not run the entity.
const NO_HOST_DELAY: Duration = Duration::from_secs(1);

/// Returns what happens to a message of this node if it can't go straight to a process.
pub(crate) fn not_here(entities: Entities<'_>, slot: u16) -> Found {
    let holder = entities.common.holder(slot);
    if entities.common.is_refused(entities.node) {
        return Found::Error(CallError::NoHost);
    }
    match holder {
        Some(holder) if holder != entities.node.creation() => Found::Elsewhere,
        Some(_) | None => Found::NotYet,
    }
}

/// Starts an entity that has no process, for a message of this node.
#[inline(never)]
pub(crate) fn start_on_first_use(
    entities: Entities<'_>,
    slot: &mut Slot,
    key: &EncodedKey,
) -> Result<(), Found> {
    if !slot.is_open() {
        return Err(not_here(entities, slot.number));
    }
    // The key may still be on the node that had the slot before.
    let away = slot.away.get(key);
    if away.is_some_and(|away| away.stays) {
        return Err(Found::Elsewhere);
    }
    if let Some(waiting) = slot.waiting.get(key) {
        if waiting.step == Step::NoRoom && room::refuses_new(entities, slot) {
            return Err(Found::Error(CallError::TooManyEntities));
        }
        return Err(Found::NotYet);
    }
    if away.is_some() {
        // The key is about to arrive.
        return Err(Found::NotYet);
    }
    match start_new(entities, slot, key) {
        Ok(_) => Ok(()),
        Err(CallError::TooManyEntities) if entities.common.is_durable() => Err(Found::NotYet),
        Err(error) => Err(Found::Error(error)),
    }
}

/// Starts the waiting keys of an open slot that are ready, and fails the calls that have expired.
pub(crate) fn tend_waiting<'a>(
    entities: Entities<'a>,
    slot: &mut Slot,
    later: &mut Later<'a>,
    now: Instant,
) {
    let is_open = slot.is_open();
    let mut ready = Vec::new();
    for (key, waiting) in &mut slot.waiting {
        fail_expired(entities, waiting, later, now);
        if waiting.line_entry.is_some() && !waiting.is_empty() {
            // It starts in its turn.
        } else if waiting.awaits_children {
            // The end of that wait causes another visit.
        } else if let Step::Ready(at) = waiting.step
            && at > now
            && !waiting.is_empty()
        {
            later.retry_at(Some(at));
        } else if is_open && !waiting.is_moving() {
            ready.push(key.clone());
        }
    }

    // Only durable entities are stopped to make room.
    let mut can_free = entities.common.is_durable();
    for key in ready {
        let waiting = &slot.waiting[&key];
        if waiting.is_empty() {
            slot.waiting.remove(&key);
            slot.failures.remove(&key);
            continue;
        }

        let is_full = waiting.step == Step::NoRoom && room::is_full(entities, slot);
        if is_full && !(can_free && room::trade_places(entities, slot)) {
            if can_free {
                can_free = room::free_room(entities, slot);
            }
            let delay = if can_free { FREED_DELAY } else { ROOM_DELAY };
            later.retry_at(Some(now + delay));
        } else if !is_full && !room::take_memory(entities) {
            room::wait_for_memory(entities, slot, &key);
        } else if !start_waiting(entities, slot, &key, later) {
            later.retry_at(Some(now + ROOM_DELAY));
        }
    }
}

/// Starts a key that has waited for memory, and returns its entry. Returns `None` if the key no
/// longer waits, has no message left, or must wait for something else.
pub(crate) fn start_in_turn<'a>(
    entities: Entities<'a>,
    slot: &mut Slot,
    key: &EncodedKey,
    later: &mut Later<'a>,
) -> Option<LineEntry> {
    let is_full = room::is_full(entities, slot);
    let waiting = slot.waiting.get_mut(key)?;
    waiting.line_entry.as_ref()?;
    fail_expired(entities, waiting, later, now());
    let entry = waiting.line_entry.take();

    let is_at_limit = is_full && waiting.step == Step::NoRoom;
    if !is_at_limit && !waiting.is_empty() && start_waiting(entities, slot, key, later) {
        return entry;
    }
    entities.visit_soon(slot.number);
    None
}

/// Fails the calls of a waiting key that have expired or were cancelled.
fn fail_expired(
    entities: Entities<'_>,
    waiting: &mut WaitingKey,
    later: &mut Later<'_>,
    now: Instant,
) {
    let lacks_room = match &waiting.line_entry {
        Some(entry) => entry.is_ready(),
        None => waiting.step == Step::NoRoom,
    };
    let error = if lacks_room {
        CallError::TooManyEntities
    } else {
        CallError::NoHost
    };
    let failed_before = later.failed.len();
    let sweep_at = waiting
        .queue
        .sweep(entities.node, now, &error, &mut later.failed);
    later.retry_at(sweep_at);

    if lacks_room
        && waiting.line_entry.is_some()
        && let Some(memory) = &entities.common.memory
    {
        memory.note_refused(later.failed.len() - failed_before);
    }
}

/// Starts the active entities of an open slot whose back-off is over.
pub(crate) fn tend_restarts<'a>(
    entities: Entities<'a>,
    slot: &mut Slot,
    later: &mut Later<'a>,
    now: Instant,
) {
    for (key, at) in slot.due_restarts() {
        if at > now {
            later.retry_at(Some(at));
        } else if entities.common.is_refused(entities.node) {
            later.retry_at(Some(now + NO_HOST_DELAY));
        } else if !room::take_memory(entities) {
            let mut waiting = WaitingKey::empty(Step::Ready(now));
            waiting.queue.push(wake_up_for(entities, slot.number, &key));
            slot.waiting.insert(key.clone(), waiting);
            room::wait_for_memory(entities, slot, &key);
        } else if let Some(pid) = start(entities, slot, &key, &mut None) {
            let wake_up = wake_up_for(entities, slot.number, &key);
            if let Err(refused) = deliver(entities, pid, wake_up) {
                later.failed.push(refused.into_failure());
            }
        } else {
            later.retry_at(Some(now + NO_HOST_DELAY));
        }
    }
}

/// Returns the message that restarts a durable entity. Unlike others, it does not run `init` if the
/// state has been deleted.
pub(crate) fn wake_up_for(entities: Entities<'_>, slot: u16, key: &EncodedKey) -> Held {
    let to = entities.courier.id(slot, key.clone());
    Held::new(to, Mail::new(wake_up(), now().into()))
}

/// Starts a waiting key with its state and its messages. Returns `false` if this node is no host.
pub(crate) fn start_waiting<'a>(
    entities: Entities<'a>,
    slot: &mut Slot,
    key: &EncodedKey,
    later: &mut Later<'a>,
) -> bool {
    let mut waiting = slot.waiting.remove(key).expect("the key is waiting");
    let Some(pid) = start(entities, slot, key, &mut waiting.state) else {
        slot.waiting.insert(key.clone(), waiting);
        return false;
    };
    while let Some(held) = waiting.queue.pop() {
        note_if_woken(slot, &held);
        if let Err(refused) = deliver(entities, pid, held) {
            later.failed.push(refused.into_failure());
        }
    }
    true
}

/// Starts an entity even at the limit, because refusing it would lose its state or messages that
/// were accepted. Returns `None` if this node is no host.
pub(crate) fn start(
    entities: Entities<'_>,
    slot: &mut Slot,
    key: &EncodedKey,
    state: &mut Option<State>,
) -> Option<Pid> {
    let shared = entities.table.shared()?;
    let host = entities.common.host()?;
    let failures = slot.failures.get(key).copied().unwrap_or_default();

    let unstarted = (entities.table.kind.create)(entities.node, host, key, shared.mailbox_capacity);
    let process = unstarted.process();
    let pid = process.pid();
    let number = slot.processes.insert(process);
    if state.is_some() || slot.restarts.contains(key) {
        Counts::of(entities.node).add_successor(pid);
    }
    slot.restarts.started(key, now);
    entities.common.running.fetch_add(1, Ordering::SeqCst);
    if let Some(memory) = &entities.common.memory {
        memory.note_start(entities.table.kind, key, pid);
    }

    let start = EntityStart {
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

/// Takes a message for a key that is on this node, or nowhere yet.
pub(crate) fn accept(
    entities: Entities<'_>,
    slot: &mut Slot,
    held: Held,
) -> Result<(), Box<Refused>> {
    let key = &held.to.key;
    if let Some(process) = slot.processes.find_for_message(key) {
        note_if_woken(slot, &held);
        // A wake-up goes straight to the record of a running entity. A new process gets it as a
        // message, because the record could still be that of its predecessor.
        if held.mail.is_wake_up()
            && let Ok(store) = Store::of(entities.node)
            && store.leases().wake(entities.common.name, key)
        {
            return Ok(());
        }
        return deliver(entities, process.pid(), held);
    }

    if let Some(waiting) = slot.waiting.get(key) {
        let step = waiting.step;
        return queue_for_waiting(entities, slot, step, held);
    }

    match start_new(entities, slot, key) {
        Ok(pid) => {
            note_if_woken(slot, &held);
            deliver(entities, pid, held)
        }
        Err(CallError::TooManyEntities) => queue_for_waiting(entities, slot, Step::NoRoom, held),
        Err(error) => Err(Box::new(Refused::Failed(held, error))),
    }
}

/// Queues a message for a key that has no process, and is at this `step`.
fn queue_for_waiting(
    entities: Entities<'_>,
    slot: &mut Slot,
    step: Step,
    mut held: Held,
) -> Result<(), Box<Refused>> {
    let waits_for_an_end = step == Step::NoRoom && room::refuses_new(entities, slot);
    if waits_for_an_end && !may_wait_for_an_end(entities, &held) {
        return Err(Box::new(Refused::Failed(held, CallError::TooManyEntities)));
    }

    let queue = slot.waiting.get(&held.to.key).map(|waiting| &waiting.queue);
    if let Err(error) = entities.courier.admit(&mut held, queue) {
        return Err(Box::new(Refused::Failed(held, error)));
    }
    if waits_for_an_end {
        // The wait can be long, and must not use up the credit of the sender's session.
        // Baggage does not count, because accepted casts are dropped above this limit.
        held.baggage_size = 0;
        held.charge(&entities.common.limited_bytes);
    }

    let is_open = slot.is_open();
    let failures = slot.failures.get(&held.to.key).copied().unwrap_or_default();
    let waiting = slot
        .waiting
        .entry(held.to.key.clone())
        .or_insert_with(|| WaitingKey::empty(step));
    if held.mail.is_call() && is_open && matches!(step, Step::Ready(_)) {
        // A caller does not wait for the back-off after a failed start.
        waiting.step = Step::Ready(failures.start_for_call(now()));
    }
    if let Some(entry) = &waiting.line_entry {
        entry.add_message(room::waiting_call(entities, &held));
    }
    waiting.queue.push(held);
    entities.visit_soon(slot.number);
    Ok(())
}

/// Returns `true` if a message may wait until another entity ends. That is only for casts
/// that were already accepted, because their senders would not learn of a refusal.
fn may_wait_for_an_end(entities: Entities<'_>, held: &Held) -> bool {
    !held.mail.is_call()
        && held.mail.is_accepted()
        && entities.common.limited_bytes.load(Ordering::Relaxed) < LIMITED_BYTES_MAX
}

/// Marks the process that gets a wake-up, which can mean that its key was active on another node.
fn note_if_woken(slot: &Slot, held: &Held) {
    if held.mail.is_wake_up()
        && let Some(tag) = slot.processes.tag_of(&held.to.key)
    {
        tag.set_woken();
    }
}

fn deliver(entities: Entities<'_>, pid: Pid, held: Held) -> Result<(), Box<Refused>> {
    held.deliver(entities.node, pid).map_err(|refused| {
        let (held, error) = refused.into_failure();
        Box::new(Refused::Failed(held, error))
    })
}

fn start_new(entities: Entities<'_>, slot: &mut Slot, key: &EncodedKey) -> Result<Pid, CallError> {
    if entities.common.is_refused(entities.node) {
        return Err(CallError::NoHost);
    }
    if room::is_full(entities, slot) {
        if !entities.common.is_durable() {
            entities.courier.count(entities.node, Problem::LimitReached);
        }
        return Err(CallError::TooManyEntities);
    }
    if !room::take_memory(entities) {
        return Err(CallError::TooManyEntities);
    }
    start(entities, slot, key, &mut None).ok_or(CallError::NoHost)
}
