//! `LocalChild`: the mailbox and the state of a child between its processes, and how they move.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use bytes::Bytes;
use noex_core::codec::{decode_value, encode_value};
use noex_core::sorted::SortedMap;
use noex_core::trace::BaggageBudget;
use noex_core::{CallError, Creation, EventKind, ExitReason, LocalNode, report};
use noex_gen_server::ending::Seat;
use noex_gen_server::mail::Mail;
use noex_gen_server::moving::State;
use noex_supervisor::parts::{Movable, Root, Subtree, WorkerKey};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::failing_casts::BufferedCasts;
use super::table::{courier_of, forward, forward_calls, id_of, kept_on};
use crate::courier::{CONTROL_SIZE_MAX, Carried, Key, Problem};
use crate::host::Fate;
use crate::named_children::NamedChildren;
use crate::start_limits::FAILED_STARTS_MAX;

/// What this node has of a child that it holds.
#[derive(Debug, Default)]
pub(super) struct LocalChild {
    pub(super) seat: Seat,
    pub(super) subtree: Subtree,
    /// Leads the supervisors below the current process to the subtree.
    pub(super) root: Option<Root>,
    /// Whether the messages in the seats were sent with the last offer.
    is_packed: bool,
    /// How often its `init` has exceeded the time limit.
    pub(super) slow_inits: u32,
    pub(super) failed_starts: u32,
    /// Set while its casts wait after many failed starts.
    pub(super) buffered: Option<BufferedCasts>,
    /// Those of a movable child that was asked to stop for a move.
    pub(super) named_children: NamedChildren,
    /// See [`Arrival::undecoded`].
    pub(super) undecoded: Option<Bytes>,
}

/// What moves with a child.
#[derive(Serialize, Deserialize)]
struct Parcel {
    from: Creation,
    state: Option<Bytes>,
    mail: Vec<Carried>,
    /// The mailboxes of the workers below the child, by their kept names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    workers: BTreeMap<Arc<str>, Vec<Carried>>,
    /// The states of those workers that are movable.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    worker_states: BTreeMap<Arc<str>, Bytes>,
    /// The movable workers without a global name, by their paths.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    unnamed: BTreeMap<Arc<str>, Unnamed>,
    /// The names and paths of the workers in pools, each with the sizes of those pools.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pool_sizes: BTreeMap<Arc<str>, Vec<usize>>,
}

#[derive(Serialize, Deserialize)]
struct Unnamed {
    state: Option<Bytes>,
    mail: Vec<Carried>,
}

/// What has arrived for one worker. Its state is only decoded when it starts.
#[derive(Debug)]
struct ArrivedWorker {
    state: Option<Bytes>,
    mail: Vec<Mail>,
    pool_sizes: Vec<usize>,
}

/// A decoded [`Parcel`].
#[derive(Debug, Default)]
pub(super) struct Arrival {
    from: Option<Creation>,
    state: Option<State>,
    /// The state of a suspected child. No code of the program sees it until the child's delay is over.
    pub(super) undecoded: Option<Bytes>,
    mail: Vec<Mail>,
    workers: SortedMap<WorkerKey, ArrivedWorker>,
}

impl Arrival {
    pub(super) fn decode(
        node: &LocalNode,
        movable: Option<&Movable>,
        bytes: &[u8],
    ) -> (Self, Vec<CallError>) {
        let (mut arrival, mut errors) = Self::unpack(node, bytes);
        if let Some(state) = arrival.undecoded.take() {
            match decode_state(movable, &state) {
                Ok(state) => arrival.state = Some(state),
                Err(error) => errors.push(error),
            }
        }
        (arrival, errors)
    }

    /// Like [`Self::decode`], but leaves the state [undecoded](Self::undecoded).
    pub(super) fn unpack(node: &LocalNode, bytes: &[u8]) -> (Self, Vec<CallError>) {
        let mut parcel = match decode_value::<Parcel>(bytes) {
            Ok(parcel) => parcel,
            Err(error) => return (Self::default(), vec![error]),
        };

        let mut arrival = Self {
            from: Some(parcel.from),
            undecoded: parcel.state,
            ..Self::default()
        };

        arrival.mail = unpack_mail(node, parcel.mail);
        for (name, mail) in parcel.workers {
            let worker = ArrivedWorker {
                state: parcel.worker_states.remove(&name),
                mail: unpack_mail(node, mail),
                pool_sizes: parcel.pool_sizes.remove(&name).unwrap_or_default(),
            };
            arrival.workers.insert(WorkerKey::Name(name), worker);
        }
        for (path, Unnamed { state, mail }) in parcel.unnamed {
            let worker = ArrivedWorker {
                state,
                mail: unpack_mail(node, mail),
                pool_sizes: parcel.pool_sizes.remove(&path).unwrap_or_default(),
            };
            arrival.workers.insert(WorkerKey::Path(path), worker);
        }
        (arrival, Vec::new())
    }

