//! `ReplyFuture`: waits for the reply to a call.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{Ordering, fence};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::time::Instant;

use super::cell::{CallStatus, Expiry, Generation, Reply, ReplyCell, ReplyReceiver};
use super::{CallEdge, CallError, CallTime, ReplyTo, SkipReason, Wait};
use crate::codec::{self, Payload, Wire};
use crate::id::Creation;
use crate::node::LocalNode;
use crate::process::{Process, current_process_addr};

/// Waits for the reply to a call, until its deadline.
///
/// # Cancel safety
/// Dropping the future cancels the call. If the call is still queued, on this node or another one,
/// the server skips it.
#[must_use = "a call does nothing unless its reply is awaited"]
pub struct ReplyFuture<R>(ReplyReceiver<R>);

impl<R: Send + 'static> ReplyFuture<R> {
    /// Creates a call from `node` that waits for `timeout`. Returns the future, the handle that
    /// answers the call, and a guard for the queued message.
    ///
    /// The future is registered as if it had been polled with the waker `caller`. The request can
    /// thus be sent before the first poll.
    #[inline]
    pub fn new(
        node: &LocalNode,
        timeout: Duration,
        caller: &Waker,
    ) -> (Self, ReplyTo<R>, CallGuard) {
        Self::with_edge(CallEdge::none(), node, Wait::For(timeout), caller)
    }

    /// Like [`new`](Self::new), but also takes the caller and the callee, for deadlock detection.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub fn with_edge(
        edge: CallEdge,
        node: &LocalNode,
        wait: Wait,
        caller: &Waker,
    ) -> (Self, ReplyTo<R>, CallGuard) {
        let (opened, guard) = node.deadlines().open(wait, edge, caller);
        let (waiting, handle) = opened.into_sides();
        (Self(waiting), ReplyTo::local(handle), guard)
    }
}

impl<R: Wire> Future for ReplyFuture<R> {
    type Output = Result<R, CallError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        match this.0.poll_replied(cx.waker(), &mut None) {
            Poll::Ready(Ok(())) => Poll::Ready(this.take_reply()),
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Pending => Poll::Pending,
        }
    }
}

/// The two halves of [`poll`](Future::poll). Only the second one needs the type of the reply.
#[doc(hidden)]
impl<R> ReplyFuture<R> {
    /// Waits until the call has failed, or has a reply to take. If it fails after its reply handle was
    /// encoded, sets `holder` to the node that had the handle last.
    #[inline]
    pub fn poll_replied(
        &mut self,
        cx: &Context<'_>,
        holder: &mut Option<Creation>,
    ) -> Poll<Result<(), CallError>> {
        self.0.poll_replied(cx.waker(), holder)
    }

    /// Records for deadlock detection that the current process waits for the reply. This is for a
    /// call that was sent [without a caller](CallEdge::without_caller).
    #[inline]
    pub fn note_caller(&self) {
        if let Some(cell) = self.0.cell() {
            note_caller(cell);
        }
    }

    /// Records that no process waits for the reply any more, although the call stays open.
    pub fn forget_caller(&self) {
        if let Some(cell) = self.0.cell() {
            cell.edge().set_caller(0);
        }
    }

    /// Returns the call, unless it has been answered, has failed or has timed out.
    #[inline]
    #[must_use]
    pub fn open_call(&self) -> Option<CallGuard> {
        let cell = self.0.cell()?;
        Some(CallGuard::new(cell, cell.waiting()?))
    }

    /// Takes the reply.
    ///
    /// # Errors
    /// If it can't be decoded, or if there is none.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub fn take_reply(&mut self) -> Result<R, CallError>
    where
        R: Wire,
    {
        match self.0.take() {
            Some(Reply::Value(reply)) => Ok(reply),
            Some(Reply::Encoded(body)) => Self::decode(&body),
            None => Err(CallError::ReplyDropped),
        }
    }

    /// Decodes a reply.
    ///
    /// # Errors
    /// [`CallError::Codec`] if it is not an `R`.
    #[inline]
    pub fn decode(body: &Payload) -> Result<R, CallError>
    where
        R: Wire,
    {
        let reply = codec::decode(body, &mut []);
        if reply.is_err() {
            crate::undecodable::note_reply();
        }
        reply
    }

    /// Takes an encoded reply without decoding it. It need not be an `R`.
    pub fn take_encoded(&mut self) -> Option<Payload> {
        match self.0.take()? {
            Reply::Value(_) => None,
            Reply::Encoded(body) => Some(body),
        }
    }
}

fn note_caller(cell: &'static ReplyCell) {
    if cell.edge().set_caller(current_process_addr()) {
        // The call counts as a new one, so that the node checks for deadlocks again.
        cell.chunk.touch();
        LocalNode::with_current(|node| {
            node.deadlines().wake_if_asleep();
            Some(())
        });
    }
}

impl<R> fmt::Debug for ReplyFuture<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ReplyFuture")
    }
}

/// Kept with a queued call, so that the server can check whether the caller is still waiting.
#[derive(Clone, Copy)]
pub struct CallGuard {
    cell: &'static ReplyCell,
    generation: Generation,
}

