//! `Worker`: passes the global names, the messages and the state of a supervisor's child to and from
//! its subtree.
//!
//! A worker without kept names handles its whole backlog before a move, because a local message may
//! not be encodable, and a node of release 0.1.9 would drop the backlog.

use std::future::Future;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;

use noex_core::mailbox::Info;
use noex_core::process::{Keep, KeptMailbox};
use noex_core::stop_budget::child_backlog;
use noex_core::{CallError, EventKind, LocalNode, NameError, Pid, report};
use noex_gen_server::durable::format_of;
use noex_gen_server::ending::Seat;
use noex_gen_server::mail::{Mail, take_unstarted};
use noex_gen_server::moving::{stop_request, wait_request};
use noex_gen_server::{GenServer, Name, Start};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::names::{Place, clear_seat, names_of};
use super::{Branch, Subtree, WorkerKey};
use crate::Shutdown;

/// Takes the messages out of a process that was never started.
type TakeMail = fn(&LocalNode, Pid) -> Vec<Mail>;

/// A child of a supervisor below a distributed child.
#[derive(Debug, Clone)]
pub(crate) struct Worker {
    node: LocalNode,
    branch: Arc<Branch>,
    id: Arc<str>,
    /// The number of partitions, if the child that starts is one of a `PartitionSupervisor`.
    pub(crate) pool_size: Option<usize>,
    /// `None` unless the child is a local server.
    last: Arc<Mutex<Option<LastProcess>>>,
}

#[derive(Debug)]
struct LastProcess {
    pid: Pid,
    keys: Vec<WorkerKey>,
    /// `None` without keys, because the seat would get the messages that the process leaves.
    seat: Option<Seat>,
    take_mail: TakeMail,
    /// Whether it is movable, but not durable.
    is_movable: bool,
    /// Whether it has started with the state of an earlier process.
    has_arrived: bool,
    /// Whether its supervisor has begun to stop it.
    is_stopping: bool,
    /// Whether the child backs off.
    refuses_calls: bool,
    /// Whether some of its messages can't be encoded.
    has_local_messages: bool,
}

impl Worker {
    pub(crate) fn new(node: &LocalNode, branch: &Arc<Branch>, id: &Arc<str>) -> Self {
        Self {
            node: node.clone(),
            branch: Arc::clone(branch),
            id: Arc::clone(id),
            pool_size: None,
            last: Arc::default(),
        }
    }

    /// Records that the supervisor begins to stop the child. Returns the request that makes the child
    /// leave its state, if it should. `is_final` is `false` for the restart of a sibling.
    pub(crate) fn begin_stop(&self, is_final: bool) -> Option<Info> {
        let subtree = &self.branch.subtree;
        let mut last = self.last.lock();
        let last = last.as_mut()?;
        last.is_stopping = true;

        let mut with_state = None;
        if is_final && last.is_movable && last.seat.is_some() {
            with_state = subtree.reason_to_keep_state(last.has_arrived);
        }
        if last.has_names() {
            subtree.note_stopping(last.pid, with_state.clone());
        }
        with_state.map(stop_request)
    }

    /// Makes the next stop of `pid` wait for its late replies and tasks, if the tree moves. All workers
    /// share one deadline, because they stop one after the other.
    pub(crate) fn allow_wait(&self, pid: Pid, shutdown: Shutdown) {
        let Some(mut deadline) = self.branch.subtree.backlog_deadline() else {
            return;
        };
        if let Shutdown::After(limit) = shutdown {
            deadline = deadline.min(Instant::now() + child_backlog(limit));
        }
        self.node.post_urgent(pid, wait_request(Some(deadline)));
    }

    /// Fails the calls to the child's global names, until it starts again.
    pub(crate) fn refuse_calls(&self) {
        let mut guard = self.last.lock();
        let Some(last) = guard.as_mut().filter(|last| last.has_names()) else {
            return;
        };
        let names = names_of(last.keys.iter());
        last.refuses_calls = true;
        drop(guard);

        self.branch.keeper.refuse_calls(names.clone());
        for name in names {
            for call in self
                .branch
                .keeper
                .withdraw(&name, &mut |mail| mail.is_call())
            {
                call.fail(&self.node, &CallError::NoProcess);
            }
        }
    }

    /// Makes the stopping process `pid` leave its remaining messages to the next one.
    pub(crate) fn urge(&self, pid: Pid) {
        self.branch.subtree.urge(&self.node, pid);
    }

