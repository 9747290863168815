//! The holder's side of residents: it forwards their messages, and takes them when they leave.

use std::collections::VecDeque;
use std::time::Instant;

use bytes::Bytes;
use noex_core::id::EncodedKey;
use noex_core::{CallError, Creation, Encoded, EventKind, Target, report};
use noex_gen_server::moving::State;
use noex_registry::Registry;

use crate::clock::now;
use crate::courier::{
    CONTROL_SIZE_MAX, Contact, FORWARDED, Held, Key, KeyMessage, Leave, Refused, Sent, Way,
};
use crate::entity::address::slot_name;
use crate::entity::table::phase::Input;
use crate::entity::table::{Entities, Later, Slot, Step, WaitingKey};
use crate::host::{Posted, hosts_named};
use crate::plan;

/// What happens to the messages for a key that is away, once they are encoded.
#[derive(Clone, Copy)]
enum AfterEncoding {
    /// They return to their queue, and are forwarded when there is credit.
    Queue,
    /// They go to this node without waiting for credit, because the slot is about to move.
    SendTo(Creation),
}

/// This node does not take the state of a resident, and leaves it to another one.
struct StateRefused;

/// Forwards or queues a message for a key that is away.
pub(super) fn accept_for_away(
    entities: Entities<'_>,
    slot: &mut Slot,
    mut held: Held,
) -> Result<(), Box<Refused>> {
    debug_assert!(
        slot.is_open(),
        "only an open slot accepts messages for keys on other nodes"
    );

    let away = slot.away.get_mut(&held.to.key).expect("the key is away");
    if let Some(node) = away.node
        && away.stays
        && away.queue.is_empty()
        && let Some(mut message) = held.mail.to_message()
    {
        message.flow.can_wait = false;
        away.is_used = true;
        match forward(entities, node, &held, message) {
            Ok(()) => return Ok(()),
            Err(CallError::Full | CallError::NoConnection { .. }) => {}
            Err(error) => return Err(Box::new(Refused::Failed(held, error))),
        }
    }

    if away.queue.refuses(&held) {
        return Err(Box::new(Refused::Failed(held, CallError::Full)));
    }
    if let Err(error) = entities.courier.admit(&mut held, Some(&away.queue)) {
        return Err(Box::new(Refused::Failed(held, error)));
    }

    away.queue.push(held);
    entities.visit_soon(slot.number);
    Ok(())
}

/// Empties the queues of the keys that are away, as far as that is possible.
pub(super) fn tend_away<'a>(
    entities: Entities<'a>,
    slot: &mut Slot,
    later: &mut Later<'a>,
    now: Instant,
) {
    forget_strangers(entities, slot, later, now);
    // While the slot is about to open, it is not known yet where these keys are.
    let is_opening = !slot.is_open() && slot.phase().is_claimed_here();
    if !is_opening {
        take_back_queues(entities, slot, later, now);
    }

    let number = slot.number;
    let is_open = slot.is_open();
    for (key, away) in &mut slot.away {
        if away.queue.is_empty() {
            continue;
        }
        let sweep_at = away
            .queue
            .sweep(entities.node, now, &CallError::NoHost, &mut later.failed);
        later.retry_at(sweep_at);

        let Some(node) = away.node else { continue };
        if is_open && !away.stays {
            // The messages wait until the key has arrived.
            continue;
        }
        away.is_used = true;
        let after = if is_open {
            let forward = |held: &Held, message| forward(entities, node, held, message);
            match away
                .queue
                .send(entities.node, now, &mut later.failed, forward)
            {
                Sent::All => continue,
                Sent::Blocked(delay) => {
                    later.retry_at(Some(now + delay));
                    continue;
                }
                Sent::UpToUnencoded => AfterEncoding::Queue,
            }
        } else {
            AfterEncoding::SendTo(node)
        };

        let key = Key {
            slot: number,
            key: key.clone(),
        };
        let lent = away.queue.lend();
        later.then(move || encode_for_away(entities, key, lent, after));
    }
}

