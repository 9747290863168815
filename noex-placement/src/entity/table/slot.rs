//! Pure: `Slot`, which records where each key of one slot is.
//!
//! A key that this node knows is in one of three places:
//!
//! ```text
//!             its process ends with messages or a state
//!   running ◄───────────────────────────────────────────► waiting ─ Leave, Accepted ──► gone
//!             it starts again, if the slot is open          ▲
//!                                                   away ───┘ its node sends Leave
//! ```
//!
//! Only the holder has keys that are *away*. On their own node these are *residents*: keys that are
//! running or waiting in a slot that is not open.

use std::collections::BTreeMap;
use std::time::Instant;

use noex_core::id::EncodedKey;
use noex_core::sorted::SortedMap;
use noex_core::{Creation, Pid};
use noex_gen_server::moving::State;

use super::departure::Departure;
use super::failures::Failures;
use super::new_entity::NewEntity;
use super::phase::{Input, Output, SlotPhase};
use super::processes::{EntityProcess, Processes};
use super::restarts::Restarts;
use crate::courier::{Held, Queue};
use crate::memory::LineEntry;
use crate::named_children::NamedChildren;

/// This node's view of one slot.
#[derive(Default)]
pub(crate) struct Slot {
    pub(crate) number: u16,
    phase: SlotPhase,
    pub(crate) away: SortedMap<EncodedKey, Away>,
    pub(crate) waiting: BTreeMap<EncodedKey, WaitingKey>,
    /// The keys that were started again, because they have not handled a message yet.
    pub(crate) failures: SortedMap<EncodedKey, Failures>,
    pub(crate) restarts: Restarts,
    pub(crate) departure: Departure,
    /// The entities that were added under the lock. `LockedSlot` spawns their tasks.
    pub(crate) new: Vec<NewEntity>,
    pub(crate) processes: Processes,
}

/// A key of this node's slot that is on another node.
#[derive(Default)]
pub(crate) struct Away {
    /// `None` if the key is not there any more, or if this node has lost the slot.
    pub(crate) node: Option<Creation>,
    /// Whether the key stays there. Otherwise it is about to arrive, and its messages wait for it.
    pub(crate) stays: bool,
    /// Whether a message was forwarded.
    pub(crate) is_used: bool,
    pub(crate) queue: Queue,
}

/// A key that is on this node, but has no process. It waits to start or to move.
pub(crate) struct WaitingKey {
    pub(crate) step: Step,
    pub(crate) state: Option<State>,
    pub(crate) queue: Queue,
    /// The mailbox of a key that is arriving.
    pub(crate) earlier: Vec<Held>,
    /// The hosts that can't decode the state.
    pub(crate) refused_by: Vec<Creation>,
    /// How often the holder has answered `Later`.
    pub(crate) postponed: u8,
    /// Set while the key waits because of the memory limit. Only in an open slot.
    pub(crate) line_entry: Option<LineEntry>,
    /// Those of the key's last process, if that was asked to stop for a move.
    pub(crate) named_children: NamedChildren,
    /// Whether the key neither starts nor leaves yet, because these children are still stopping.
    pub(crate) awaits_children: bool,
}

/// What a key without a process waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// From this time on, it starts if the slot is open, and asks to leave otherwise.
    Ready(Instant),
    /// The node has reached its limit of entities, or of memory.
    NoRoom,
    /// It has sent `Leave` to this node.
    Asked(Creation),
    /// Its state was accepted from this node, and its mailbox follows.
    Arriving { from: Creation, is_told: bool },
}

impl WaitingKey {
    pub(crate) fn new(step: Step, state: Option<State>, queue: Queue) -> Self {
        Self {
            step,
            state,
            queue,
            earlier: Vec::new(),
            refused_by: Vec::new(),
            postponed: 0,
            line_entry: None,
            named_children: NamedChildren::default(),
            awaits_children: false,
        }
    }

    /// Creates a key without a state and without messages.
    pub(crate) fn empty(step: Step) -> Self {
        Self::new(step, None, Queue::default())
    }

    /// Returns `true` if the key has neither a state nor a message.
    pub(crate) fn is_empty(&self) -> bool {
        self.state.is_none() && self.queue.is_empty()
    }

    pub(crate) const fn is_moving(&self) -> bool {
        !matches!(self.step, Step::Ready(_) | Step::NoRoom)
    }

    /// Returns `true` if its state was accepted from `node`, and its mailbox follows.
    pub(crate) fn is_arriving_from(&self, node: Creation) -> bool {
        matches!(self.step, Step::Arriving { from, .. } if from == node)
    }

    /// Records that all of its mailbox has arrived.
    pub(crate) fn arrived(&mut self, now: Instant) {
        self.queue.prepend(self.earlier.drain(..));
        self.step = Step::Ready(now);
    }
}

impl Slot {
    pub(crate) fn new(number: u16) -> Self {
        Self {
            number,
            ..Self::default()
        }
    }