    /// Returns `true` if it has messages or names, which the previous holder must give up first.
    pub(super) fn needs_release(&self) -> bool {
        !self.mail.is_empty() || !self.workers.is_empty()
    }

    /// Returns the kept names of the workers.
    pub(super) fn names(&self) -> Vec<Arc<str>> {
        let mut names = Vec::new();
        for key in self.workers.keys() {
            if let WorkerKey::Name(name) = key {
                names.push(Arc::clone(name));
            }
        }
        names
    }

    /// Puts what has arrived into the seats, for the next processes.
    pub(super) fn take_seat(self, node: &LocalNode, seat: &Seat, subtree: &Subtree) {
        let Self {
            from,
            state,
            mail,
            workers,
            undecoded: _,
        } = self;
        if let Some(from) = from {
            let all = mail
                .iter()
                .chain(workers.values().flat_map(|worker| &worker.mail));
            for message in all.filter_map(Mail::to_message) {
                node.confirm_handles(from, &message.replies);
            }
        }
        for (key, worker) in workers {
            let state = worker.state.map(State::encoded);
            let seat = subtree.add_arrived(key, worker.pool_sizes);
            fill(&seat, state, worker.mail);
        }
        fill(seat, state, mail);
    }
}

impl LocalChild {
    /// Puts a state that has arrived undecoded into the seat.
    pub(super) fn decode_late(&mut self, node: &LocalNode, item: &str, movable: Option<&Movable>) {
        let Some(state) = self.undecoded.take() else {
            return;
        };
        match decode_state(movable, &state) {
            Ok(state) => self.seat.lock().state = Some(state),
            Err(error) => report!(
                error, node, EventKind::StateLost, item, %error,
                "state can't be decoded: the child starts again without it"
            ),
        }
    }

    /// Encodes the state, and keeps it.
    pub(super) fn encode_state(&self) -> Result<Option<Bytes>, CallError> {
        Ok(encode_state(&self.seat)?.or_else(|| self.undecoded.clone()))
    }

    pub(super) fn pack(&mut self, node: &LocalNode, state: Option<Bytes>) -> Option<Bytes> {
        self.is_packed = true;
        let mut seats = self.subtree.seats();
        for (key, seat) in &seats {
            // A node of 0.1 ignores these messages, so the calls would wait until their timeouts.
            if matches!(key, WorkerKey::Path(_)) {
                fail_calls(node, seat);
            }
        }
        seats.retain(|(key, seat)| matches!(key, WorkerKey::Name(_)) || !is_empty(seat));
        let has_mail = !seats.is_empty() || !self.seat.lock().mail.is_empty();
        if state.is_none() && !has_mail {
            return Some(Bytes::new());
        }

        // Each message has a copy of its baggage, which must not make the parcel too large.
        let mut budget = BaggageBudget::default();
        let mut charges = Vec::new();
        let mut pack_seat = |seat: &Seat| {
            let encoded = encode_mail(node, take_mail(seat));
            let mut mail = Vec::new();
            for mut message in encoded.iter().filter_map(Mail::to_message) {
                if let Some(trace) = &mut message.trace {
                    charges.extend(budget.charge(trace));
                }
                mail.push(Carried::new(message));
            }
            seat.lock().mail.extend(encoded);
            mail
        };

        let mail = pack_seat(&self.seat);
        let mut workers = BTreeMap::new();
        let mut worker_states = BTreeMap::new();
        let mut unnamed = BTreeMap::new();
        for (key, seat) in seats {
            let mail = pack_seat(&seat);
            // One worker must not keep the others and their messages from moving.
            let state = encode_state(&seat).unwrap_or_else(|error| {
                report!(
                    error, node, EventKind::StateLost, worker = key.as_str(), %error,
                    "state can't be encoded: the worker starts without it on the next node"
                );
                None
            });
            match key {
                WorkerKey::Name(name) => {
                    worker_states.extend(state.map(|state| (Arc::clone(&name), state)));
                    workers.insert(name, mail);
                }
                WorkerKey::Path(path) => {
                    unnamed.insert(path, Unnamed { state, mail });
                }
            }
        }
        let from = node.creation();
        encode_value(&Parcel {
            from,
            state,
            mail,
            workers,
            worker_states,
            unnamed,
            pool_sizes: self.subtree.pool_sizes(),
        })
        .ok()
    }

