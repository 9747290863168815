//! How a slot is closed and opened when it changes its holder, and how a table ends.

use std::time::Duration;

use bytes::Bytes;
use noex_core::codec::encode_value;
use noex_core::id::EncodedKey;
use noex_core::mailbox::Info;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{Creation, EventKind, ExitReason, LocalNode, Pid, report};
use tokio::time::sleep;

use crate::clock::now;
use crate::courier::{Held, Key, Left, Request, SLOTS, is_out_of_time};
use crate::entity::table::phase::Input;
use crate::entity::table::{Away, Entities, Keys, Slot, Step, WaitingKey};

/// How often a slot that is about to move checks whether its keys have come to rest.
pub(super) const REST_INTERVAL: Duration = Duration::from_millis(2);

/// What moves with a slot: the keys that are running or waiting, with their nodes.
pub(super) type Residents = Vec<(Creation, Vec<Bytes>)>;

/// Opens a slot with [`Input::Open`] or [`Input::Answered`]. `residents` are the keys that are
/// in use, besides those that this node knows.
pub(super) fn open(
    entities: Entities<'_>,
    slot: &mut Slot,
    input: Input,
    residents: impl Iterator<Item = (EncodedKey, Creation)>,
) {
    let stays = !entities.common.is_movable();
    for (key, node) in residents {
        if node != entities.node.creation() {
            slot.note_away(&key, node, stays);
        }
    }
    slot.handle_input(input, now());
    if slot.has_work() || !entities.courier.is_clear(slot.number) {
        entities.visit_soon(slot.number);
    }
}

pub(super) fn close(entities: Entities<'_>, slot: u16) {
    entities.locked(slot, |slot, _| {
        slot.handle_input(Input::Close, now());
        entities.visit_if_needed(slot);
    });
}

/// Closes a slot, and asks its entities to stop after their messages. Returns their pids.
pub(super) fn stop(entities: Entities<'_>, slot: u16, request: &dyn Fn() -> Info) -> Vec<Pid> {
    entities.locked(slot, |slot, _| {
        slot.handle_input(Input::Close, now());
        slot.departure.begin(now());
        entities.visit_if_needed(slot);
        let mut asked = Vec::new();
        for (_, pid) in slot.running() {
            if entities.node.post_stop(pid, request()) {
                asked.push(pid);
            }
        }
        asked
    })
}

/// Returns the keys of a closed slot, once nothing that this node has forwarded can be overtaken
/// by a message from the next holder.
pub(super) async fn pack(entities: Entities<'_>, number: u16) -> Bytes {
    let slot = entities.table.slot(number);
    while !is_at_rest(&slot.lock()) {
        sleep(REST_INTERVAL).await;
    }
    let peers = forwarded_to(&slot.lock());
    for peer in peers {
        entities
            .courier
            .request(entities.node, peer, Request::Flush)
            .await;
    }
    let residents = keys_by_node(&slot.lock(), entities.node.creation());
    if residents.is_empty() {
        return Bytes::new();
    }
    encode_value(&residents).expect("plain data can be encoded")
}

/// Returns `true` if the residents are known, no key is arriving, and no message waits to be
/// forwarded.
fn is_at_rest(slot: &Slot) -> bool {
    let is_forwarding = |away: &Away| away.node.is_some() && !away.queue.is_empty();
    let is_arriving = |waiting: &WaitingKey| matches!(waiting.step, Step::Arriving { .. });
    !slot.phase().is_asking()
        && !slot.away.values().any(is_forwarding)
        && !slot.waiting.values().any(is_arriving)
}

/// Returns `true` if a key of the slot is on its way from another node.
pub(super) fn expects_residents(slot: &Slot) -> bool {
    let follows = |away: &Away| away.node.is_some() && !away.stays;
    let is_arriving = |waiting: &WaitingKey| matches!(waiting.step, Step::Arriving { .. });
    slot.away.values().any(follows) || slot.waiting.values().any(is_arriving)
}

/// Returns the nodes of the residents to which messages were forwarded.
fn forwarded_to(slot: &Slot) -> SortedSet<Creation> {
    slot.away
        .values()
        .filter(|away| away.is_used)
        .filter_map(|away| away.node)
        .collect()
}

/// Returns the keys that are in use, on this node, `me`, and on others.
fn keys_by_node(slot: &Slot, me: Creation) -> Residents {
    let mut by_node = SortedMap::<Creation, Vec<Bytes>>::new();
    for key in slot.keys() {
        by_node
            .entry(me)
            .or_default()
            .push(Bytes::copy_from_slice(&key.0));
    }
    for (key, away) in &slot.away {
        if let Some(node) = away.node {
            by_node
                .entry(node)
                .or_default()
                .push(Bytes::copy_from_slice(&key.0));
        }
    }
    by_node.into_iter().collect()
}

pub(super) fn residents(table: &Keys, slots: &[u16], asker: Creation) -> Option<Vec<Key>> {
    let mut keys = Vec::new();
    for &number in slots.iter().filter(|number| **number < SLOTS) {
        let slot = table.slot(number).lock();
        let is_between_nodes = |waiting: &WaitingKey| match waiting.step {
            Step::Asked(holder) => holder != asker,
            Step::Arriving { .. } => true,
            Step::Ready(_) | Step::NoRoom => false,
        };
        if slot.waiting.values().any(is_between_nodes) {
            return None;
        }
        if !slot.is_open() && slot.has_keys() {
            keys.extend(slot.keys().map(|key| Key { slot: number, key }));
        }
    }
    Some(keys)
}

pub(super) fn left(table: &Keys) -> Left {
    let mut left = Left::default();
    for number in 0..SLOTS {
        let slot = table.slot(number).lock();
        let has_keys = slot.has_keys() || !slot.away.is_empty();
        let is_moving = slot.waiting.values().any(WaitingKey::is_moving);
        left.for_holders |= is_moving || (has_keys && slot.phase().is_claimed());
        left.for_caretaker |= has_keys && !slot.phase().is_claimed();
    }
    left
}

/// Kills the entities, and ends the waits for their children. Their mailboxes are kept.
pub(super) fn kill(table: &Keys, node: &LocalNode) {
    let mut count = 0_usize;
    let mut first_key = None;
    for number in 0..SLOTS {
        let mut slot = table.slot(number).lock();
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

pub(super) fn abandon(table: &Keys, node: &LocalNode) -> Vec<Held> {
    let mut left = Vec::new();
    let mut states = Vec::new();
    *table.common.host.write() = None;
    for number in 0..SLOTS {
        let mut slot = table.slot(number).lock();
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

    let entity = table.common.name;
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

    if table.common.running() == 0 {
        table.drop_shared();
    }
    left
}