impl CallGuard {
    pub(super) const fn new(cell: &'static ReplyCell, generation: Generation) -> Self {
        Self { cell, generation }
    }

    /// Returns why the caller, which is on `node`, no longer waits, or `None` if it still waits. If
    /// the call has just timed out, this wakes the caller.
    #[must_use]
    #[inline]
    pub fn skip_reason(&self, node: &LocalNode) -> Option<SkipReason> {
        match self.cell.status(self.generation) {
            CallStatus::Waiting if node.deadlines().check(self.cell, self.generation) => None,
            CallStatus::Waiting | CallStatus::Expired => Some(SkipReason::Expired),
            CallStatus::Cancelled | CallStatus::Ended => Some(SkipReason::Cancelled),
        }
    }

    /// Returns the time at which the caller, which is on `node`, stops waiting, or `None` if it no
    /// longer waits.
    #[must_use]
    pub fn deadline(&self, node: &LocalNode) -> Option<Instant> {
        let expiry = self.cell.expiry();
        let wait = self.cell.timeout_info().wait();
        // Check the status last: if the call has ended, the values read above may belong to a later
        // call.
        if self.cell.status(self.generation) != CallStatus::Waiting {
            return None;
        }
        Some(match expiry {
            Expiry::NotStarted(_) => Instant::now() + wait,
            Expiry::At(nanos) => node.deadlines().instant_of(nanos),
        })
    }

    /// Returns the timeout of the call, also after it has expired. The reply handle must still exist,
    /// or the result can belong to a later call.
    #[doc(hidden)]
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.cell.timeout_info().wait()
    }

    /// Returns the time of the call, or `None` if its caller, which is on `node`, no longer waits.
    #[doc(hidden)]
    #[must_use]
    pub fn time(&self, node: &LocalNode) -> Option<CallTime> {
        // Read it first, because `deadline` checks that the cell still has this call.
        let timeout = self.cell.timeout_info().wait();
        let deadline = self.deadline(node)?;
        let left = deadline.saturating_duration_since(Instant::now());
        Some(CallTime::new(timeout, left, false))
    }

    /// Returns the address of the process that waits for the reply, or 0 if there is none.
    pub(super) fn caller(self) -> usize {
        // Read the edge first: if the call still waits after that, the edge is its own.
        let edge = self.cell.edge().get();
        if self.cell.status(self.generation) == CallStatus::Waiting {
            edge.caller()
        } else {
            0
        }
    }

    /// Records for deadlock detection that the call is passed on to `process`.
    #[doc(hidden)]
    pub fn note_receiver<M: Send + 'static>(&self, process: &Process<M>) {
        // Read the edge first: if the call still waits after that, the edge is its own.
        let edge = self.cell.edge().get();
        if self.cell.status(self.generation) != CallStatus::Waiting {
            return;
        }
        self.cell.edge().set_callee(edge, process);
        if edge.caller() != 0 {
            // The call counts as a new one, so that the node checks for deadlocks again.
            self.cell.chunk.touch();
            process.node().deadlines().wake_if_asleep();
        }
    }

    /// Records that the call waits for a worker of a pool. If the call expires before it is
    /// [assigned](Self::assign), it fails with [`CallError::Full`] instead of a timeout.
    #[doc(hidden)]
    pub fn note_unassigned(&self) {
        // Read the edge first: if the call still waits after that, the edge is its own.
        let edge = self.cell.edge().get();
        if self.cell.status(self.generation) == CallStatus::Waiting {
            self.cell.edge().set_unassigned(edge);
        }
    }

    /// Records that `worker` gets the call.
    ///
    /// # Errors
    /// If the caller no longer waits. The worker must not get the call then, because the caller may
    /// have been told that it did not run.
    #[doc(hidden)]
    pub fn assign<M: Send + 'static>(&self, worker: &Process<M>) -> Result<(), SkipReason> {
        if let Some(why) = self.skip_reason(worker.node()) {
            return Err(why);
        }
        self.note_receiver(worker);
        // See `AtomicCallEdge::is_unassigned`.
        fence(Ordering::SeqCst);
        match self.cell.status(self.generation) {
            CallStatus::Waiting => Ok(()),
            CallStatus::Expired => Err(SkipReason::Expired),
            CallStatus::Cancelled | CallStatus::Ended => Err(SkipReason::Cancelled),
        }
    }

    /// Returns the address of the reply cell and its generation, which identify the call.
    pub(super) fn id(&self) -> (usize, u64) {
        (
            std::ptr::from_ref(self.cell).addr(),
            self.generation.number(),
        )
    }

    /// Returns `true` until the call is answered, fails, or is found to have timed out.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        self.cell.status(self.generation) == CallStatus::Waiting
    }

    /// Returns `true` if the reply handle was used or dropped.
    pub(super) fn is_answered(&self) -> bool {
        self.cell.status(self.generation) == CallStatus::Ended
    }

    /// Returns `true` if the caller still waits, and `replier` answers it.
    pub(crate) fn waits_for(&self, replier: &super::LocalReplier) -> bool {
        replier.has_cell(self.cell) && self.cell.status(self.generation) == CallStatus::Waiting
    }
}

impl fmt::Debug for CallGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CallGuard")
    }
}
