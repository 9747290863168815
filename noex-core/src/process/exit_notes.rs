//! Pure: `ExitNotes`, what is known about the exit of a process before it is announced.
//!
//! Few processes have notes: those that fail, and owners that stop or are killed.

use std::sync::Arc;

use super::overdue::Overdue;
use crate::exit::ExitReason;
use crate::id::Pid;
use crate::sorted::SortedSet;

#[derive(Debug, Default)]
pub(crate) struct ExitNotes {
    /// The first failure that is ending the process. The process must log it, or pass it on.
    pub(super) failure: Option<Failure>,
    /// An exit reason that is no failure of its own, because another process or line reports it.
    pub(super) explained: Option<ExitReason>,
    /// Whether the exit is not logged: the start returns its reason, or the runtime shuts down.
    pub(super) is_silent: bool,
    /// Why a start has failed that no caller awaits.
    pub(crate) failed_init: Option<ExitReason>,
    /// Whether the process owns children, and has begun its `terminate`.
    pub(crate) is_terminating_owner: bool,
    /// The children that it has restarted and logged while it was stopping.
    pub(super) restarted: SortedSet<Pid>,
    pub(crate) overdue: Option<Overdue>,
}

/// An abnormal exit, and the process where it began.
#[derive(Debug, Clone)]
pub(crate) struct Failure {
    pub(super) process: Identity,
    pub(super) reason: ExitReason,
}

/// What the log says about a process.
#[derive(Debug, Clone)]
pub(super) struct Identity {
    pub(super) pid: Pid,
    pub(super) server: Option<&'static str>,
    pub(super) name: Option<Arc<str>>,
    pub(super) is_server_of_program: bool,
}

impl ExitNotes {
    /// Records that an exit with `reason` needs no line of its own.
    pub(crate) fn explain(&mut self, reason: &ExitReason) {
        self.explained = Some(reason.clone());
    }

    /// Records an exit signal that stops the process. Returns `true` if the process is now
    /// responsible for the `failure` behind it.
    pub(crate) fn handle_signal(&mut self, reason: &ExitReason, failure: Option<Failure>) -> bool {
        self.explain(reason);
        if self.failure.is_some() {
            return false;
        }
        self.failure = failure;
        self.failure.is_some()
    }
}

impl Failure {
    /// Returns the failure of a process of which only the pid is known.
    pub(crate) const fn of_pid(pid: Pid, reason: ExitReason) -> Self {
        let process = Identity {
            pid,
            server: None,
            name: None,
            is_server_of_program: false,
        };
        Self { process, reason }
    }
}