/// Takes back the messages for the keys that are no longer on another node. Such a key starts
/// here if it can. Otherwise its messages are sent like new ones.
fn take_back_queues<'a>(
    entities: Entities<'a>,
    slot: &mut Slot,
    later: &mut Later<'a>,
    now: Instant,
) {
    let is_open = slot.is_open();
    for (key, mut away) in slot.away.extract_if(.., |_, away| away.node.is_none()) {
        if is_open && !slot.waiting.contains_key(&key) && slot.processes.pid(&key).is_none() {
            let waiting = WaitingKey::new(Step::Ready(now), None, away.queue);
            slot.waiting.insert(key, waiting);
        } else {
            later.then(move || {
                entities
                    .courier
                    .adopt(entities.node, away.queue.take().into_iter());
            });
        }
    }
}

/// Encodes the messages that were lent from the queue of a key.
fn encode_for_away(entities: Entities<'_>, key: Key, lent: VecDeque<Held>, after: AfterEncoding) {
    let mut encoded = entities
        .courier
        .encode_all(entities.node, lent, CONTROL_SIZE_MAX);
    if let AfterEncoding::SendTo(node) = after {
        for held in encoded.drain(..) {
            entities
                .courier
                .send_mail(entities.node, node, held, Way::Forward);
        }
    }
    let mut slot = entities.table.lock_slot_mut(key.slot);
    slot.away
        .entry(key.key)
        .or_default()
        .queue
        .give_back(encoded);
    entities.visit_soon(key.slot);
}

pub(super) fn handle_leave(entities: Entities<'_>, from: Creation, leave: Leave) {
    let key = leave.key.clone();
    if let Some(answer) = entities.locked(key.slot, |slot, _| answer(slot, from, &key)) {
        return entities.tell(from, answer);
    }
    let Ok(mut state) = take_state(entities, from, leave) else {
        return entities.tell(from, KeyMessage::Refused(key));
    };
    let answer = entities.locked(key.slot, |slot, _| {
        // The slot may have changed while the state was decoded.
        if let Some(answer) = answer(slot, from, &key) {
            return answer;
        }
        let away = slot.away.remove(&key.key).expect("`answer` has noted it");
        let step = Step::Arriving {
            from,
            is_told: true,
        };
        let waiting = WaitingKey::new(step, state.take(), away.queue);
        slot.waiting.insert(key.key.clone(), waiting);
        KeyMessage::Accepted(key.clone())
    });
    entities.tell(from, answer);
}

pub(super) fn accept_earlier(entities: Entities<'_>, from: Creation, held: Held) {
    entities.locked(held.to.slot, |slot, later| {
        let waiting = slot.waiting.get(&held.to.key);
        if !waiting.is_some_and(|waiting| waiting.is_arriving_from(from)) {
            return later.then(move || entities.courier.adopt_next(entities.node, held));
        }
        note_wake_up(entities, slot, &held);
        let waiting = slot.waiting.get_mut(&held.to.key).expect("it is arriving");
        waiting.earlier.push(held);
    });
}

/// Counts a waiting key as active if `held` is a wake-up. The wake-up alone would be lost if this
/// node stopped, or the load failed, before the entity has started its timers and tasks again.
pub(super) fn note_wake_up(entities: Entities<'_>, slot: &mut Slot, held: &Held) {
    if held.mail.is_wake_up() && entities.common.is_durable() {
        slot.restarts.arrived(&held.to.key, now());
    }
}

pub(super) fn handle_left(entities: Entities<'_>, from: Creation, key: &Key) {
    entities.locked(key.slot, |slot, _| {
        if let Some(waiting) = slot.waiting.get_mut(&key.key)
            && waiting.is_arriving_from(from)
        {
            waiting.arrived(now());
            entities.visit_soon(key.slot);
        }
    });
}

pub(super) fn handle_here(
    entities: Entities<'_>,
    from: Creation,
    number: u16,
    mut keys: Vec<Bytes>,
) {
    let unknown = entities.locked(number, |slot, _| {
        if !slot.is_open() {
            return None;
        }
        // The keys that are left have another copy.
        keys.retain(|key| !slot.note_away(&EncodedKey::from(&**key), from, true));
        entities.visit_if_needed(slot);
        Some(keys)
    });
    entities.tell(from, KeyMessage::Checked(number, unknown));
}

/// Sends `Accepted` again, if it may have been lost.
pub(super) fn repeat_accepted(entities: Entities<'_>, slot: &mut Slot) {
    for (key, waiting) in &mut slot.waiting {
        if let Step::Arriving { from, is_told } = &mut waiting.step
            && !*is_told
        {
            *is_told = true;
            entities.tell(*from, KeyMessage::Accepted(Key::new(slot.number, &key.0)));
        }
    }
}

