//! How a slot is closed and opened when it changes its holder, and how a table ends.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use noex_core::codec::encode_value;
use noex_core::id::EncodedKey;
use noex_core::mailbox::Info;
use noex_core::{Creation, EventKind, ExitReason, LocalNode, Pid, report};
use tokio::time::sleep;

use super::entities::Entities;
use super::phase::Input;
use super::slot::{Away, Slot, Step, WaitingKey};
use super::table::Keys;
use crate::clock::now;
use crate::courier::{Held, Key, Left, Request, SLOTS};
use crate::log_target::entity::SLOTS as LOG;

/// How often a slot that is about to move checks whether its keys have come to rest.
pub(super) const REST_INTERVAL: Duration = Duration::from_millis(2);

/// What moves with a slot: the keys that are running or waiting, with their nodes.
pub(super) type Residents = Vec<(Creation, Vec<Bytes>)>;

impl Entities<'_> {
    /// Opens a slot with [`Input::Open`] or [`Input::Answered`]. `residents` are the keys that are
    /// in use, besides those that this node knows.
    pub(super) fn open(
        self,
        slot: &mut Slot,
        input: Input,
        residents: impl Iterator<Item = (EncodedKey, Creation)>,
    ) {
        let stays = !self.common.is_movable();
        for (key, node) in residents {
            if node != self.node.creation() {
                slot.note_away(&key, node, stays);
            }
        }
        slot.handle_input(input, now());
        if slot.has_work() || !self.courier.is_clear(slot.number) {
            self.visit_soon(slot.number);
        }
    }

    pub(super) fn close(self, slot: u16) {
        self.locked(slot, |slot, _| {
            slot.handle_input(Input::Close, now());
            self.visit_if_needed(slot);
        });
    }

    /// Closes a slot, and asks its entities to stop after their messages. Returns their pids.
    pub(super) fn stop(self, slot: u16, request: &dyn Fn() -> Info) -> Vec<Pid> {
        self.locked(slot, |slot, _| {
            slot.handle_input(Input::Close, now());
            slot.departure.begin(now());
            self.visit_if_needed(slot);
            let mut asked = Vec::new();
            for (_, pid) in slot.running() {
                if self.node.post(pid, request()) {
                    asked.push(pid);
                }
            }
            asked
        })
    }

    /// Returns the keys of a closed slot, once nothing that this node has forwarded can be overtaken
    /// by a message from the next holder.
    pub(super) async fn pack(self, number: u16) -> Bytes {
        let slot = self.table.slot(number);
        while !slot.lock().is_at_rest() {
            sleep(REST_INTERVAL).await;
        }
        let forwarded_to = slot.lock().forwarded_to();
        for peer in forwarded_to {
            self.courier.request(self.node, peer, Request::Flush).await;
        }
        let residents = slot.lock().residents(self.node.creation());
        if residents.is_empty() {
            return Bytes::new();
        }
        encode_value(&residents).expect("plain data can be encoded")
    }
}

impl Slot {
    /// Returns `true` if the residents are known, no key is arriving, and no message waits to be
    /// forwarded.
    fn is_at_rest(&self) -> bool {
        let is_forwarding = |away: &Away| away.node.is_some() && !away.queue.is_empty();
        let is_arriving = |waiting: &WaitingKey| matches!(waiting.step, Step::Arriving { .. });
        !self.phase().is_asking()
            && !self.away.values().any(is_forwarding)
            && !self.waiting.values().any(is_arriving)
    }

    /// Returns the nodes of the residents to which messages were forwarded.
    fn forwarded_to(&self) -> BTreeSet<Creation> {
        self.away
            .values()
            .filter(|away| away.is_used)
            .filter_map(|away| away.node)
            .collect()
    }

    /// Returns the keys that are in use, on this node, `me`, and on others.
    fn residents(&self, me: Creation) -> Residents {
        let mut by_node = BTreeMap::<Creation, Vec<Bytes>>::new();
        for key in self.keys() {
            by_node
                .entry(me)
                .or_default()
                .push(Bytes::copy_from_slice(&key.0));
        }
        for (key, away) in &self.away {
            if let Some(node) = away.node {
                by_node
                    .entry(node)
                    .or_default()
                    .push(Bytes::copy_from_slice(&key.0));
            }
        }
        by_node.into_iter().collect()
    }
}

impl Keys {
    pub(super) fn residents(&self, slots: &[u16], asker: Creation) -> Option<Vec<Key>> {
        let mut keys = Vec::new();
        for &number in slots.iter().filter(|number| **number < SLOTS) {
            let slot = self.slot(number).lock();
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

    pub(super) fn left(&self) -> Left {
        let mut left = Left::default();
        for number in 0..SLOTS {
            let slot = self.slot(number).lock();
            let has_keys = slot.has_keys() || !slot.away.is_empty();
            let is_moving = slot.waiting.values().any(WaitingKey::is_moving);
            left.for_holders |= is_moving || (has_keys && slot.phase().is_claimed());
            left.for_caretaker |= has_keys && !slot.phase().is_claimed();
        }
        left
    }

    /// Kills the entities. Their mailboxes are kept.
    pub(super) fn kill(&self, node: &LocalNode) {
        let mut count = 0_usize;
        let mut first_key = None;
        for number in 0..SLOTS {
            let mut slot = self.slot(number).lock();
            slot.handle_input(Input::Close, now());
            slot.processes.for_each(&mut |key, pid, _| {
                node.end_process(pid, ExitReason::Killed);
                first_key.get_or_insert_with(|| key.clone());
                count += 1;
            });
        }
        let entity = self.common.name;
        if let Some(key) = first_key {
            report!(
                target: LOG, warn, node, EventKind::EntityFailed, entity, count, ?key,
                "entities did not stop in time: killing them; they lose their current messages and \
                 the states that are not stored"
            );
        }
    }

    pub(super) fn abandon(&self, node: &LocalNode) -> Vec<Held> {
        let mut left = Vec::new();
        let mut states = Vec::new();
        *self.common.host.write() = None;
        for number in 0..SLOTS {
            let mut slot = self.slot(number).lock();
            slot.handle_input(Input::Abandon, now());
            slot.processes
                .for_each(&mut |_, pid, _| node.end_process(pid, ExitReason::Killed));
            for mut waiting in std::mem::take(&mut slot.waiting).into_values() {
                left.append(&mut waiting.earlier);
                left.extend(waiting.queue.take());
                states.extend(waiting.state);
            }
            for away in slot.away.values_mut() {
                left.extend(away.queue.take());
            }
        }

        let entity = self.common.name;
        let count = states.len();
        if count > 0 {
            report!(
                target: LOG, warn, node, EventKind::StateLost, entity, count,
                "states dropped: no node that stays has taken them"
            );
        }

        if self.common.running() == 0 {
            self.drop_shared();
        }
        left
    }
}