    /// Leaves the names and messages to the subtree. Returns the last process that had them.
    pub(crate) fn leave(&self, mailbox: &KeptMailbox) -> Option<Pid> {
        let last = self.last.lock().take()?;
        self.branch.forget_child(last.pid);
        if last.refuses_calls {
            self.branch.keeper.hold_calls(names_of(last.keys.iter()));
        }
        // One that waits for its restart has already lost its state.
        if last.is_stopping || mailbox.unstarted().is_none() {
            self.report_lost_state(&last);
        }

        let seat = last.seat?;
        // The process still runs if its supervisor was killed. It then fills the seat itself.
        mailbox.keep(Keep::Never);
        let _has_process = mailbox.stop_before_messages();
        if let Some(next) = mailbox.unstarted() {
            let mail = (last.take_mail)(&self.node, next);
            seat.lock().mail.extend(mail);
        }
        self.branch.subtree.set_unused(&last.keys, last.pid);
        Some(last.pid)
    }

    /// Gives up the names, because no restart follows.
    pub(crate) fn finish(&self, mailbox: &KeptMailbox) {
        if let Some(pid) = self.leave(mailbox) {
            self.retire_keys_of(pid);
        }
    }

    /// If a later process gets the mailbox, returns until when this one may handle its messages.
    /// Without a global name, the senders can't follow the worker, so it handles all of them.
    pub(crate) fn backlog_deadline(&self) -> Option<Instant> {
        let (pid, has_local_messages) = match &*self.last.lock() {
            Some(last) if last.has_names() => (last.pid, last.has_local_messages),
            Some(_) | None => return None,
        };
        if self.branch.is_restarted(&self.node, pid) {
            return Some(Instant::now());
        }
        if has_local_messages {
            return self.branch.subtree.local_backlog_deadline();
        }
        self.branch.subtree.backlog_deadline()
    }

    /// Logs a state that should have moved, and is not in the seat.
    fn report_lost_state(&self, last: &LastProcess) {
        let subtree = &self.branch.subtree;
        let should_move =
            subtree.is_leaving() || subtree.reason_to_keep_state(last.has_arrived).is_some();
        let has_state = |seat: &Seat| seat.lock().state.is_some();
        if !last.is_movable || !should_move || last.seat.as_ref().is_some_and(has_state) {
            return;
        }
        let item = self.branch.keeper.item();
        let child = &*self.id;
        report!(
            warn,
            self.node,
            EventKind::StateLost,
            item,
            child,
            "state dropped: a movable worker can't take it along, because it was killed, its tree \
             has no next node, or it is not a fixed child of that tree"
        );
    }

    fn retire_keys_of(&self, pid: Pid) {
        let Branch {
            subtree, keeper, ..
        } = &*self.branch;
        subtree.retire_unused(&self.node, keeper, &|line| line.first() == Some(&pid));
    }
}

impl LastProcess {
    fn has_names(&self) -> bool {
        matches!(self.keys.first(), Some(WorkerKey::Name(_)))
    }
}

/// What a supervisor below a distributed child gives to a child that it starts.
pub(crate) struct NestedStart {
    pub(crate) worker: Worker,
    pub(crate) mailbox: KeptMailbox,
}

/// Completes when the earlier holders of a worker's keys have exited.
type Vacancy = Pin<Box<dyn Future<Output = ()> + Send>>;

impl NestedStart {
    /// Returns the start of the worker, and what it has to wait for.
    pub(crate) fn prepare<S: GenServer>(self, start: Start<S>) -> (Start<S>, Option<Vacancy>) {
        let start = start.kept_mailbox(self.mailbox);
        let is_movable = const { S::STATE_CODEC.is_some() && format_of::<S>().is_none() };
        let entrance = Entrance::new(
            self.worker,
            start.global_names(),
            if is_movable {
                Some(S::protocol())
            } else {
                None
            },
            start.own_seat(),
            take_unstarted::<S>,
            S::HAS_LOCAL_MESSAGES,
        );
        let vacancy = entrance.vacancy();
        (start.first_name(entrance), vacancy)
    }
}

/// Gives the waiting messages and the state to a new process before it has a name, so that no
/// message is overtaken.
#[derive(Debug)]
struct Entrance {
    worker: Worker,
    keys: Vec<WorkerKey>,
    seat: Option<Seat>,
    take_mail: TakeMail,
    is_movable: bool,
    has_local_messages: bool,
}