    /// Passes on or drops what is left of a child that is no longer this node's to run.
    pub(super) fn leave(&self, node: &LocalNode, item: &str, fate: Fate) {
        match fate {
            Fate::HandedOver(to) if self.is_packed => {
                for mail in self.seats().iter().flat_map(take_mail) {
                    node.pass_handles(&mail.into_message().replies, to);
                }
            }
            // The other host may have received these messages. Sending them again could duplicate them.
            _ if self.is_packed => {
                self.fail(node, &CallError::NoConnection { sent: true }, |_| true);
            }
            Fate::Unconfirmed(_) => {}
            Fate::HandedOver(_) | Fate::Lost | Fate::Released | Fate::Refused => {
                for (name, seat) in self.named_seats(item) {
                    forward_calls(node, &name, take_mail(&seat));
                }
                self.fail(node, &CallError::NoProcess, |_| true);
            }
        }
        if matches!(fate, Fate::Lost) {
            self.report_lost_state(node, item);
        }
    }

    /// Leaves the casts to the next holder, because the host ends without a handover.
    pub(super) fn abandon(&mut self, node: &LocalNode, item: &str) {
        self.fail(
            node,
            &CallError::Exited(ExitReason::Shutdown),
            Mail::is_call,
        );
        if self.is_packed {
            return self.leave(node, item, Fate::Lost);
        }

        // The courier of this node keeps the order of its own casts, and need not encode them. Those
        // of other nodes must be in the mailbox before the next process has a name.
        let has_peers = !node.peers().is_empty();
        let mut needs_parcel = false;
        for (name, seat) in self.named_seats(item) {
            let mut mail = take_mail(&seat);
            let foreign =
                Vec::from_iter(mail.extract_if(.., |mail| has_peers && mail.is_encoded()));
            needs_parcel |= !foreign.is_empty();
            seat.lock().mail.extend(foreign);
            forward(node, &name, mail);
        }
        if needs_parcel {
            self.deposit(node, item);
        } else {
            self.fail(node, &CallError::NoProcess, |_| true);
            self.report_lost_state(node, item);
        }
    }

    /// Leaves the state and the casts to a caretaker, because no host has taken the child. The
    /// callers send their calls again.
    pub(super) fn deposit(&mut self, node: &LocalNode, item: &str) {
        let Some(id) = id_of(item) else {
            return self.leave(node, item, Fate::Lost);
        };
        if self.is_packed {
            return self.leave(node, item, Fate::Lost);
        }
        let state = self.encode_state().unwrap_or_else(|_not_encoded| {
            self.report_lost_state(node, item);
            None
        });
        self.fail(node, &CallError::Draining, |mail| !mail.is_cast());
        if let Some(parcel) = self.pack(node, state)
            && !parcel.is_empty()
        {
            kept_on(node).keep(node, Key::of(&id), parcel);
        }
    }

    /// Fails the messages of a child that was removed.
    pub(super) fn discard(&self, node: &LocalNode) {
        // The host to which the child was offered may have handled them.
        let error = if self.is_packed {
            CallError::Exited(ExitReason::Shutdown)
        } else {
            CallError::NoProcess
        };
        self.fail(node, &error, |_| true);
    }

    /// Fails the calls. The casts wait, unless the child has often failed, and the buffer is full.
    pub(super) fn start_failed(&mut self, node: &LocalNode, reason: &ExitReason) {
        self.failed_starts = self.failed_starts.saturating_add(1);
        let error = CallError::Exited(reason.clone());
        self.fail(node, &error, Mail::is_call);
        if self.failed_starts < FAILED_STARTS_MAX {
            return;
        }
        // The previous count includes most of these casts.
        drop(self.buffered.take());
        self.buffered = BufferedCasts::new(node, &self.seats());
        if self.buffered.is_none() {
            self.fail(node, &error, |_| true);
        }
    }

    /// Fails the messages for which `is_failed` returns `true`.
    pub(super) fn fail(&self, node: &LocalNode, error: &CallError, is_failed: fn(&Mail) -> bool) {
        let mut failed = Vec::new();
        for seat in self.seats() {
            let mut waiting = take_mail(&seat);
            failed.extend(waiting.extract_if(.., |mail| is_failed(mail)));
            seat.lock().mail.extend(waiting);
        }
        for mail in failed {
            if mail.is_cast() {
                courier_of(node).count(node, Problem::dropped_cast(error));
            }
            mail.fail(node, error);
        }
    }

