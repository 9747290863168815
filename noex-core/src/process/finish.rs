//! The last steps of a process, in their fixed order.
//!
//! 1. The state is dropped, and the mailbox is closed.
//! 2. The tasks and the thread that the state has left end, unless the process is killed.
//! 3. The owned children stop. If the process is killed, they are too, after a grace time if it was
//!    overdue.
//! 4. The names are freed.
//! 5. The open calls fail with the exit reason.
//! 6. Links and monitors are notified. An abnormal exit that none of them takes is logged.

use std::future::poll_fn;
use std::sync::Arc;

use tokio::time::{Instant, sleep_until};

use super::owned_children::{OwnedChildren, spare_terminating_owner};
use super::scope::fail_all;
use super::{AnyProcess, FailedExit, Scope, Unanswered, catch};
use crate::call::CallError;
use crate::exit::ExitReason;

/// Ends a process. `drop_state` runs within its scope.
#[inline(never)]
pub(super) fn finish(
    process: Arc<dyn AnyProcess>,
    reason: ExitReason,
    unanswered: Option<Vec<Unanswered>>,
    drop_state: &mut dyn FnMut(),
) {
    let mut scope = Scope::Process(Arc::clone(&process));
    let ((dropped, left), late) = scope.run(|| (catch(drop_state), catch(|| process.close())));
    let late_panic = dropped.err().or_else(|| left.err());
    let reason = match (reason, late_panic) {
        (ExitReason::Normal, Some(panic)) => ExitReason::Panic(panic),
        (reason, _) => reason,
    };

    let mut unanswered = unanswered.unwrap_or_default();
    unanswered.extend(late.into_iter().flatten());
    let children = OwnedChildren::of(&process);
    if children.is_some() || process.node().has_leftovers(process.pid()) {
        Lingering {
            process,
            reason,
            unanswered,
            children,
        }
        .begin();
    } else {
        announce(&process, &reason, unanswered);
    }
}

/// Performs the steps after the wait for tasks, threads and children.
fn announce(process: &Arc<dyn AnyProcess>, reason: &ExitReason, unanswered: Vec<Unanswered>) {
    // An exit request can have replaced a failure with an orderly reason, or have come too late.
    let failed = if !reason.is_orderly() || process.mailbox().header.is_asked_to_exit() {
        FailedExit::of(&**process, reason)
    } else {
        None
    };
    if *reason != ExitReason::Normal {
        spare_terminating_owner(&**process);
    }

    let node = process.node();
    node.free_names(process.pid(), process.relations());
    if !unanswered.is_empty() {
        fail_after_end(process, unanswered, reason);
    }
    node.process_ended(&**process, reason, failed.as_deref());
}

/// A process that waits for its tasks, its thread or its owned children. It ends when this is
/// dropped, so also if its runtime shuts down.
struct Lingering {
    process: Arc<dyn AnyProcess>,
    reason: ExitReason,
    unanswered: Vec<Unanswered>,
    children: Option<OwnedChildren>,
}

impl Lingering {
    #[cold]
    fn begin(self) {
        let node = self.process.node().clone();
        // A node that a test has killed runs no more tasks.
        let waits_for_children = self.children.is_some() && !node.test_control().is_killed();
        if self.waits_for_leftovers() || waits_for_children {
            // A panic drops `self`, which reports the exit.
            drop(node.spawn_task(Box::pin(self.wait())));
        }
    }

    async fn wait(mut self) {
        let process = Arc::clone(&self.process);
        tokio::select! {
            biased;
            () = poll_fn(|cx| process.mailbox().poll_killed(cx)) => {}
            () = self.end_in_order() => {}
        }
        let grace_end = process.mailbox().grace_end();
        if let Some(grace_end) = grace_end
            && Instant::now() < grace_end
        {
            tokio::select! {
                biased;
                () = poll_fn(|cx| process.mailbox().poll_grace_lost(cx)) => {}
                () = self.stop_older_children() => {}
                () = sleep_until(grace_end) => {}
            }
        }

        // Even a killed owner waits for this, because its successor may need the children's names.
        if let Some(children) = &mut self.children {
            children.kill().await;
        }
    }

    async fn end_in_order(&mut self) {
        let node = self.process.node();
        if self.waits_for_leftovers()
            && let Some(dropped) = node.leftovers_ended(&*self.process).await
        {
            self.unanswered.extend(dropped.into_calls());
        }
        self.stop_children().await;
    }

    async fn stop_older_children(&mut self) {
        if let Some(children) = &mut self.children {
            children.kill_stopping_child().await;
        }
        self.stop_children().await;
    }

    async fn stop_children(&mut self) {
        if let Some(children) = &mut self.children {
            let blocked = children.take_their_calls(&mut self.unanswered);
            fail_all(blocked, &CallError::Exited(self.reason.clone()));
            children.stop().await;
        }
    }

    fn waits_for_leftovers(&self) -> bool {
        self.reason != ExitReason::Killed && self.process.node().has_leftovers(self.process.pid())
    }
}

impl Drop for Lingering {
    fn drop(&mut self) {
        drop(self.children.take());
        self.process.node().forget_leftovers(&*self.process);
        let unanswered = std::mem::take(&mut self.unanswered);
        announce(&self.process, &self.reason, unanswered);
    }
}

/// Fails calls to a process that has ended, and whose names are free.
pub(crate) fn fail_after_end(
    process: &Arc<dyn AnyProcess>,
    calls: Vec<Unanswered>,
    reason: &ExitReason,
) {
    let is_known = process.relations().lock().is_known;
    if is_known {
        let callers = calls.iter().filter_map(Unanswered::remote_node);
        process.node().announce_end(process.pid(), callers);
    }
    // As signals of the process, the errors can't overtake that notice.
    let mut scope = Scope::Process(Arc::clone(process));
    let _inside = scope.enter();
    fail_all(calls, &CallError::Exited(reason.clone()));
}
