//! `Subtree`: the workers below a distributed child, and the messages and states that wait for them.
//!
//! A named worker is found by its name, because a new version can rearrange the tree, but its
//! callers rely on the names. A movable worker without one is found by its protocol and the IDs
//! above it. That only applies below static supervisors, because the numbered ID of a dynamic child
//! would lead to the state of another one.
//!
//! If the tree fails to start, its workers leave their moved states here again. Otherwise one bad
//! release or one failing sibling would cost all states.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use noex_core::mailbox::Info;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::stop_budget::CHILD_BACKLOG_MAX;
use noex_core::{CallError, EventKind, ExitReason, LocalNode, Pid, report};
use noex_gen_server::ending::Seat;
use noex_gen_server::mail::Mail;
use noex_gen_server::moving::stop_request;
use noex_registry::NameKeeper;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

/// How long workers have to exit after their supervisor was killed.
const ORPHAN_TIMEOUT: Duration = Duration::from_secs(5);

/// The time between two searches for waiting calls, for each key. A search looks at all keys.
const SEARCH_PAUSE: Duration = Duration::from_micros(5);

/// What the host of a distributed child shares with the supervisors below that child.
#[derive(Debug, Clone, Default)]
pub struct Subtree(Arc<Mutex<State>>);

/// How the next process of a worker finds what the previous one has left.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[expect(
    clippy::exhaustive_enums,
    reason = "noex-placement handles each variant"
)]
pub enum WorkerKey {
    /// A global name.
    Name(Arc<str>),
    /// For a movable worker without one: the IDs that lead to it, and its protocol.
    Path(Arc<str>),
}

#[derive(Debug, Default)]
struct State {
    places: SortedMap<WorkerKey, Place>,
    /// The keys for which no running supervisor has a child.
    unused: SortedSet<WorkerKey>,
    is_starting: bool,
    is_leaving: bool,
    /// Whether the tree leaves for another host, as opposed to a caretaker.
    has_next_host: bool,
    /// When stopping workers leave the rest of their messages to the next node.
    backlog_deadline: Option<Instant>,
    /// The same for the workers with messages that can't be encoded.
    local_backlog_deadline: Option<Instant>,
    /// The workers that were asked to stop and can leave messages behind. Those that leave their
    /// state too have their exit reason.
    stopping: SortedMap<Pid, Option<ExitReason>>,
    /// The keys for which the last search has found waiting calls.
    called: Vec<WorkerKey>,
    next_search: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct Place {
    /// What the worker has left. Only the seat of its first key has anything.
    pub(super) seat: Seat,
    /// The last process of the worker, followed by its ancestors up to the distributed child. Empty
    /// if the key has come from another node.
    pub(super) line: Vec<Pid>,
    /// The sizes of the pools in which the processes of the line are partitions, the outermost first.
    pub(super) pool_sizes: Vec<usize>,
}

impl Subtree {
    /// Adds a key that has come from another node, and returns its seat.
    #[must_use]
    pub fn add_arrived(&self, key: WorkerKey, pool_sizes: Vec<usize>) -> Seat {
        let mut state = self.0.lock();
        state.unused.insert(key.clone());
        let place = state.places.entry(key).or_default();
        place.pool_sizes = pool_sizes;
        place.seat.clone()
    }

    /// Claims all names before the distributed child starts.
    pub fn prepare_start(&self, keeper: &NameKeeper) {
        let mut state = self.0.lock();
        state.is_starting = true;
        state.is_leaving = false;
        state.has_next_host = false;
        state.backlog_deadline = None;
        state.local_backlog_deadline = None;
        let names = names_of(state.places.keys());
        drop(state);
        keeper.claim(names);
    }

    /// Retires the keys that no worker has taken, once the distributed child has started as `root`.
    pub fn started(&self, node: &LocalNode, keeper: &NameKeeper, root: Pid) {
        self.0.lock().is_starting = false;
        self.retire_unused(node, keeper, &|line| !line.contains(&root));
    }

