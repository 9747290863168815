//! `OwnedChildren`: the children that a process stops before its exit is announced.
//!
//! The rules are in `docs/design/exits.md`.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::exit_notes::Identity;
use super::overdue::{GRACE_TIME, Overdue, StopLimit, mark_overdue};
use super::{AnyProcess, Unanswered};
use crate::exit::ExitReason;
use crate::id::{EncodedKey, Pid};
use crate::mailbox::Info;
use crate::node::{LocalNode, StopRule};
use crate::sorted::{SortedSet, sort_by_key};
use crate::{EventKind, report};

/// How long an owner waits for children that it has killed. They end as soon as they yield. This is
/// shorter than [`LocalNode::KILL_TIMEOUT`], for which a stopping node waits for the owner.
const KILL_TIMEOUT: Duration = Duration::from_millis(400);

/// How long a child may make no progress while its node runs. This leaves time for its owner and its
/// siblings, within the 5 s for which `stop` waits.
const PATIENCE: Duration = Duration::from_secs(4);

/// A child in the list of its owner.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OwnedChild {
    pub(crate) pid: Pid,
    /// Without one, the child may take as long as it makes progress.
    stop_timeout: Option<Duration>,
}

/// The children that an exiting process has not stopped yet. Dropping this kills them.
pub(super) struct OwnedChildren {
    owner: Arc<dyn AnyProcess>,
    /// The oldest first.
    left: Vec<OwnedChild>,
    /// When the last of them was asked to stop.
    asked_at: Option<Instant>,
}

impl OwnedChildren {
    /// Takes the children of an exiting process. Returns `None` if it has none.
    #[inline]
    pub(super) fn of(owner: &Arc<dyn AnyProcess>) -> Option<Self> {
        let left = owner.mailbox().begin_stopping_owned()?;
        Some(Self::new(Arc::clone(owner), left))
    }

    fn new(owner: Arc<dyn AnyProcess>, mut left: Vec<OwnedChild>) -> Self {
        sort_by_key(&mut left, |child| child.pid.serial());
        // Otherwise the kill of one child would count as a kill of the owner, and take the rest along.
        for child in &left {
            owner.relations().lock().unlink(child.pid);
        }
        Self {
            owner,
            left,
            asked_at: None,
        }
    }

    /// Removes the calls of the children and their descendants from the owner's open `calls`.
    pub(super) fn take_their_calls(&self, calls: &mut Vec<Unanswered>) -> Vec<Unanswered> {
        if calls.is_empty() {
            return Vec::new();
        }
        let node = self.node();
        let mut callers = SortedSet::new();
        for child in &self.left {
            let below = node.linked_descendants(child.pid);
            for process in node.process(child.pid).into_iter().chain(below) {
                callers.insert(process.addr());
            }
        }

        let is_theirs = |call: &mut Unanswered| match call {
            Unanswered::Local(replier) => callers.contains(&replier.caller()),
            Unanswered::Remote(_) | Unanswered::WithError(_) => false,
        };
        calls.extract_if(.., is_theirs).collect()
    }

    /// Stops the children one after the other, the newest first.
    ///
    /// # Cancel safety
    /// The children that have not ended stay in the list.
    pub(super) async fn stop(&mut self) {
        // With these waits, the deadlock detector finds the calls of all children that have gone to
        // the owner's next process, which only starts afterwards.
        let mut waits = Vec::new();
        for child in &self.left {
            waits.extend(self.owner.note_wait_for(child.pid));
        }
        if let Some(next) = self.owner.successor() {
            waits.extend(next.note_wait_for(self.owner.pid()));
        }

        while let Some(child) = self.left.last().copied() {
            self.asked_at = Some(Instant::now());
            self.stop_child(child).await;
            self.left.pop();
        }
    }

