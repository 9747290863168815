//! `Gate`: what the tables of a node share with the task that watches its memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Instant;

use noex_core::id::EncodedKey;
use noex_core::sorted::SortedMap;
use noex_core::{LocalNode, Pid, task};
use noex_durable::{Claim, Store};
use noex_gen_server::durable::{IdleEarly, OwnWork};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use super::capacity::Active;
use super::line::{Line, Need, Ticket, WaitingCall};
use crate::clock::now;

/// With fewer free starts than this, the task measures again at once.
const FREE_LOW: usize = 16;

/// A type of durable entities, whose table the task uses.
pub(crate) trait EntityType: Sync {
    /// Returns its protocol name.
    fn name(&self) -> &'static str;

    /// Returns the number of its entities on `node`.
    fn running(&'static self, node: &LocalNode) -> usize;

    /// Starts the entity of a key that has waited for memory, or returns `None` if it can't start
    /// or is not needed any more. The caller keeps the returned entry for a moment, because the
    /// entry has the claim of the slot, which the new entity needs.
    fn start(&'static self, node: &LocalNode, slot: u16, key: &EncodedKey) -> Option<LineEntry>;

    /// Adds its active entities to `active`. This visits each entity.
    fn count_active(&'static self, node: &LocalNode, active: &mut Active);

    /// Asks an idle entity with at most this work to stop. Returns `false` if there is none.
    fn stop_idle(&'static self, node: &LocalNode, scope: OwnWork) -> bool;

    /// Asks an entity without any work to bring its idle stop forward. Returns `false` if there is
    /// none.
    fn stop_early(&'static self, node: &LocalNode, request: IdleEarly) -> bool;

    /// Returns `true` if no entity with this work is expected to become idle.
    fn is_exhausted(&'static self, node: &LocalNode, scope: OwnWork) -> bool;
}

/// Admits the durable entities of one node. Without a limit, its methods do nothing.
#[derive(Default)]
pub(crate) struct Gate {
    pub(super) is_limited: AtomicBool,
    /// Whether the default limit applies, which admits all entities.
    pub(super) stops_early: AtomicBool,
    /// Whether an entity has started under the default limit, since the task last looked.
    pub(super) has_started: AtomicBool,
    pub(super) places: AtomicUsize,
    /// No other lock is taken under this one.
    pub(super) state: Mutex<State>,
    pub(super) changed: Notify,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) types: Vec<&'static dyn EntityType>,
    /// How many entities may start without waiting in the line.
    pub(super) free: usize,
    pub(super) line: Line<Waiter>,
    pub(super) scans: Scans,
    /// The starts that the task has not seen yet.
    pub(super) new_starts: Vec<Start>,
    /// The processes that have begun to wait in `init`, since the task last looked.
    pub(super) new_inits: Vec<Pid>,
    /// The entities that were asked to stop, with the time of that.
    pub(super) stopping: SortedMap<Pid, Instant>,
    /// The entities that were asked for an early idle stop, with the time of that. Those that stay
    /// here have declined.
    pub(super) asked_early: SortedMap<Pid, Instant>,
    /// The processes that have left their tables, but may still wait for their last commits.
    pub(super) ending: Vec<Pid>,
    /// How many calls have found no room, since the task last looked.
    pub(super) refused: usize,
}

/// An entry of the line.
pub(super) enum Waiter {
    Key(&'static dyn EntityType, u16, EncodedKey),
    /// A scan for due work, which keeps its keys itself.
    Scan,
}

/// The starts of the scans for due work.
#[derive(Default)]
pub(super) struct Scans {
    /// How many entries they have in the line.
    pub(super) waiting: usize,
    /// How many starts are kept for them.
    pub(super) kept: usize,
    /// The limit of both together.
    pub(super) max: usize,
}

/// An entity that has not loaded or created its state yet.
pub(super) struct Start {
    pub(super) entity: &'static dyn EntityType,
    pub(super) key: EncodedKey,
    pub(super) pid: Pid,
    pub(super) since: Instant,
}

/// The place of a key in the line. Dropping this gives it up.
pub(crate) struct LineEntry {
    gate: Arc<Gate>,
    ticket: Ticket,
    /// Takes the claim of the key's slot, and keeps it.
    claim: JoinHandle<Option<Claim>>,
}

impl Gate {
    pub(crate) fn of(node: &LocalNode) -> Arc<Self> {
        node.extension_or_default()
    }

    pub(crate) fn add_type(&self, entity: &'static dyn EntityType) {
        self.state.lock().types.push(entity);
    }

    /// Returns how many durable entities the node expects to have room for.
    pub(crate) fn places(&self) -> usize {
        if self.is_limited() {
            self.places.load(Ordering::Relaxed)
        } else {
            usize::MAX
        }
    }

    /// Returns `true` if an entity may start now. Otherwise its key needs an [entry](Self::wait).
    pub(crate) fn admit(&self) -> bool {
        if !self.is_limited() {
            return true;
        }
        let mut state = self.state.lock();
        let free = state.free;
        state.free = free.saturating_sub(1);
        drop(state);
        if (1..=FREE_LOW).contains(&free) {
            self.changed.notify_one();
        }
        free > 0
    }

    /// Puts a key into the line. Its turn only comes when this node has the claim of `item`, which
    /// is its slot. So the keys of a node that has crashed take no room until they can load.
    pub(crate) fn wait(
        self: &Arc<Self>,
        node: &LocalNode,
        entity: &'static dyn EntityType,
        slot: u16,
        key: EncodedKey,
        item: Arc<str>,
        need: Need,
    ) -> LineEntry {
        let waiter = Waiter::Key(entity, slot, key);
        let ticket = self.state.lock().line.add(waiter, need);
        node.interrupt_rest();

        let gate = Arc::clone(self);
        let store = Store::of(node);
        // A panic would only delay this key, until its calls expire or its slot moves.
        let claim = task::spawn(node, async move {
            // After an error, the entity starts, and reports it to its callers.
            let claim = match store {
                Ok(store) => store.claim(&item).await.ok(),
                Err(_) => None,
            };
            gate.state.lock().line.set_ready(ticket);
            gate.changed.notify_one();
            claim
        });
        LineEntry {
            gate: Arc::clone(self),
            ticket,
            claim,
        }
    }

    /// Called before a scan tries to start an entity. Frees a start that was kept for it.
    pub(crate) fn before_scan_start(&self) {
        if !self.is_limited() {
            return;
        }
        let mut state = self.state.lock();
        if state.free == 0 && state.scans.kept > 0 {
            state.scans.kept -= 1;
            state.free = 1;
        }
    }

    /// Called after a scan could not start an entity. Returns `true` if memory is the cause. A
    /// start is then kept for a later attempt.
    pub(crate) fn wait_for_scan(&self) -> bool {
        if !self.is_limited() {
            return false;
        }
        let mut state = self.state.lock();
        if state.free > 0 {
            return false;
        }
        if state.scans.waiting + state.scans.kept < state.scans.max {
            state.scans.waiting += 1;
            let ticket = state.line.add(Waiter::Scan, Need::default());
            state.line.set_ready(ticket);
            self.changed.notify_one();
        }
        true
    }

    /// Records the start of an entity, also of one that was not admitted.
    pub(crate) fn note_start(&self, entity: &'static dyn EntityType, key: &EncodedKey, pid: Pid) {
        if self.is_limited() {
            self.state.lock().new_starts.push(Start {
                entity,
                key: key.clone(),
                pid,
                since: now(),
            });
        } else if self.stops_early() && !self.has_started.swap(true, Ordering::Relaxed) {
            self.changed.notify_one();
        }
    }

    /// Records that an entity waits in `init`.
    pub(crate) fn note_init(&self, pid: Pid) {
        if self.is_limited() {
            self.state.lock().new_inits.push(pid);
        }
    }

    /// Records that an entity is about to be asked to stop.
    pub(crate) fn note_stop(&self, pid: Pid) {
        if self.is_limited() || self.stops_early() {
            self.state.lock().stopping.insert(pid, now());
        }
    }

    /// Records that an entity is about to be asked for an early idle stop. Returns `false` if it
    /// has declined one lately.
    pub(crate) fn try_ask_early(&self, pid: Pid) -> bool {
        let mut state = self.state.lock();
        if state.asked_early.contains_key(&pid) {
            return false;
        }
        let now = now();
        state.asked_early.insert(pid, now);
        state.stopping.insert(pid, now);
        true
    }

    /// Records that an entity leaves its table.
    pub(crate) fn note_end(&self, pid: Pid) {
        if self.is_limited() || self.stops_early() {
            let mut state = self.state.lock();
            state.stopping.remove(&pid);
            state.asked_early.remove(&pid);
            state.ending.push(pid);
        }
    }

    /// Records that this many calls have expired in the line.
    pub(crate) fn note_refused(&self, calls: usize) {
        if calls > 0 {
            self.state.lock().refused += calls;
        }
    }

    pub(crate) fn is_limited(&self) -> bool {
        self.is_limited.load(Ordering::Relaxed)
    }

    fn stops_early(&self) -> bool {
        self.stops_early.load(Ordering::Relaxed)
    }
}

impl LineEntry {
    /// Records a further message for the key. See [`Need::add`].
    pub(crate) fn add_message(&self, call: Option<WaitingCall>) {
        self.gate.state.lock().line.add_message(self.ticket, call);
    }

    /// Returns `true` if the key waits for nothing but memory.
    pub(crate) fn is_ready(&self) -> bool {
        self.claim.is_finished()
    }
}

impl Drop for LineEntry {
    fn drop(&mut self) {
        self.claim.abort();
        self.gate.state.lock().line.remove(self.ticket);
    }
}