    /// Retires all keys, because the distributed child is not restarted.
    pub fn finish(&self, node: &LocalNode, keeper: &NameKeeper) {
        self.retire_unused(node, keeper, &|_| true);
    }

    /// Records that the tree is about to be offered to another host.
    pub fn expect_next_host(&self) {
        self.0.lock().has_next_host = true;
    }

    /// Records that the tree stops to leave this node. If another node can take the workers'
    /// messages and states, `backlog` is how long they still handle messages here.
    pub fn leave(&self, backlog: Option<Duration>) {
        let mut state = self.0.lock();
        state.is_leaving = true;
        state.backlog_deadline = backlog.map(|time| Instant::now() + time);
        state.local_backlog_deadline =
            backlog.map(|time| Instant::now() + time.max(CHILD_BACKLOG_MAX));
    }

    /// Returns each key with its seat.
    #[must_use]
    pub fn seats(&self) -> Vec<(WorkerKey, Seat)> {
        let mut seats = Vec::new();
        for (key, place) in &self.0.lock().places {
            seats.push((key.clone(), place.seat.clone()));
        }
        seats
    }

    /// Returns the names and paths of the workers in pools, each with the sizes of those pools.
    #[must_use]
    pub fn pool_sizes(&self) -> BTreeMap<Arc<str>, Vec<usize>> {
        let mut sizes = BTreeMap::new();
        for (key, place) in &self.0.lock().places {
            if !place.pool_sizes.is_empty() {
                sizes.insert(key.as_str().into(), place.pool_sizes.clone());
            }
        }
        sizes
    }

    /// Returns the running workers and their ancestors, the oldest first.
    #[must_use]
    pub fn processes(&self, node: &LocalNode) -> BTreeSet<Pid> {
        let mut processes = BTreeSet::new();
        for place in self.0.lock().places.values() {
            processes.extend(&place.line);
        }
        processes.retain(|pid| node.is_alive(*pid));
        processes
    }

    /// Waits for processes that have lost their supervisor, and kills those that take too long.
    /// Afterwards, their messages are in their seats.
    pub async fn await_orphans(node: &LocalNode, orphans: BTreeSet<Pid>) {
        let deadline = Instant::now() + ORPHAN_TIMEOUT;
        for pid in orphans {
            let mut ended = node.ended(pid);
            if timeout_at(deadline, &mut ended).await.is_err() {
                node.count_overdue_kill(pid);
                node.end_process(pid, ExitReason::Killed);
                // Code that never yields must not keep the tree down.
                let _has_ended = timeout_at(deadline + ORPHAN_TIMEOUT, ended).await;
            }
        }
    }

    /// Gives a key to a new process, and returns the place that it had before. Returns `None` if
    /// another running worker has the key.
    pub(super) fn take(&self, node: &LocalNode, key: &WorkerKey, place: Place) -> Option<Place> {
        let mut state = self.0.lock();
        if !state.unused.remove(key) && state.worker(key).is_some_and(|pid| node.is_alive(pid)) {
            return None;
        }
        let previous = state.places.insert(key.clone(), place);
        drop(state);
        Some(previous.unwrap_or_default())
    }

    /// Marks those of `keys` as unused that the process `worker` has had last.
    pub(super) fn set_unused(&self, keys: &[WorkerKey], worker: Pid) {
        let mut state = self.0.lock();
        state.stopping.remove(&worker);
        for key in keys {
            if state.worker(key) == Some(worker) {
                state.unused.insert(key.clone());
            }
        }
    }

