//! `Termination`: the stop of a dynamic child on request, which its supervisor does not wait for.

use noex_core::call::ProcessWait;
use noex_core::mailbox::Info;
use noex_core::{LocalNode, Pid, ReplyTo};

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
    pub(super) replies: Vec<TerminateReply>,
    kept: Option<KeptChild>,
    /// Lets the deadlock detector find a child that waits for one of the callers.
    _wait: Option<ProcessWait>,
    _time_limit: Tasks,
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

        let wait = node.note_wait_for(child);
        let node = node.clone();
        let mut time_limit = Tasks::default();
        time_limit.spawn(async move {
            // Most children have ended by now, and their link tells the supervisor.
            if child.creation() != node.creation() || node.is_alive(child) {
                let stop = stop_child_with(&node, supervisor, child, shutdown, || Ok(()));
                Box::pin(stop).await;
            }
            node.post(supervisor, Info::Other(Box::new(Terminated(child))));
        });
        Self {
            replies: Vec::new(),
            kept,
            _wait: wait,
            _time_limit: time_limit,
        }
    }

    /// Frees the names of the child, and then replies.
    pub(super) fn finish(self) {
        if let Some(kept) = self.kept {
            kept.finish();
        }
        for reply in self.replies {
            reply.send(Ok(()));
        }
    }
}
