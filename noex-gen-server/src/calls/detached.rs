//! `Detached`: a queued call that stays open after the exit of its sender has dropped its future.
//!
//! The call is owned by its own waker, which its reply cell keeps until the reply arrives or the call
//! times out. So it needs no task, and the sender needs no runtime.
//!
//! A stopping node waits for such calls. It waits once before it closes its entity tables, which
//! resend the calls that come back from a move, and again afterwards. Both waits only use spare
//! time. Surviving a crash would need a mark in the request, which older nodes would ignore. The
//! sender can't tell a queued request from one whose reply handle a server keeps, possibly forever.
//! So the waits end when no call has ended for 5 s, plus `NOEX_STOP_TIMEOUT`. That is the default
//! timeout, so the node gives up no call that has it.

use std::mem;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use noex_core::{CallError, EventKind, LocalNode, report};
use parking_lot::Mutex;

use super::{AnyReply, Enqueued};

/// A call whose reply is no longer wanted.
pub(super) struct Detached {
    reply: Box<dyn AnyReply + Send>,
    enqueued: Enqueued,
    node: Option<LocalNode>,
}

/// The waker of a [`Detached`] call.
struct Keeper(Mutex<Kept>);

enum Kept {
    NotYet,
    Call(Detached),
    Woken,
}

impl Detached {
    /// Keeps the call open until it is answered or times out.
    pub(super) fn keep(reply: Box<dyn AnyReply + Send>, enqueued: Enqueued) {
        let mut call = Self {
            reply,
            enqueued,
            node: LocalNode::current(),
        };
        // A poll that races with a change of the call wakes its waker, and must be repeated.
        loop {
            let keeper = Arc::new(Keeper(Mutex::new(Kept::NotYet)));
            if call.poll(&Waker::from(Arc::clone(&keeper))).is_ready() {
                return;
            }
            let mut kept = keeper.0.lock();
            if matches!(*kept, Kept::NotYet) {
                *kept = Kept::Call(call);
                return;
            }
        }
    }

    fn poll(&mut self, waker: &Waker) -> Poll<()> {
        let cx = Context::from_waker(waker);
        match std::task::ready!(self.reply.poll_replied(&cx, &mut None)) {
            Ok(()) => self.enqueued.succeed(),
            Err(error) => {
                let error = self.enqueued.fail(error);
                report_unread_failure(self.node.as_ref(), &self.enqueued, &error);
            }
        }
        Poll::Ready(())
    }
}

/// Logs the failure of a queued call whose future is gone.
fn report_unread_failure(node: Option<&LocalNode>, call: &Enqueued, error: &CallError) {
    // A handler has dropped the reply handle, or a durable sender has discarded its effects.
    if *error == CallError::ReplyDropped {
        return;
    }
    if let Some(node) = node {
        let to = call.server_name();
        report!(
            warn, node, EventKind::CastsUnhandled, to, %error,
            "queued call failed after its sender had stopped waiting: it may not have run"
        );
    }
}

impl Wake for Keeper {
    fn wake(self: Arc<Self>) {
        let kept = mem::replace(&mut *self.0.lock(), Kept::Woken);
        if let Kept::Call(mut call) = kept {
            // Once a poll has left its waker in the cell, only the end of the call wakes it.
            let _is_over = call.poll(Waker::noop());
        }
    }
}