    /// Retires the unused keys whose line `is_over`.
    pub(super) fn retire_unused(
        &self,
        node: &LocalNode,
        keeper: &NameKeeper,
        is_over: &dyn Fn(&[Pid]) -> bool,
    ) {
        let mut state = self.0.lock();
        let mut keys = Vec::new();
        for key in &state.unused {
            if is_over(&state.places[key].line) {
                keys.push(key.clone());
            }
        }
        // Under the lock, so that no worker takes one of the names in between.
        keeper.retire(node, names_of(keys.iter()));
        let mut retired = Vec::new();
        for key in keys {
            state.unused.remove(&key);
            let place = state.places.remove(&key).unwrap_or_default();
            retired.push((key, place.seat));
        }
        drop(state);

        for (key, seat) in retired {
            clear_seat(node, keeper, &key, &seat);
        }
    }

    /// Returns the processes that still have one of `keys`, although a supervisor above them is gone.
    pub(super) fn orphans(&self, node: &LocalNode, keys: &[WorkerKey]) -> BTreeSet<Pid> {
        let state = self.0.lock();
        let mut orphans = BTreeSet::new();
        for key in keys {
            if let Some(place) = state.places.get(key)
                && let Some(gone) = place.line.iter().rposition(|pid| !node.is_alive(*pid))
            {
                orphans.extend(&place.line[..gone]);
            }
        }
        orphans
    }

    /// Returns the keys without a process, each with its seat, if a search for waiting calls is due.
    /// All supervisors of the tree share the searches, which become rarer as the tree grows.
    pub(super) fn begin_search(
        &self,
        now: Instant,
        is_alive: &dyn Fn(Pid) -> bool,
    ) -> Option<Vec<(WorkerKey, Seat)>> {
        let mut state = self.0.lock();
        if state.next_search.is_some_and(|due| now < due) {
            return None;
        }
        let count = u32::try_from(state.places.len()).unwrap_or(u32::MAX);
        state.next_search = Some(now + SEARCH_PAUSE * count);

        let mut keys = Vec::new();
        for (key, place) in &state.places {
            if !place.line.first().is_some_and(|pid| is_alive(*pid)) {
                keys.push((key.clone(), place.seat.clone()));
            }
        }
        Some(keys)
    }

    /// Records the keys for which a search has found waiting calls.
    pub(super) fn end_search(&self, called: Vec<WorkerKey>) {
        self.0.lock().called = called;
    }

    /// Returns those of the keys with waiting calls that can't get a process before `supervisor`
    /// continues, each with its seat.
    pub(super) fn called_keys_behind(
        &self,
        node: &LocalNode,
        supervisor: Pid,
    ) -> Vec<(WorkerKey, Seat)> {
        let state = self.0.lock();
        let mut keys = Vec::new();
        for key in &state.called {
            if let Some(place) = state.places.get(key)
                && state.is_behind(node, place, supervisor)
            {
                keys.push((key.clone(), place.seat.clone()));
            }
        }
        keys
    }

    /// Returns the names that can't get a process before `supervisor` continues.
    pub(super) fn names_behind(&self, node: &LocalNode, supervisor: Pid) -> Vec<Arc<str>> {
        let state = self.0.lock();
        let places = state.places.iter();
        let behind = places.filter(|(_, place)| state.is_behind(node, place, supervisor));
        names_of(behind.map(|(key, _)| key))
    }

    /// Returns the exit reason of a movable worker that is stopped now, if its next process should
    /// get the state. One that `has_arrived` with a state keeps that if the tree fails to start.
    pub(super) fn reason_to_keep_state(&self, has_arrived: bool) -> Option<ExitReason> {
        let state = self.0.lock();
        if state.backlog_deadline.is_some() && state.has_next_host {
            Some(ExitReason::Moved)
        } else if state.backlog_deadline.is_some() || (state.is_starting && has_arrived) {
            Some(ExitReason::Shutdown)
        } else {
            None
        }
    }

    /// Records that `worker` is asked to stop, and can be [urged](Self::urge).
    pub(super) fn note_stopping(&self, worker: Pid, with_state: Option<ExitReason>) {
        self.0.lock().stopping.insert(worker, with_state);
    }