impl Entrance {
    /// `movable` is the protocol of a server that is movable, but not durable.
    fn new(
        worker: Worker,
        names: Vec<Arc<str>>,
        movable: Option<&str>,
        seat: Option<Seat>,
        take_mail: TakeMail,
        has_local_messages: bool,
    ) -> Self {
        let mut keys = Vec::from_iter(names.into_iter().map(WorkerKey::Name));
        if keys.is_empty()
            && let Some(protocol) = movable
            && let Some(path) = &worker.branch.path
        {
            let id = &worker.id;
            keys.push(WorkerKey::Path(format!("{path}{id} {protocol}").into()));
        }
        Self {
            seat: if keys.is_empty() { None } else { seat },
            worker,
            keys,
            take_mail,
            is_movable: movable.is_some(),
            has_local_messages,
        }
    }

    fn vacancy(&self) -> Option<Vacancy> {
        let node = self.worker.node.clone();
        let orphans = self.worker.branch.subtree.orphans(&node, &self.keys);
        if orphans.is_empty() {
            return None;
        }
        Some(Box::pin(async move {
            Subtree::await_orphans(&node, orphans).await;
        }))
    }

    /// Gives `process` the keys that are free, and the state that waits for it. Returns the messages.
    fn take_keys(&self, process: &mut LastProcess, seat: &Seat) -> Vec<Mail> {
        let Worker { node, branch, .. } = &self.worker;
        let line = [&[process.pid], branch.line.as_slice()].concat();
        let mut pool_sizes = branch.pool_sizes.clone();
        pool_sizes.extend(self.worker.pool_size);
        let mut mail = Vec::new();
        for key in &self.keys {
            let own = if process.keys.is_empty() {
                seat.clone()
            } else {
                Seat::default()
            };
            let place = Place {
                seat: own,
                line: line.clone(),
                pool_sizes: pool_sizes.clone(),
            };
            let Some(previous) = branch.subtree.take(node, key, place) else {
                continue;
            };
            if previous.pool_sizes != pool_sizes {
                self.drop_other_partition(key, &previous.seat);
            }
            let previous = previous.seat;
            process.keys.push(key.clone());
            process.seat = Some(seat.clone());

            mail.extend(mem::take(&mut previous.lock().mail));
            if self.is_movable && !process.has_arrived {
                let state = previous.lock().state.take();
                process.has_arrived = state.is_some();
                seat.lock().state = state;
            }
            clear_seat(node, &branch.keeper, key, &previous);
        }
        mail
    }

    /// Drops what the worker with the same number in a pool of another size has left, because it was
    /// responsible for other keys. The messages to a global name stay.
    fn drop_other_partition(&self, key: &WorkerKey, seat: &Seat) {
        let Worker { node, branch, .. } = &self.worker;
        let state = seat.lock().state.take();
        if state.is_some() {
            seat.lock().mail.retain(|mail| !mail.has_timers());
            let item = branch.keeper.item();
            report!(
                warn,
                node,
                EventKind::StateLost,
                item,
                worker = key.as_str(),
                "state dropped: its pool had another number of partitions, so the worker starts \
                 from `init`; set the same `partitions` on all nodes"
            );
        }
        if let WorkerKey::Path(_) = key {
            clear_seat(node, &branch.keeper, key, seat);
        }
    }
}

impl Name for Entrance {
    fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError> {
        // The closure of the child can start it on another node of the program.
        if node.creation() != self.worker.node.creation() {
            return Ok(());
        }
        let Worker {
            branch, id, last, ..
        } = &self.worker;
        if branch.path.is_some() {
            branch.ids.lock().insert(pid, Arc::clone(id));
        }
        if let Some(size) = self.worker.pool_size {
            branch.partitions.lock().insert(pid, size);
        }

        let mut process = LastProcess {
            pid,
            keys: Vec::new(),
            seat: None,
            take_mail: self.take_mail,
            is_movable: self.is_movable,
            has_arrived: false,
            is_stopping: false,
            refuses_calls: false,
            has_local_messages: self.has_local_messages,
        };
        let waiting = match &self.seat {
            Some(seat) => self.take_keys(&mut process, seat),
            None => Vec::new(),
        };
        if process.has_names() {
            node.require_lease(pid);
            branch.keeper.expect(names_of(process.keys.iter()), pid);
        }

        // The closure of the child can choose other names for each start.
        let previous = last.lock().replace(process);
        if let Some(previous) = previous {
            branch.forget_child(previous.pid);
            branch.subtree.set_unused(&previous.keys, previous.pid);
            self.worker.retire_keys_of(previous.pid);
        }

        for mail in waiting {
            if let Err((mail, error)) = mail.deliver(node, pid) {
                mail.fail(node, &error);
            }
        }
        Ok(())
    }
}
