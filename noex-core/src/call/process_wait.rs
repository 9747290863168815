//! `ProcessWait`: shows the deadlock detector that a process waits for another to start or exit.

use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use super::{CallEdge, ReplyFuture, ReplyTo, Wait};
use crate::id::Pid;
use crate::node::LocalNode;
use crate::process::{AnyProcess, Scope};

/// A guard that makes deadlock detection treat a wait as a call. Unlike a real call, the wait is
/// never failed to break a deadlock.
#[derive(Debug)]
pub struct ProcessWait {
    // This is dropped first, so that the handle does not count as an unanswered call.
    _waiting: ReplyFuture<()>,
    _handle: ReplyTo<()>,
}

impl LocalNode {
    /// Records that the current process waits for `pid` to start or exit. Returns `None` outside of
    /// a process, or if `pid` does not run on this node.
    #[doc(hidden)]
    #[must_use]
    pub fn note_wait_for(&self, pid: Pid) -> Option<ProcessWait> {
        self.note_wait(CallEdge::of_wait(self.process(pid)?.addr()))
    }

    /// Like [`note_wait_for`](Self::note_wait_for), for the process that waits for `reply`.
    #[doc(hidden)]
    #[must_use]
    pub fn note_caller_waits_for<R: Send>(
        &self,
        reply: &mut ReplyTo<R>,
        pid: Pid,
    ) -> Option<ProcessWait> {
        let edge = CallEdge::of_wait(self.process(pid)?.addr());
        self.note_wait(edge.with_caller(reply.caller()))
    }

    /// Returns `true` if `pid`, a process of this node, has made the call of `reply`.
    #[doc(hidden)]
    #[must_use]
    pub fn is_caller<R: Send>(&self, reply: &mut ReplyTo<R>, pid: Pid) -> bool {
        let process = self.process(pid);
        process.is_some_and(|process| process.addr() == reply.caller())
    }

    fn note_wait(&self, edge: CallEdge) -> Option<ProcessWait> {
        if !edge.is_edge() {
            return None;
        }
        let (waiting, handle, _guard) =
            ReplyFuture::with_edge(edge, self, Wait::For(Duration::MAX), Waker::noop());
        Some(ProcessWait {
            _waiting: waiting,
            _handle: handle,
        })
    }
}

impl dyn AnyProcess {
    /// Like [`LocalNode::note_wait_for`], for a process that has not started yet or is exiting.
    pub(crate) fn note_wait_for(self: &Arc<Self>, pid: Pid) -> Option<ProcessWait> {
        let mut scope = Scope::Process(Arc::clone(self));
        let _inside = scope.enter();
        self.node().note_wait_for(pid)
    }
}