    /// Makes a stopping worker leave its remaining messages to its next process.
    pub(super) fn urge(&self, node: &LocalNode, worker: Pid) {
        let Some(with_state) = self.0.lock().stopping.get(&worker).cloned() else {
            return;
        };
        let request = match with_state {
            Some(reason) => stop_request(reason),
            None => Info::Stop(ExitReason::Shutdown),
        };
        node.post_urgent(worker, request);
    }

    /// Urges all stopping workers, if another node can take their messages.
    pub(super) fn urge_all(&self, node: &LocalNode) {
        let state = self.0.lock();
        if state.backlog_deadline.is_none() {
            return;
        }
        let workers = Vec::from_iter(state.stopping.keys().copied());
        drop(state);
        for worker in workers {
            self.urge(node, worker);
        }
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.0.lock().is_leaving
    }

    pub(super) fn backlog_deadline(&self) -> Option<Instant> {
        self.0.lock().backlog_deadline
    }

    pub(super) fn local_backlog_deadline(&self) -> Option<Instant> {
        self.0.lock().local_backlog_deadline
    }
}

impl WorkerKey {
    /// Returns the name or the path.
    #[must_use]
    pub fn as_str(&self) -> &str {
        match self {
            Self::Name(text) | Self::Path(text) => text,
        }
    }
}

impl State {
    fn worker(&self, key: &WorkerKey) -> Option<Pid> {
        self.places.get(key)?.line.first().copied()
    }

    fn is_behind(&self, node: &LocalNode, place: &Place, supervisor: Pid) -> bool {
        match place.line.iter().position(|pid| node.is_alive(*pid)) {
            Some(0) => false,
            Some(nearest) => self.is_leaving || place.line[nearest] == supervisor,
            None => true,
        }
    }
}

/// Returns the global names among `keys`.
pub(super) fn names_of<'a>(keys: impl Iterator<Item = &'a WorkerKey>) -> Vec<Arc<str>> {
    let mut names = Vec::new();
    for key in keys {
        if let WorkerKey::Name(name) = key {
            names.push(Arc::clone(name));
        }
    }
    names
}

/// Drops the state in the seat of a worker that is not started, and passes on or fails its messages.
pub(super) fn clear_seat(node: &LocalNode, keeper: &NameKeeper, key: &WorkerKey, seat: &Seat) {
    let mail = Vec::from(mem::take(&mut seat.lock().mail));
    let state = seat.lock().state.take();
    let item = keeper.item();
    let worker = key.as_str();
    if state.is_some() {
        report!(
            warn,
            node,
            EventKind::StateLost,
            item,
            worker,
            "state dropped: its tree has started without this movable worker"
        );
    }

    if let WorkerKey::Name(name) = key {
        return keeper.forward(node, name, mail);
    }
    let dropped = mail.iter().filter(|mail| Mail::is_cast(mail)).count();
    if dropped > 0 {
        report!(
            warn,
            node,
            EventKind::CastsUnhandled,
            item,
            worker,
            dropped,
            "child is not restarted, and has casts in its mailbox: dropping them"
        );
    }
    for mail in mail {
        mail.fail(node, &CallError::NoProcess);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contract_c101_slow_starts_in_a_large_tree_do_not_each_look_at_all_workers() {
        const STARTS: u32 = 5_000;
        let subtree = Subtree::default();
        let began = Instant::now();
        let mut looks = 0;
        for number in 0..STARTS {
            let key = WorkerKey::Name(number.to_string().into());
            let _seat = subtree.add_arrived(key, Vec::new());
            let now = began + Duration::from_millis(1) * number;
            if let Some(keys) = subtree.begin_search(now, &|_| false) {
                looks += keys.len();
            }
        }
        // That is 200 for each millisecond, however large the tree is.
        assert!((1..=201 * STARTS as usize).contains(&looks), "{looks}");
    }
}
