//! The holder's side of residents: it forwards their messages, and takes them when they leave.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use noex_core::id::EncodedKey;
use noex_core::{CallError, Creation, Encoded, EventKind, Target, report};
use noex_gen_server::moving::State;
use noex_registry::Registry;

use super::entities::{Entities, Later};
use super::names::slot_name;
use super::phase::Input;
use super::slot::{Away, Slot, Step, WaitingKey};
use crate::clock::now;
use crate::courier::{Contact, FORWARDED, Held, Key, KeyMessage, Leave, Refused, Sent, Way};
use crate::host::{PassOn, local_name};
use crate::log_target::entity::SLOTS as LOG;

impl<'a> Entities<'a> {
    /// Forwards or queues a message for a key that is away.
    pub(super) fn accept_for_away(
        self,
        slot: &mut Slot,
        mut held: Held,
    ) -> Result<(), Box<Refused>> {
        let away = slot.away.get_mut(&held.to.key).expect("the key is away");
        if let Some(node) = away.node.filter(|_| away.stays && away.queue.is_empty())
            && let Some(mut message) = held.mail.to_message()
        {
            (message.flow.can_wait, away.is_used) = (false, true);
            match self.forward(node, &held, message) {
                Ok(()) => return Ok(()),
                Err(CallError::Full | CallError::NoConnection { .. }) => {}
                Err(error) => return Err(Box::new(Refused::Failed(held, error))),
            }
        }
        if away.queue.refuses(&held) {
            return Err(Box::new(Refused::Failed(held, CallError::Full)));
        }
        if let Err(error) = self.courier.admit(&mut held, Some(&away.queue)) {
            return Err(Box::new(Refused::Failed(held, error)));
        }
        away.queue.push(held);
        self.visit_soon(slot.number);
        Ok(())
    }

    /// Empties the queues of the keys that are away, as far as that is possible.
    pub(super) fn tend_away(self, slot: &mut Slot, later: &mut Later<'a>, now: Instant) {
        let (number, is_open) = (slot.number, slot.is_open());
        self.forget_strangers(slot, later, now);
        // While the slot is about to open, it is not known yet where these keys are.
        let is_opening = !is_open && slot.phase().is_claimed_here();
        let is_gone = |_: &_, away: &mut Away| away.node.is_none() && !is_opening;
        for (key, mut away) in slot.away.extract_if(.., is_gone) {
            if is_open && !slot.waiting.contains_key(&key) && slot.processes.pid(&key).is_none() {
                slot.waiting
                    .insert(key, WaitingKey::new(Step::Ready(now), None, away.queue));
            } else {
                later.then(move || self.courier.adopt(self.node, away.queue.take().into_iter()));
            }
        }
        for (key, away) in slot.away.iter_mut().filter(|(_, it)| !it.queue.is_empty()) {
            let sweep_at = away
                .queue
                .sweep(self.node, now, &CallError::NoHost, &mut later.failed);
            later.retry_at(sweep_at);
            let Some(node) = away.node.filter(|_| away.stays || !is_open) else {
                continue;
            };
            away.is_used = true;
            let forward = |held: &Held, message| self.forward(node, held, message);
            // The slot is about to move, and does not wait for credit.
            match is_open.then(|| away.queue.send(self.node, &mut later.failed, forward)) {
                Some(Sent::All) => {}
                Some(Sent::Blocked(delay)) => later.retry_at(Some(now + delay)),
                Some(Sent::UpToUnencoded) | None => {
                    let (key, items) = (key.clone(), away.queue.lend());
                    let at_once = (!is_open).then_some(node);
                    later.then(move || {
                        self.encode_for_away(Key { slot: number, key }, items, at_once);
                    });
                }
            }
        }
    }

    /// Encodes the messages that were lent from the queue of a key. Sends them to the node `at_once`,
    /// or else gives them back.
    fn encode_for_away(self, key: Key, items: VecDeque<Held>, at_once: Option<Creation>) {
        let mut items = self.courier.encode_all(self.node, items);
        if let Some(node) = at_once {
            let send = |held| self.courier.send_mail(self.node, node, held, Way::Forward);
            items.drain(..).for_each(send);
        }
        let mut slot = self.table.slot(key.slot).lock();
        slot.away.entry(key.key).or_default().queue.give_back(items);
        self.visit_soon(key.slot);
    }

    pub(super) fn handle_leave(self, from: Creation, leave: Leave) {
        let key = leave.key.clone();
        if let Some(answer) = self.locked(key.slot, |slot, _| Self::answer(slot, from, &key)) {
            return self.tell(from, answer);
        }
        let Ok(mut state) = self.take_state(from, leave) else {
            return self.tell(from, KeyMessage::Refused(key));
        };
        let answer = self.locked(key.slot, |slot, _| {
            Self::answer(slot, from, &key).unwrap_or_else(|| {
                let away = slot.away.remove(&key.key).expect("`answer` has noted it");
                let step = Step::Arriving {
                    from,
                    is_told: true,
                };
                slot.waiting.insert(
                    key.key.clone(),
                    WaitingKey::new(step, state.take(), away.queue),
                );
                KeyMessage::Accepted(key.clone())
            })
        });
        self.tell(from, answer);
    }