    /// Returns `true` if messages wait in the seats, and no other host may have them.
    pub(super) fn has_mail(&self) -> bool {
        let has_mail = |seat: &Seat| seat.lock().mail.iter().any(|mail| !mail.is_wake_up());
        !self.is_packed && self.seats().iter().any(has_mail)
    }

    /// Logs the states of the workers, after a host that ignores them has taken the child.
    pub(super) fn report_ignored_states(&self, node: &LocalNode, item: &str) {
        for (key, seat) in self.subtree.seats() {
            if seat.lock().state.is_some() {
                report!(
                    warn,
                    node,
                    EventKind::StateLost,
                    item,
                    worker = key.as_str(),
                    "state dropped: the next node runs noex 0.1, which starts a movable worker \
                     from `init`"
                );
            }
        }
    }

    /// Records that the last offer has failed.
    pub(super) const fn unpack(&mut self) {
        self.is_packed = false;
    }

    fn report_lost_state(&self, node: &LocalNode, item: &str) {
        if self.seats().iter().any(|seat| seat.lock().state.is_some()) {
            report!(
                warn,
                node,
                EventKind::StateLost,
                item,
                "state dropped: no other node has taken it"
            );
        }
    }

    fn named_seats(&self, item: &str) -> Vec<(Arc<str>, Seat)> {
        let mut seats = vec![(item.into(), self.seat.clone())];
        for (key, seat) in self.subtree.seats() {
            if let WorkerKey::Name(name) = key {
                seats.push((name, seat));
            }
        }
        seats
    }

    /// Returns the seats of the child and of its workers.
    fn seats(&self) -> Vec<Seat> {
        let mut seats = vec![self.seat.clone()];
        seats.extend(self.subtree.seats().into_iter().map(|(_, seat)| seat));
        seats
    }
}

/// Returns `false` if a parcel has nothing but the names of workers.
pub(super) fn has_content(parcel: &[u8]) -> bool {
    let Ok(parcel) = decode_value::<Parcel>(parcel) else {
        return true;
    };
    parcel.state.is_some()
        || !parcel.mail.is_empty()
        || parcel.workers.values().any(|mail| !mail.is_empty())
        || !parcel.worker_states.is_empty()
        || !parcel.unnamed.is_empty()
}

fn is_empty(seat: &Seat) -> bool {
    let remains = seat.lock();
    remains.state.is_none() && remains.mail.is_empty()
}

fn fill(seat: &Seat, state: Option<State>, mail: Vec<Mail>) {
    let mut remains = seat.lock();
    remains.mail.extend(mail);
    // A previous state is dropped after the lock is released.
    let _previous = match state {
        Some(state) => remains.state.replace(state),
        None => None,
    };
    drop(remains);
}

/// Encodes the state in `seat`, and leaves it there.
fn encode_state(seat: &Seat) -> Result<Option<Bytes>, CallError> {
    let state = seat.lock().state.take();
    let bytes = state.as_ref().map(State::encode).transpose();
    seat.lock().state = state;
    bytes
}

fn unpack_mail(node: &LocalNode, mail: Vec<Carried>) -> Vec<Mail> {
    mail.into_iter()
        .map(|carried| Mail::new(carried.into_message(node.creation()), Instant::now()))
        .collect()
}

fn decode_state(movable: Option<&Movable>, state: &Bytes) -> Result<State, CallError> {
    match movable {
        Some(movable) => State::arrive(&"child", state, movable.decode),
        None => Err(CallError::Codec("the server is not movable".into())),
    }
}

fn take_mail(seat: &Seat) -> Vec<Mail> {
    mem::take(&mut seat.lock().mail).into()
}

fn fail_calls(node: &LocalNode, seat: &Seat) {
    let mut waiting = take_mail(seat);
    let calls = Vec::from_iter(waiting.extract_if(.., |mail| mail.is_call()));
    seat.lock().mail.extend(waiting);
    for call in calls {
        call.fail(node, &CallError::NoProcess);
    }
}

/// Returns the messages that can be encoded, and fails the others.
fn encode_mail(node: &LocalNode, waiting: Vec<Mail>) -> Vec<Mail> {
    let mut encoded = Vec::new();
    for mail in waiting {
        let is_call = mail.is_call();
        match mail.encode(node, CONTROL_SIZE_MAX) {
            Ok(mail) => encoded.push(mail),
            Err(_told_to_the_caller) if is_call => {}
            Err(error) => courier_of(node).count(node, Problem::dropped_cast(&error)),
        }
    }
    encoded
}
