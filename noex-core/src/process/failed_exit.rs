//! `FailedExit`: an abnormal exit, which is logged unless another process takes it.
//!
//! A failure travels up the links with the exit signals. So a tree that it ends logs one line, at
//! its top.
//!
//! The decision is made under the receiver's lock, so a failure is not lost between two processes
//! that exit at the same time. A linked process takes the exit in these cases:
//!
//! - It traps exits. It then logs `info_unhandled` if it has no handler, or `exit_unhandled` if it
//!   ends before it reads the `Exit`.
//! - It is the parent, and the signal ends it. It then inherits the first failure.
//! - It is the parent on another node. That node logs nothing if the parent is already exiting
//!   without trapping exits.
//!
//! A child that ends with its parent's reason logs nothing. For any other process that the signal
//! ends, the exit counts as a new one. Monitors take nothing, because they often only wait for the
//! end.

use std::sync::Arc;

use super::exit_notes::{Failure, Identity};
use super::{AnyProcess, current_process};
use crate::exit::ExitReason;
use crate::id::{EncodedKey, Pid};
use crate::mailbox::Exit;
use crate::node::LocalNode;
use crate::{EventKind, report};

/// The exit of a process, with the failure that has caused it.
#[derive(Debug)]
pub(crate) struct FailedExit {
    process: Identity,
    key: Option<EncodedKey>,
    pub(crate) parent: Option<Pid>,
    pub(crate) failure: Failure,
}

impl FailedExit {
    /// Returns what `process` has to pass on or log. It must still have its names. A failure that
    /// another exit reason has replaced is logged here, because no signal can carry it.
    #[cold]
    pub(super) fn of(process: &dyn AnyProcess, reason: &ExitReason) -> Option<Box<Self>> {
        let mailbox = process.mailbox();
        if mailbox.read_exit_notes(|notes| notes.is_silent) {
            return None;
        }

        if let Some(failure) = mailbox.read_exit_notes(|notes| notes.failure.clone()) {
            let exit = Self::new(process, failure);
            if exit.failure.reason == *reason {
                return Some(Box::new(exit));
            }
            exit.report_replaced(process.node(), reason);
        }

        let failure = own_failure(process, reason)?;
        Some(Box::new(Self::new(process, failure)))
    }

    fn new(process: &dyn AnyProcess, failure: Failure) -> Self {
        Self {
            process: Identity::of(process),
            key: process.key().cloned(),
            parent: process.parent(),
            failure,
        }
    }

    /// Logs the exit, because no other process has taken it.
    pub(crate) fn report(&self, node: &LocalNode) {
        let first = &self.failure.process;
        if !self.process.is_server_of_program && !first.is_server_of_program {
            return;
        }
        if first.pid == self.process.pid {
            self.report_own(node);
        } else {
            self.report_tree(node);
        }
    }

    /// Logs a failure that the process's final `exit` reason does not show.
    fn report_replaced(&self, node: &LocalNode, exit: &ExitReason) {
        if self.failure.process.pid != self.process.pid {
            return self.report(node);
        }
        let reason = &self.failure.reason;
        // A durable server wraps the reason in another one.
        let is_shown = exit.to_string().contains(&reason.to_string());
        if is_shown || self.is_logged_elsewhere() || !self.process.is_server_of_program {
            return;
        }
        let Identity {
            pid, server, name, ..
        } = &self.process;
        let name = name.as_deref();
        report!(
            warn, node, EventKind::ExitUnhandled, %pid, server?, name?, %reason, %exit,
            "server failed, and then exited with another reason"
        );
    }

    /// The code that kills a server, the registry, and the host of an entity log these exits.
    const fn is_logged_elsewhere(&self) -> bool {
        let reason = &self.failure.reason;
        matches!(reason, ExitReason::Killed | ExitReason::NameConflict(_)) || self.key.is_some()
    }

    fn report_own(&self, node: &LocalNode) {
        if self.is_logged_elsewhere() {
            return;
        }
        let Identity {
            pid, server, name, ..
        } = &self.process;
        let name = name.as_deref();
        let reason = &self.failure.reason;

        if self.parent.is_some() {
            report!(
                warn, node, EventKind::ExitUnhandled, %pid, server?, name?, %reason,
                "child failed while its parent was stopping or gone: nothing restarts it"
            );
        } else {
            report!(
                warn, node, EventKind::ExitUnhandled, %pid, server?, name?, %reason,
                "server failed, and has no supervisor to restart it"
            );
        }
    }

    fn report_tree(&self, node: &LocalNode) {
        let Identity {
            pid, server, name, ..
        } = &self.process;
        let name = name.as_deref();
        let key = self.key.as_ref().map(|key| format!("{key:?}"));
        let Failure { process, reason } = &self.failure;
        let from_server = process.server;
        let from_name = process.name.as_deref();
        report!(
            warn, node, EventKind::ExitUnhandled, %pid, server?, name?, key?,
            from = %process.pid, from_server?, from_name?, %reason,
            "server exits with its children, because a child or another linked process has failed: \
             supervise that process, or trap exits and handle `Exit`"
        );
    }
}

impl Identity {
    pub(super) fn of(process: &dyn AnyProcess) -> Self {
        Self {
            pid: process.pid(),
            server: process.origin().process_type().server_type(),
            name: process.relations().lock().names().into_iter().next(),
            is_server_of_program: process.is_server() && !process.role().is_internal(),
        }
    }
}