/// Forgets the residents on nodes that are not members. The previous holder may have listed a
/// node that has just gone down, or one of which this node has not heard yet.
fn forget_strangers<'a>(
    entities: Entities<'a>,
    slot: &mut Slot,
    later: &mut Later<'a>,
    now: Instant,
) {
    let Some(since) = slot.phase().unchecked_since() else {
        return;
    };
    let until = since + entities.node.router().silence_max();
    let mut has_strangers = false;
    for away in slot.away.values_mut() {
        let Some(node) = away.node else { continue };
        if entities.node.node_of(node).is_some() {
            continue;
        }
        if now >= until || entities.courier.was_lost(node) {
            away.node = None;
        } else {
            has_strangers = true;
        }
    }
    if has_strangers {
        later.retry_at(Some(until));
    } else {
        slot.handle_input(Input::ResidentNodesChecked, now);
    }
}

/// Returns the answer to a `Leave`, unless that depends on its state.
fn answer(slot: &mut Slot, from: Creation, key: &Key) -> Option<KeyMessage> {
    if let Some(waiting) = slot.waiting.get(&key.key)
        && waiting.is_arriving_from(from)
    {
        Some(KeyMessage::Accepted(key.clone()))
    } else if !slot.is_open() {
        Some(KeyMessage::Later(key.clone()))
    } else if !slot.note_away(&key.key, from, false) {
        Some(KeyMessage::Unknown(key.clone()))
    } else {
        None
    }
}

/// Decodes the state of a resident. If that fails, refuses it, unless no node can keep it.
fn take_state(
    entities: Entities<'_>,
    from: Creation,
    leave: Leave,
) -> Result<Option<State>, StateRefused> {
    let entity = entities.common.name;
    let key = &leave.key.key;
    if !leave.refused_by.contains(&entities.node.creation()) {
        let Some(encoded) = leave.state else {
            return Ok(None);
        };
        let decode = entities.table.kind.decode_state;
        return match State::arrive(&format_args!("{entity} {key:?}"), &encoded, decode) {
            Ok(state) => Ok(Some(state)),
            Err(error) => {
                let from = entities.node.node_of(from);
                report!(
                    warn, entities.node, EventKind::StateRefused,
                    entity, ?key, from?, %error,
                    "state can't be decoded: leaving it to other nodes; check that both nodes \
                     use compatible versions of the server"
                );
                Err(StateRefused)
            }
        };
    }

    // If this node stops too, the next holder or a caretaker may take the state.
    if entities.common.must_go() || pass_slot_on(entities, leave.key.slot, &leave.refused_by) {
        return Err(StateRefused);
    }
    report!(
        error,
        entities.node,
        EventKind::StateLost,
        entity,
        ?key,
        "no host can decode the state of an entity that can't stay on its node: it starts \
         again without it"
    );
    Ok(None)
}

/// Asks the host to give a slot to a host that is not in `except`. Returns `false` if there is
/// none.
fn pass_slot_on(entities: Entities<'_>, slot: u16, except: &[Creation]) -> bool {
    let Some(registry) = Registry::of(entities.node) else {
        return true;
    };
    let Some(own_host) = entities.common.host() else {
        return true;
    };

    for host in hosts_named(&registry, &entities.common.host_name) {
        let to = host.creation();
        if except.contains(&to) {
            continue;
        }
        match entities.courier.contact_or_greet(entities.node, to) {
            Contact::Open => {
                let item = slot_name(&entities.common.host_name, slot);
                Posted::Input(plan::Input::Unloadable { item, to }).post(entities.node, own_host);
                return true;
            }
            // The resident sends `Leave` again, and the contact may be known by then.
            Contact::Unknown | Contact::Greeting => return true,
            Contact::Closed => {}
        }
    }
    false
}

fn forward(
    entities: Entities<'_>,
    to: Creation,
    held: &Held,
    mut message: Encoded,
) -> Result<(), CallError> {
    // All forwarded messages of a slot share one stream, and so keep their order.
    message.from = None;
    let id = entities
        .courier
        .id(held.to.slot | FORWARDED, held.to.key.clone());
    entities
        .node
        .redirect_message(&Target::Keyed { node: to, id }, message)?;
    Ok(())
}