    pub(super) fn accept_earlier(self, from: Creation, held: Held) {
        self.locked(held.to.slot, |slot, later| {
            match slot.waiting.get_mut(&held.to.key) {
                Some(waiting) if is_arriving(waiting, from) => waiting.earlier.push(held),
                _ => later.then(move || self.courier.adopt_next(self.node, held)),
            }
        });
    }

    pub(super) fn handle_left(self, from: Creation, key: &Key) {
        self.locked(key.slot, |slot, _| {
            let waiting = slot.waiting.get_mut(&key.key);
            if let Some(waiting) = waiting.filter(|it| is_arriving(it, from)) {
                waiting.arrived(now());
                self.visit_soon(key.slot);
            }
        });
    }

    pub(super) fn handle_here(self, from: Creation, number: u16, mut keys: Vec<Bytes>) {
        let unknown = self.locked(number, |slot, _| {
            slot.is_open().then(|| {
                keys.retain(|key| !slot.note_away(&EncodedKey::from(&**key), from, true));
                self.visit_if_needed(slot);
                keys
            })
        });
        self.tell(from, KeyMessage::Checked(number, unknown));
    }

    /// Sends `Accepted` again, if it may have been lost.
    pub(super) fn repeat_accepted(self, slot: u16, key: &EncodedKey, waiting: &mut WaitingKey) {
        if let Step::Arriving { from, is_told } = &mut waiting.step
            && !std::mem::replace(is_told, true)
        {
            self.tell(*from, KeyMessage::Accepted(Key::new(slot, &key.0)));
        }
    }

    /// Forgets the residents on nodes that are not members. The previous holder may have listed a
    /// node that has just gone down, or one of which this node has not heard yet.
    fn forget_strangers(self, slot: &mut Slot, later: &mut Later<'a>, now: Instant) {
        let Some(since) = slot.phase().unchecked_since() else {
            return;
        };
        let is_stranger = |node: &Creation| self.node.node_of(*node).is_none();
        let until = since + self.node.router().silence_max();
        let is_lost = |node: &Creation| now >= until || self.courier.was_lost(*node);
        let mut has_strangers = false;
        for away in slot.away.values_mut() {
            away.node.take_if(|node| is_stranger(node) && is_lost(node));
            has_strangers |= away.node.as_ref().is_some_and(is_stranger);
        }
        if has_strangers {
            later.retry_at(Some(until));
        } else {
            slot.handle_input(Input::ResidentNodesChecked, now);
        }
    }

    /// Returns the answer to a `Leave`, unless that depends on its state.
    fn answer(slot: &mut Slot, from: Creation, key: &Key) -> Option<KeyMessage> {
        if slot
            .waiting
            .get(&key.key)
            .is_some_and(|it| is_arriving(it, from))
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
    fn take_state(self, from: Creation, leave: Leave) -> Result<Option<State>, ()> {
        let (me, entity, key) = (self.node.creation(), self.common.name, &leave.key.key);
        if !leave.refused_by.contains(&me) {
            let decoded = leave.state.map(|it| self.table.decode(&it)).transpose();
            return decoded.map_err(|error| {
                let from = self.node.node_of(from);
                report!(
                    target: LOG, warn, self.node, EventKind::StateRefused, entity, ?key, from?, %error,
                    "state can't be decoded: leaving it to other nodes; check that both nodes use \
                     compatible versions of the server"
                );
            });
        }
        // If this node stops too, the next holder or a caretaker may take the state.
        if self.common.must_go() || self.pass_slot_on(leave.key.slot, &leave.refused_by) {
            return Err(());
        }
        report!(
            target: LOG, error, self.node, EventKind::StateLost, entity, ?key,
            "no host can decode the state of an entity that can't stay on its node: it starts \
             again without it"
        );
        Ok(None)
    }

    /// Asks the host to give a slot to a host that is not in `except`. Fails if there is none.
    fn pass_slot_on(self, slot: u16, except: &[Creation]) -> bool {
        let (Some(registry), Some(host)) = (Registry::of(self.node), self.common.host()) else {
            return true;
        };
        let hosts = registry.members(&local_name(&self.common.host_name));
        let hosts = hosts.into_iter().map(|it| it.creation());
        let hosts = hosts.filter(|it| !except.contains(it));
        let mut hosts = hosts.map(|it| (it, self.courier.contact_or_greet(self.node, it)));
        match hosts.find(|(_, contact)| *contact != Contact::Closed) {
            Some((to, Contact::Open)) => {
                let item = slot_name(&self.common.host_name, slot);
                PassOn { item, to }.post(self.node, host);
            }
            Some(_not_known_yet) => {}
            None => return false,
        }
        true
    }

    fn forward(self, to: Creation, held: &Held, mut message: Encoded) -> Result<(), CallError> {
        // All forwarded messages of a slot share one stream, and so keep their order.
        message.from = None;
        let id: Arc<_> = self
            .courier
            .id(held.to.slot | FORWARDED, held.to.key.clone());
        let sent = self
            .node
            .redirect_message(&Target::Keyed { node: to, id }, message);
        Ok(sent.map(drop)?)
    }
}

fn is_arriving(waiting: &WaitingKey, node: Creation) -> bool {
    matches!(waiting.step, Step::Arriving { from, .. } if from == node)
}