    /// Kills the child that [`stop`](Self::stop) was waiting for, if any. A child that was only just
    /// asked to stop has not used up the owner's time, so it first gets a second in all.
    ///
    /// # Cancel safety
    /// The child stays in the list until it has ended.
    pub(super) async fn kill_stopping_child(&mut self) {
        let (Some(asked_at), Some(child)) = (self.asked_at, self.left.last().copied()) else {
            return;
        };
        let pid = child.pid;
        let running = self
            .node()
            .still_running_at(asked_at + GRACE_TIME, vec![pid]);
        if !running.await.is_empty() {
            self.report_kill(pid);
            self.node().end_process(pid, ExitReason::Killed);
            self.wait_for_killed(pid, Instant::now() + KILL_TIMEOUT)
                .await;
        }
        self.left.pop();
    }

    /// Kills the children that are left, and waits for them.
    pub(super) async fn kill(&mut self) {
        for child in &self.left {
            self.report_kill(child.pid);
        }
        let killed = self.kill_all();
        let deadline = Instant::now() + KILL_TIMEOUT;
        for child in killed {
            self.wait_for_killed(child.pid, deadline).await;
        }
    }

    fn kill_all(&mut self) -> Vec<OwnedChild> {
        let children = std::mem::take(&mut self.left);
        for child in children.iter().rev() {
            self.node().end_process(child.pid, ExitReason::Killed);
        }
        children
    }

    async fn stop_child(&self, OwnedChild { pid, stop_timeout }: OwnedChild) {
        let node = self.node();
        let Some(child) = node.process(pid) else {
            return;
        };
        let rule = stop_timeout.map_or(StopRule::Progress, StopRule::Within);
        let patience = node.planned_patience().unwrap_or(PATIENCE);
        let mut watch = node.watch_stop(None, pid, rule).with_patience(patience);

        // An exit signal would skip the mailbox and `terminate` of a child that doesn't trap exits.
        child.post(Info::Stop(ExitReason::Shutdown));
        if watch.ends_in_time().await {
            return;
        }
        if child.mailbox().is_stopping_owned() {
            // Its children have their own limits. A kill would also hit those that are healthy.
            node.ended(pid).await;
            return;
        }

        let server = child.origin().process_type().server_type();
        let limit = stop_timeout.unwrap_or(patience);
        report!(
            warn, node, EventKind::ChildFailed, %pid, server?, ?limit,
            "owned child did not stop in time: killing it; raise its `stop_timeout` if it needs \
             longer"
        );
        node.count_overdue_kill(pid);
        pass_limit(&child, StopLimit::Owner);
        node.end_process(pid, ExitReason::Killed);
        self.wait_for_killed(pid, Instant::now() + KILL_TIMEOUT)
            .await;
    }

    /// Logs that a child is about to be killed with its owner, and because of which limit.
    fn report_kill(&self, pid: Pid) {
        let node = self.node();
        let Some(child) = node.process(pid) else {
            return;
        };
        let overdue = self.owner.mailbox().read_exit_notes(|notes| notes.overdue);
        if let Some(overdue) = overdue {
            pass_limit(&child, overdue.limit);
        }
        // A child with a closed mailbox is past its `terminate`, and logs its own children.
        if child.mailbox().is_killed() || child.mailbox().is_closed() {
            return;
        }

        let Identity {
            pid, server, name, ..
        } = Identity::of(&*child);
        let name = name.as_deref();
        let parent = self.owner.origin().process_type().server_type();
        if let Some(overdue) = overdue {
            let raise = overdue.limit.setting();
            report!(
                warn, node, EventKind::TerminateSkipped, %pid, server?, name?, parent?, raise,
                "owned child killed before the end of its terminate method, because its parent is \
                 out of time: raise the limit if the children need longer"
            );
        } else {
            report!(
                warn, node, EventKind::TerminateSkipped, %pid, server?, name?, parent?,
                "owned child killed before the end of its terminate method, because its parent was \
                 killed"
            );
        }
    }

