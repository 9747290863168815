//! `Subtree`: the global names below a distributed child, and the messages that wait for them.

use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{ExitReason, LocalNode, Pid};
use noex_gen_server::ending::Seat;
use noex_gen_server::mail::Mail;
use noex_registry::NameKeeper;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

/// How long workers have to exit after their supervisor was killed.
const ORPHAN_TIMEOUT: Duration = Duration::from_secs(5);

/// What the host of a distributed child shares with the supervisors below that child.
#[derive(Debug, Clone, Default)]
pub struct Subtree(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    names: SortedMap<Arc<str>, KeptName>,
    /// The names for which no running supervisor has a child.
    unused: SortedSet<Arc<str>>,
    /// The first global name of a worker whose supervisor does not keep names.
    plain_name: Option<Arc<str>>,
    is_leaving: bool,
    /// When stopping workers leave the rest of their messages to the next node.
    backlog_deadline: Option<Instant>,
}

#[derive(Debug, Default)]
struct KeptName {
    /// The messages that the worker has left. Only its first name has any.
    seat: Seat,
    /// The last process of the worker, followed by its ancestors up to the distributed child. Empty
    /// if the name has come from another node.
    line: Vec<Pid>,
}

impl Subtree {
    /// Adds a name that has come from another node, and returns the seat for its messages.
    #[must_use]
    pub fn add_arrived(&self, name: Arc<str>) -> Seat {
        let mut state = self.0.lock();
        state.unused.insert(Arc::clone(&name));
        state.names.entry(name).or_default().seat.clone()
    }

    /// Claims all names before the distributed child starts.
    pub fn prepare_start(&self, keeper: &NameKeeper) {
        let mut state = self.0.lock();
        state.is_leaving = false;
        state.plain_name = None;
        state.backlog_deadline = None;
        let names = state.names.keys().cloned().collect();
        drop(state);
        keeper.claim(names);
    }

    /// Retires the names that no worker has taken, once the distributed child has started as `root`.
    pub fn started(&self, node: &LocalNode, keeper: &NameKeeper, root: Pid) {
        self.retire_unused(node, keeper, &|line| !line.contains(&root));
    }

    /// Returns `false`.
    #[must_use]
    pub const fn is_setting_out(&self) -> bool {
        false
    }

    /// Retires all names, because the distributed child is not restarted.
    pub fn finish(&self, node: &LocalNode, keeper: &NameKeeper) {
        self.retire_unused(node, keeper, &|_| true);
    }

    /// Records that the tree stops to leave this node. If another node can take the workers'
    /// messages, `backlog` is how long they still handle them here.
    pub fn leave(&self, backlog: Option<Duration>) {
        let mut state = self.0.lock();
        state.is_leaving = true;
        state.backlog_deadline = backlog.map(|time| Instant::now() + time);
    }

    /// Returns a global name below the distributed child that does not move with it, if there is one.
    #[must_use]
    pub fn plain_name(&self) -> Option<Arc<str>> {
        self.0.lock().plain_name.clone()
    }

    /// Returns each name with the seat that has its messages.
    #[must_use]
    pub fn seats(&self) -> Vec<(Arc<str>, Seat)> {
        let mut seats = Vec::new();
        for (name, kept) in &self.0.lock().names {
            seats.push((Arc::clone(name), kept.seat.clone()));
        }
        seats
    }

    /// Returns the running workers and their ancestors, the oldest first.
    #[must_use]
    pub fn processes(&self, node: &LocalNode) -> BTreeSet<Pid> {
        let mut processes = BTreeSet::new();
        for kept in self.0.lock().names.values() {
            processes.extend(&kept.line);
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
                node.count_overdue_kills(1);
                node.end_process(pid, ExitReason::Killed);
                // Code that never yields must not keep the tree down.
                let _has_ended = timeout_at(deadline + ORPHAN_TIMEOUT, ended).await;
            }
        }
    }

    /// Gives a name to the first process of `line`, and returns the messages that wait for it.
    /// Returns `None` if another running worker has the name.
    pub(super) fn take(
        &self,
        node: &LocalNode,
        name: &Arc<str>,
        line: Vec<Pid>,
        seat: Seat,
    ) -> Option<Vec<Mail>> {
        let mut state = self.0.lock();
        if !state.unused.remove(name) && state.worker(name).is_some_and(|pid| node.is_alive(pid)) {
            return None;
        }
        let previous = state
            .names
            .insert(Arc::clone(name), KeptName { seat, line });
        drop(state);
        Some(mail_of(previous))
    }

    pub(super) fn note_plain_name(&self, name: &Arc<str>) {
        let mut state = self.0.lock();
        state.plain_name.get_or_insert_with(|| Arc::clone(name));
    }

    /// Removes a name if it is unused, and returns its messages.
    pub(super) fn remove_unused(&self, name: &str) -> Option<Vec<Mail>> {
        let is_unused = self.0.lock().unused.contains(name);
        if is_unused {
            Some(self.remove(name))
        } else {
            None
        }
    }

    /// Marks those of `names` as unused that the process `worker` has had last.
    pub(super) fn set_unused(&self, names: &[Arc<str>], worker: Pid) {
        let mut state = self.0.lock();
        for name in names {
            if state.worker(name) == Some(worker) {
                state.unused.insert(Arc::clone(name));
            }
        }
    }

    /// Retires the unused names whose line `is_over`.
    pub(super) fn retire_unused(
        &self,
        node: &LocalNode,
        keeper: &NameKeeper,
        is_over: &dyn Fn(&[Pid]) -> bool,
    ) {
        let state = self.0.lock();
        let mut names = Vec::new();
        for name in &state.unused {
            if is_over(&state.names[name].line) {
                names.push(Arc::clone(name));
            }
        }
        // Under the lock, so that no worker takes one of the names in between.
        keeper.retire(node, names.clone());
        drop(state);

        for name in names {
            if let Some(mail) = self.remove_unused(&name) {
                keeper.forward(node, &name, mail);
            }
        }
    }

    /// Returns the processes that still have one of `names`, although a supervisor above them is
    /// gone.
    pub(super) fn orphans(&self, node: &LocalNode, names: &[Arc<str>]) -> BTreeSet<Pid> {
        let state = self.0.lock();
        let mut orphans = BTreeSet::new();
        for name in names {
            if let Some(kept) = state.names.get(name)
                && let Some(gone) = kept.line.iter().rposition(|pid| !node.is_alive(*pid))
            {
                orphans.extend(&kept.line[..gone]);
            }
        }
        orphans
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.0.lock().is_leaving
    }

    pub(super) fn backlog_deadline(&self) -> Option<Instant> {
        self.0.lock().backlog_deadline
    }

    fn remove(&self, name: &str) -> Vec<Mail> {
        let mut state = self.0.lock();
        state.unused.remove(name);
        let removed = state.names.remove(name);
        drop(state);
        mail_of(removed)
    }
}

impl State {
    fn worker(&self, name: &str) -> Option<Pid> {
        self.names.get(name)?.line.first().copied()
    }
}

fn mail_of(name: Option<KeptName>) -> Vec<Mail> {
    match name {
        Some(name) => mem::take(&mut name.seat.lock().mail).into(),
        None => Vec::new(),
    }
}
