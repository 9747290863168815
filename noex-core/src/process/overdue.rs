//! `Overdue`: an owner is killed at its time limit, and its children get one more second.
//!
//! The owner only kills the child that it is waiting for, and stops the older ones in that second.
//! Reserving that second within the limit would kill a slow child that stops in time. The second
//! also goes to the linked owners below the overdue process, because the node often kills a
//! supervisor just before that reaches the limit of its child.
//!
//! A child that was asked to stop less than a second ago is only killed once it has had a second,
//! because it has not caused the delay. While a node stops, a supervisor doesn't wait for that
//! second, because its older children may need the time. The node waits for it before its next
//! root, if it has time to spare, and again at the end.
//!
//! There is no such second where it would take time from others: when an owner kills one of its
//! children, and when noex needs a process gone, such as for the last moves of a handover or after
//! a lost lease. These kills use `end_process`, which also ends a second that has begun.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{AnyProcess, current_process};
use crate::exit::ExitReason;
use crate::id::Pid;
use crate::inspect::Role;
use crate::node::LocalNode;

/// How long the remaining children of an overdue owner have, together.
pub(super) const GRACE_TIME: Duration = Duration::from_secs(1);

/// The note of an owner that is killed because it did not stop in time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Overdue {
    pub(super) limit: StopLimit,
    /// Until when it may still stop its children. A kill that is no signal takes this time away.
    pub(crate) grace_end: Option<Instant>,
}

/// What has limited the time of an owner.
#[derive(Debug, Clone, Copy)]
pub(crate) enum StopLimit {
    Owner,
    Supervisor,
    Node,
}

impl StopLimit {
    /// Returns the setting that raises this limit.
    pub(super) const fn setting(self) -> &'static str {
        match self {
            Self::Owner => "`stop_timeout` of the parent",
            Self::Supervisor => "`shutdown` of the supervised server",
            Self::Node => "NOEX_STOP_TIMEOUT",
        }
    }
}

impl LocalNode {
    /// Records that a supervisor is about to send a kill signal to `pid`, which did not stop in time.
    #[doc(hidden)]
    pub fn note_overdue_child(&self, pid: Pid) {
        let limit = match current_process() {
            Some(process) if process.role() == Role::Application => StopLimit::Node,
            Some(_) | None => StopLimit::Supervisor,
        };
        self.note_overdue(pid, limit, Instant::now() + GRACE_TIME);
    }

    /// Returns `true` if `pid` is an overdue owner that may still be stopping its children.
    #[doc(hidden)]
    #[must_use]
    pub fn has_grace_time(&self, pid: Pid) -> bool {
        let process = self.process(pid);
        process.is_some_and(|process| process.mailbox().grace_end().is_some())
    }

    /// Gives the owned children of `pid` their grace time, but at most until `deadline`. The same goes
    /// for the owners below `pid`, which its kill reaches through their links.
    pub(crate) fn note_overdue(&self, pid: Pid, limit: StopLimit, deadline: Instant) {
        let grace_end = Some(deadline.min(Instant::now() + GRACE_TIME));
        let below = self.linked_descendants(pid);
        for process in self.process(pid).into_iter().chain(below) {
            mark_overdue(&process, Overdue { limit, grace_end });
        }
    }

    /// Waits for the owners that have a grace time, and ends that time at `deadline`.
    pub(crate) async fn wait_for_overdue_owners(&self, deadline: Instant) {
        let mut owners = Vec::new();
        for process in self.live_processes() {
            if let Some(grace_end) = process.mailbox().grace_end() {
                owners.push((process, grace_end));
            }
        }

        for (owner, grace_end) in owners {
            let end_by = deadline.min(grace_end + Self::KILL_TIMEOUT);
            let running = self.still_running_at(end_by, vec![owner.pid()]).await;
            if !running.is_empty() && owner.mailbox().is_killed() {
                self.end_process(owner.pid(), ExitReason::Killed);
            }
        }
    }
}

/// Does nothing if `process` owns no children, or has already been killed.
pub(super) fn mark_overdue(process: &Arc<dyn AnyProcess>, overdue: Overdue) {
    let mailbox = process.mailbox();
    // The children move from the first of these states to the second, so check in this order.
    let is_owner = mailbox.has_owned() || mailbox.is_stopping_owned();
    if is_owner && !mailbox.is_killed() {
        mailbox.change_exit_notes(|notes| notes.overdue = Some(overdue));
    }
}