/// Returns `reason` as a failure of `process`, unless it is orderly or is reported elsewhere.
fn own_failure(process: &dyn AnyProcess, reason: &ExitReason) -> Option<Failure> {
    let mailbox = process.mailbox();
    if reason.is_orderly()
        || mailbox.read_exit_notes(|notes| notes.explained.as_ref() == Some(reason))
    {
        return None;
    }
    Some(Failure {
        process: Identity::of(process),
        reason: reason.clone(),
    })
}

/// Keeps the exit of `process` out of the log.
#[cold]
pub(crate) fn silence(process: &Arc<dyn AnyProcess>) {
    let mailbox = process.mailbox();
    mailbox.change_exit_notes(|notes| notes.is_silent = true);
}

/// Records and logs that `process` ends in its `init`, because no caller awaits that result.
#[cold]
pub(super) fn report_unawaited_start(process: &dyn AnyProcess, reason: &ExitReason) {
    let mailbox = process.mailbox();
    mailbox.change_exit_notes(|notes| notes.failed_init = Some(reason.clone()));
    let is_kill = matches!(reason, ExitReason::Killed | ExitReason::NameConflict(_));
    if is_kill || own_failure(process, reason).is_none() {
        return;
    }

    let Identity {
        pid, server, name, ..
    } = Identity::of(process);
    let name = name.as_deref();
    report!(
        warn, *process.node(), EventKind::ExitUnhandled, %pid, server?, name?, %reason,
        "init failed: the server was started with `spawn`, and exits without handling a message"
    );
    // A parent may still exit because of this failure, and its line then names this process.
    if process.parent().is_none() {
        mailbox.change_exit_notes(|notes| notes.explain(reason));
    }
}

/// Records that the `init` of the current server has returned this error.
#[doc(hidden)]
pub fn note_failed_init(reason: &ExitReason) {
    if let Some(process) = current_process()
        && process.mailbox().header.is_unawaited()
    {
        let mailbox = process.mailbox();
        mailbox.change_exit_notes(|notes| notes.failed_init = Some(reason.clone()));
    }
}

/// Records that the current server stops with `reason`, and now runs its `terminate`. A failure is
/// then logged even if an exit signal or a panic interrupts `terminate`.
#[doc(hidden)]
#[inline(never)]
pub fn note_stop(reason: &ExitReason, has_terminate: bool) {
    if reason.is_orderly() && !has_terminate {
        return;
    }
    let Some(process) = current_process() else {
        return;
    };

    process.refuse_late_casts(reason);
    let mailbox = process.mailbox();
    if let Some(failure) = own_failure(&*process, reason) {
        mailbox.change_exit_notes(|notes| {
            notes.failure.get_or_insert(failure);
        });
    }
    if has_terminate && mailbox.has_owned() {
        mailbox.change_exit_notes(|notes| notes.is_terminating_owner = true);
    }
}

/// Records that the log already says that the current server stops with `reason`.
#[doc(hidden)]
pub fn note_logged_failure(reason: &ExitReason) {
    if let Some(process) = current_process() {
        let mailbox = process.mailbox();
        mailbox.change_exit_notes(|notes| notes.explain(reason));
    }
}

/// Records that the current server, which is stopping, has restarted `child` without reading its
/// `Exit`.
#[doc(hidden)]
pub fn note_restarted_child(child: Pid) {
    if let Some(process) = current_process() {
        process.mailbox().change_exit_notes(|notes| {
            notes.restarted.insert(child);
        });
    }
}

/// Returns the abnormal reason with which the current process is stopping, if that is known.
#[doc(hidden)]
#[must_use]
pub fn current_failure() -> Option<ExitReason> {
    let process = current_process()?;
    let mailbox = process.mailbox();
    mailbox.read_exit_notes(|notes| match &notes.failure {
        Some(failure) => Some(failure.reason.clone()),
        None if notes.failed_init.is_some() => {
            let reason = notes.failed_init.clone();
            reason.filter(|reason| !reason.is_orderly())
        }
        None => notes.explained.clone(),
    })
}

/// Logs a failure that is still in the mailbox of the current server, which is ending.
#[doc(hidden)]
pub fn report_unread_exit(exit: &Exit) {
    let Some(process) = current_process() else {
        return;
    };
    let is_reported = process.parent() == Some(exit.from)
        || matches!(exit.reason, ExitReason::NameConflict(_))
        || process
            .mailbox()
            .read_exit_notes(|notes| notes.is_silent || notes.restarted.contains(&exit.from));
    if exit.reason.is_orderly() || is_reported {
        return;
    }

    let identity = Identity::of(&*process);
    // A supervisor logs its own kills, but not how the children end that it asks to stop.
    let is_fault = matches!(exit.reason, ExitReason::Error(_) | ExitReason::Panic(_));
    if is_fault || identity.is_server_of_program {
        let Identity {
            pid, server, name, ..
        } = identity;
        let name = name.as_deref();
        report!(
            warn, *process.node(), EventKind::ExitUnhandled,
            %pid, server?, name?, from = %exit.from, reason = %exit.reason,
            "a child or another linked process has failed, and this server ends before it can \
             handle the `Exit`"
        );
    }
}
