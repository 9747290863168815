//! `Termination`: the stop of a dynamic child on request, which its supervisor does not wait for.
//!
//! A task replies, because the supervisor may be in a start or a stop that waits for the caller.

use std::sync::Arc;

use noex_core::call::ProcessWait;
use noex_core::mailbox::Info;
use noex_core::{LocalNode, Pid, ReplyTo};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::TerminateChildError;
use super::kept_child::{KeptChild, drain};
use crate::Shutdown;
use crate::stop_child::{ask_to_stop, stop_child_with};
use crate::tasks::Tasks;

pub(super) type TerminateReply = ReplyTo<Result<(), TerminateChildError>>;

/// Posted to the supervisor once a child has ended, or has ignored its kill for too long.
#[derive(Debug)]
pub(super) struct Terminated(pub(super) Pid);

/// A child that handles its last messages.
#[derive(Debug)]
pub(super) struct Termination {
    /// `None` once the child has ended.
    open: Arc<Mutex<Option<Open>>>,
    /// Closes when the task has finished.
    running: oneshot::Receiver<()>,
    _task: Tasks,
}

#[derive(Debug)]
struct Open {
    replies: Vec<TerminateReply>,
    kept: Option<KeptChild>,
    /// These let the deadlock detector find a child that waits for one of the callers.
    waits: Vec<ProcessWait>,
}

impl Termination {
    /// Asks `child` to stop after its queued messages. Must be called by its supervisor.
    pub(super) fn begin(
        node: &LocalNode,
        supervisor: Pid,
        child: Pid,
        shutdown: Shutdown,
        kept: Option<KeptChild>,
    ) -> Self {
        if shutdown != Shutdown::Kill && !kept.as_ref().is_some_and(|kept| drain(kept.mailbox())) {
            // This only fails if the child's node is lost, which ends the wait too.
            let _is_sent = ask_to_stop(node, supervisor, child);
        }

        let open = Arc::new(Mutex::new(Some(Open {
            replies: Vec::new(),
            kept,
            waits: Vec::new(),
        })));
        // A supervisor that is killed closes the mailbox at once.
        let weak = Arc::downgrade(&open);
        let (guard, running) = oneshot::channel();
        let node = node.clone();
        let mut task = Tasks::default();
        // A panic ends the supervisor.
        task.spawn(async move {
            // Most children have ended by now, and their link tells the supervisor.
            if child.creation() != node.creation() || node.is_alive(child) {
                let stop = stop_child_with(&node, supervisor, child, shutdown, || Ok(()));
                Box::pin(stop).await;
            }
            // This precedes the callers' next requests.
            node.post(supervisor, Info::Other(Box::new(Terminated(child))));
            if let Some(open) = weak.upgrade() {
                finish(&open);
            }
            drop(guard);
        });
        Self {
            open,
            running,
            _task: task,
        }
    }

    /// Replies once `child` has ended, or at once if it is the caller itself.
    pub(super) fn add_caller(&self, node: &LocalNode, child: Pid, mut reply: TerminateReply) {
        match &mut *self.open.lock() {
            Some(open) if !node.is_caller(&mut reply, child) => {
                open.waits
                    .extend(node.note_caller_waits_for(&mut reply, child));
                open.replies.push(reply);
            }
            Some(_) | None => reply.send(Ok(())),
        }
    }

    /// Waits until the child has ended or was killed, and the callers have their replies.
    pub(super) async fn wait(self) {
        let _closed = self.running.await;
    }

    /// Handles the exit of the child, unless the task has done so.
    pub(super) fn finish(self) {
        finish(&self.open);
    }
}

/// Frees the names of the child, and then replies.
fn finish(open: &Mutex<Option<Open>>) {
    // Nobody may continue before the names are free.
    let mut locked = open.lock();
    let Some(open) = locked.take() else {
        return;
    };
    if let Some(kept) = open.kept {
        kept.finish();
    }
    drop(locked);
    drop(open.waits);
    for reply in open.replies {
        reply.send(Ok(()));
    }
}
