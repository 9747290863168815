//! How a slot is closed and opened when it changes its holder.

use std::time::Duration;

use bytes::Bytes;
use noex_core::codec::encode_value;
use noex_core::id::EncodedKey;
use noex_core::mailbox::Info;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{Creation, Pid};
use tokio::time::sleep;

use crate::clock::now;
use crate::courier::{Key, Request, SLOTS};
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
    let table = entities.table;
    while !is_at_rest(&table.lock_slot(number)) {
        sleep(REST_INTERVAL).await;
    }
    let peers = forwarded_to(&table.lock_slot(number));
    for peer in peers {
        entities
            .courier
            .request(entities.node, peer, Request::Flush)
            .await;
    }
    let residents = keys_by_node(&table.lock_slot(number), entities.node.creation());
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
        let slot = table.lock_slot(number);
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