    pub(crate) const fn phase(&self) -> &SlotPhase {
        &self.phase
    }

    /// Returns `true` if this node takes the messages for the slot.
    #[inline]
    pub(crate) fn is_open(&self) -> bool {
        self.phase.is_open()
    }

    /// Returns the process that takes a message of this node for `key`. In a slot that is not open,
    /// an entity only takes its own messages.
    #[inline]
    pub(crate) fn receiver(&self, key: &EncodedKey) -> Option<&EntityProcess> {
        let process = self.processes.find_for_message(key)?;
        if self.is_open() || process.is_current() {
            Some(process)
        } else {
            None
        }
    }

    /// Advances the phase of the slot, and updates its keys. After [`Output::Conflict`], the caller
    /// must end the running entities.
    pub(crate) fn handle_input(&mut self, input: Input, now: Instant) -> Option<Output> {
        let output = self.phase.handle_input(input, now);
        if output == Some(Output::CancelDeparture) {
            self.departure = Departure::default();
        }
        if matches!(input, Input::Claimed(_) | Input::Released) && !self.phase.is_claimed_here() {
            // Only the holder knows where the residents are.
            for away in self.away.values_mut() {
                away.node = None;
                away.stays = false;
            }
        }
        if input == Input::Close || output == Some(Output::Conflict) {
            // These keys leave now, so they no longer wait for room or for a restart.
            for waiting in self.waiting.values_mut() {
                if !waiting.is_moving() {
                    waiting.step = Step::Ready(now);
                }
            }
        }
        if !self.is_open() {
            for waiting in self.waiting.values_mut() {
                waiting.line_entry = None;
            }
            // These keys can't restart here, so they become residents, and follow the slot.
            for (key, _) in self.due_restarts() {
                self.waiting
                    .insert(key, WaitingKey::empty(Step::Ready(now)));
            }
        }
        output
    }

    /// Records that a key is on `node`, another one. Returns `false` if it is somewhere else.
    pub(crate) fn note_away(&mut self, key: &EncodedKey, node: Creation, stays: bool) -> bool {
        if self.waiting.contains_key(key) || self.processes.pid(key).is_some() {
            return false;
        }
        let away = self.away.entry(key.clone()).or_default();
        let known = *away.node.get_or_insert(node);
        if known != node {
            return false;
        }
        away.stays |= stays;
        true
    }

    /// Forgets the waiting keys that have neither a state nor a message, unless they are moving
    /// or must restart.
    pub(crate) fn forget_empty_keys(&mut self) {
        self.waiting.retain(|key, waiting| {
            waiting.is_moving() || !waiting.is_empty() || self.restarts.contains(key)
        });
    }

    /// Repeats what may have been lost with the session to `peer`. Returns `true` if there is work.
    pub(crate) fn session_lost(&mut self, peer: Creation, is_up: bool, now: Instant) -> bool {
        for away in self.away.values_mut() {
            if away.node == Some(peer) && !is_up {
                away.node = None;
            }
        }
        for waiting in self.waiting.values_mut() {
            match &mut waiting.step {
                Step::Asked(to) if *to == peer => waiting.step = Step::Ready(now),
                Step::Arriving { from, is_told } if *from == peer && is_up => *is_told = false,
                Step::Arriving { from, .. } if *from == peer => waiting.arrived(now),
                Step::Ready(_) | Step::NoRoom | Step::Asked(_) | Step::Arriving { .. } => {}
            }
        }
        self.departure.check_again(peer, now);
        self.has_work()
    }

    /// Returns the current processes.
    pub(crate) fn running(&self) -> Vec<(EncodedKey, Pid)> {
        let mut running = Vec::new();
        self.processes.for_each(&mut |key, pid, is_current| {
            if is_current {
                running.push((key.clone(), pid));
            }
        });
        running
    }

    /// Returns the keys that wait for nothing but the time of their restart, with that time.
    pub(crate) fn due_restarts(&self) -> Vec<(EncodedKey, Instant)> {
        let mut due = Vec::new();
        for (key, at) in self.restarts.due() {
            if !self.waiting.contains_key(key) && !self.away.contains_key(key) {
                due.push((key.clone(), at));
            }
        }
        due
    }

    /// Returns the keys that are on this node.
    pub(crate) fn keys(&self) -> impl Iterator<Item = EncodedKey> {
        self.running()
            .into_iter()
            .map(|(key, _)| key)
            .chain(self.waiting.keys().cloned())
    }

    pub(crate) fn has_keys(&self) -> bool {
        self.processes.count() > 0 || !self.waiting.is_empty()
    }

    /// Returns `true` if the worker may have something to do here.
    pub(crate) fn has_work(&self) -> bool {
        !self.away.is_empty()
            || !self.waiting.is_empty()
            || (!self.is_open() && self.has_keys())
            || self.restarts.due().next().is_some()
    }
}