    async fn wait_for_killed(&self, pid: Pid, deadline: Instant) {
        let node = self.node();
        if timeout_at(deadline, node.ended(pid)).await.is_err() {
            report!(
                warn, node, EventKind::UncleanStop,
                %pid, "killed child does not yield: its parent no longer waits for it"
            );
        }
    }

    fn node(&self) -> &LocalNode {
        self.owner.node()
    }
}

impl Drop for OwnedChildren {
    fn drop(&mut self) {
        self.kill_all();
    }
}

/// Lets a child that is about to be killed name `limit` for its own children. They get no grace time,
/// because that would be taken from the older siblings of `child`.
fn pass_limit(child: &Arc<dyn AnyProcess>, limit: StopLimit) {
    let grace_end = None;
    mark_overdue(child, Overdue { limit, grace_end });
}

/// Keeps the exit of `child` from interrupting the `terminate` of a parent that owns children. The
/// parent is stopping anyway, and may be the reason why the child has failed.
pub(super) fn spare_terminating_owner(child: &dyn AnyProcess) {
    let is_server = child.origin().process_type().server_type().is_some();
    if is_server
        && let Some(parent) = child.parent()
        && let Some(parent) = child.node().process(parent)
        && parent.mailbox().is_terminating_owner()
    {
        parent.relations().lock().unlink(child.pid());
    }
}

impl LocalNode {
    /// Makes `owner` stop `child` when it exits, and kill it after `stop_timeout`, or else once it
    /// makes no progress. Returns `false` if `owner` is not a process of this node, or is exiting.
    #[doc(hidden)]
    #[must_use]
    pub fn adopt(&self, owner: Pid, child: Pid, stop_timeout: Option<Duration>) -> bool {
        let Some(owner) = self.process(owner) else {
            return false;
        };
        let child = OwnedChild {
            pid: child,
            stop_timeout,
        };
        owner.mailbox().add_owned(child, &|pid| self.is_alive(pid))
    }

    /// Returns `true` if `pid` is a process of this node that can still [adopt](Self::adopt) a child.
    #[doc(hidden)]
    #[must_use]
    pub fn can_adopt(&self, pid: Pid) -> bool {
        self.process(pid)
            .is_some_and(|process| !process.mailbox().is_closed())
    }

    /// Returns the nearest ancestor of the running process that `is_wanted`, if it owns children.
    #[doc(hidden)]
    #[must_use]
    pub fn owner_of_current_process(&self, is_wanted: &dyn Fn(Pid) -> bool) -> Option<Pid> {
        let parent = |pid: &Pid| self.parent_of(*pid);
        let mut ancestors = std::iter::successors(super::current_pid(), parent).skip(1);
        let pid = ancestors.find(|pid| is_wanted(*pid))?;
        let ancestor = self.process(pid)?;
        // The children move from the first of these states to the second, so check in this order.
        if ancestor.mailbox().has_owned() || ancestor.mailbox().is_stopping_owned() {
            Some(pid)
        } else {
            None
        }
    }

    /// Returns `true` if `pid` is a process of the entity with the type `server` and this `key`.
    #[doc(hidden)]
    #[must_use]
    pub fn is_process_of_entity(&self, pid: Pid, server: &str, key: &EncodedKey) -> bool {
        self.process(pid).is_some_and(|process| {
            process.key() == Some(key)
                && process.origin().process_type().server_type() == Some(server)
        })
    }

    /// Returns `true` if `owner` is stopping its owned children, and the running code belongs to one
    /// of its descendants. That code must not wait for the successor of `owner`.
    #[doc(hidden)]
    #[must_use]
    pub fn is_stopping_current_process(&self, owner: Pid) -> bool {
        let is_stopping = self
            .process(owner)
            .is_some_and(|owner| owner.mailbox().is_stopping_owned());
        let parent = |pid: &Pid| self.parent_of(*pid);
        is_stopping && std::iter::successors(super::current_pid(), parent).any(|pid| pid == owner)
    }
}
