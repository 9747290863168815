//! How a slot is closed and opened when it changes its holder, and how a table ends.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use noex_core::codec::encode_value;
use noex_core::id::EncodedKey;
use noex_core::mailbox::Info;
use noex_core::{Creation, EventKind, ExitReason, LocalNode, Pid, report};
use tokio::time::sleep;

use super::entities::{AnyTable, Entities};
use super::phase::Input;
use super::slot::{Slot, Step};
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
        let (me, stays) = (self.node.creation(), !self.common.is_movable);
        for (key, node) in residents.filter(|(_, node)| *node != me) {
            slot.note_away(&key, node, stays);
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
            let pids = slot.running().into_iter().map(|(_, pid)| pid);
            pids.filter(|pid| self.node.post(*pid, request())).collect()
        })
    }

    /// Returns the keys of a closed slot, once nothing that this node has forwarded can be overtaken
    /// by a message from the next holder.
    pub(super) async fn pack(self, number: u16) -> Bytes {
        let is_at_rest = |slot: &Slot| {
            let mut waiting = slot.waiting.values();
            !slot.phase().is_asking()
                && slot
                    .away
                    .values()
                    .all(|it| it.node.is_none() || it.queue.is_empty())
                && !waiting.any(|it| matches!(it.step, Step::Arriving { .. }))
        };
        while !is_at_rest(&self.table.slot(number).lock()) {
            sleep(REST_INTERVAL).await;
        }
        let used: BTreeSet<Creation> = {
            let slot = self.table.slot(number).lock();
            slot.away
                .values()
                .filter(|it| it.is_used)
                .filter_map(|it| it.node)
                .collect()
        };
        for peer in used {
            self.courier.request(self.node, peer, Request::Flush).await;
        }
        let (mut residents, me) = (BTreeMap::<_, Vec<_>>::new(), self.node.creation());
        let slot = self.table.slot(number).lock();
        let away = slot
            .away
            .iter()
            .filter_map(|(key, it)| Some((key.clone(), it.node?)));
        for (key, node) in slot.keys().map(|key| (key, me)).chain(away) {
            residents
                .entry(node)
                .or_default()
                .push(Bytes::copy_from_slice(&key.0));
        }
        drop(slot);
        if residents.is_empty() {
            return Bytes::new();
        }
        encode_value(&Residents::from_iter(residents)).expect("plain data can be encoded")
    }
}

impl dyn AnyTable + '_ {
    pub(super) fn residents(&self, slots: &[u16], asker: Creation) -> Option<Vec<Key>> {
        let mut keys = Vec::new();
        for &number in slots.iter().filter(|it| **it < SLOTS) {
            let slot = self.slot(number).lock();
            let is_between_nodes = |step| match step {
                Step::Asked(holder) => holder != asker,
                other => matches!(other, Step::Arriving { .. }),
            };
            if slot.waiting.values().any(|it| is_between_nodes(it.step)) {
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
            let is_moving = slot.waiting.values().any(|it| it.is_moving());
            left.for_holders |= is_moving || (has_keys && slot.phase().is_claimed());
            left.for_caretaker |= has_keys && !slot.phase().is_claimed();
        }
        left
    }

    /// Kills the entities. Their mailboxes are kept.
    pub(super) fn kill(&self, node: &LocalNode) {
        let mut count = 0_usize;
        for number in 0..SLOTS {
            let mut slot = self.slot(number).lock();
            slot.handle_input(Input::Close, now());
            slot.processes.for_each(&mut |_, pid, _| {
                node.end_process(pid, ExitReason::Killed);
                count += 1;
            });
        }
        let entity = self.common().name;
        if count > 0 {
            report!(
                target: LOG, warn, node, EventKind::EntityFailed, entity, count,
                "entities did not stop in time: killing them; they lose their current messages and \
                 the states that are not stored"
            );
        }
    }

    pub(super) fn abandon(&self, node: &LocalNode) -> Vec<Held> {
        let (mut left, mut states) = (Vec::new(), Vec::new());
        *self.common().host.write() = None;
        for number in 0..SLOTS {
            let mut slot = self.slot(number).lock();
            slot.handle_input(Input::Abandon, now());
            slot.processes
                .for_each(&mut |_, pid, _| node.end_process(pid, ExitReason::Killed));
            for mut waiting in std::mem::take(&mut slot.waiting).into_values() {
                left.extend(waiting.earlier.drain(..).chain(waiting.queue.take()));
                states.extend(waiting.state);
            }
            left.extend(slot.away.values_mut().flat_map(|it| it.queue.take()));
        }
        let (entity, count) = (self.common().name, states.len());
        if count > 0 {
            report!(
                target: LOG, warn, node, EventKind::StateLost, entity, count,
                "states dropped: no node that stays has taken them"
            );
        }
        if self.common().running() == 0 {
            self.drop_shared();
        }
        left
    }
}
