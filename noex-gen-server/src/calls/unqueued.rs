//! `Unqueued`: a call that the mailbox of a process has refused.

use std::any::Any;
use std::sync::Arc;
use std::task::{Context, Poll};

use noex_core::call::{CallGuard, CallKind};
use noex_core::inspect::MessageKind;
use noex_core::mailbox::{PushError, RoomClaim};
use noex_core::process::Process;
use noex_core::{CallError, Pid, TraceContext};
use parking_lot::Mutex;

use crate::run::admission::{is_snapshot, refuse_local, refuses_new};
use crate::{GenServer, Request};

/// A request that the mailbox of a process has refused.
pub(crate) struct Unqueued<S: GenServer> {
    process: Arc<Process<Request<S>>>,
    /// `None` after it was queued or taken. It is never locked: the mutex only makes calls `Sync`.
    request: Mutex<Option<Request<S>>>,
    /// Whether the request goes to the successor of the process, if its mailbox is kept.
    follows_name: bool,
    /// Set while the request waits for room.
    claim: Option<RoomClaim>,
}

/// An [`Unqueued`] request, independent of the type of its server.
pub(crate) trait AnyUnqueued: Any + Send + Sync {
    /// Tries again to queue the request. Keeps the request unless that succeeds.
    fn poll_queued(&mut self, cx: &Context<'_>) -> Poll<Result<(), CallError>>;

    /// Records that the request was sent to a local name, so that it follows a kept mailbox.
    fn follow_name(&mut self);

    /// Returns the process that has refused the request.
    fn pid(&self) -> Pid;
}

impl<S: GenServer> Unqueued<S> {
    #[cold]
    pub(crate) fn boxed(
        process: Arc<Process<Request<S>>>,
        request: Request<S>,
    ) -> Box<dyn AnyUnqueued> {
        let request = Mutex::new(Some(request));
        Box::new(Self {
            process,
            request,
            follows_name: false,
            claim: None,
        })
    }

    /// Takes the request back, for another process.
    #[cold]
    pub(super) fn take(unqueued: &mut dyn Any) -> Request<S> {
        if let Some(unqueued) = unqueued.downcast_mut::<Self>()
            && let Some(request) = unqueued.request.get_mut().take()
        {
            return request;
        }
        unreachable!("a call keeps its own request until it is queued")
    }
}

impl<S: GenServer> AnyUnqueued for Unqueued<S> {
    fn poll_queued(&mut self, cx: &Context<'_>) -> Poll<Result<(), CallError>> {
        let request = Self::take(self);
        let process = &self.process;
        let claim = &mut self.claim;
        let (request, outcome) = match process.poll_push(MessageKind::Call, request, claim, cx) {
            Ok(()) => return Poll::Ready(Ok(())),
            Err(PushError::Full(request)) => (request, Poll::Pending),
            Err(PushError::Closed(request)) => match process.mailbox().poll_refusal(claim, cx) {
                Poll::Ready(error) => (request, Poll::Ready(Err(error))),
                Poll::Pending => (request, Poll::Pending),
            },
        };
        let guard = request.guard();
        *self.request.get_mut() = Some(request);

        if outcome.is_ready()
            && self.follows_name
            && let Some(successor) = self.process.successor()
        {
            if let Some(guard) = guard {
                guard.note_receiver(&successor);
            }
            self.process = successor;
            return self.poll_queued(cx);
        }
        outcome
    }

    fn follow_name(&mut self) {
        self.follows_name = true;
    }

    fn pid(&self) -> Pid {
        self.process.pid()
    }
}

/// Queues a call for a process of this node, or fails it if the server is overloaded. Returns the
/// request if the mailbox is full or closed. A call that `can_wait` overtakes no waiting sender.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(crate) fn push<S: GenServer>(
    process: &Process<Request<S>>,
    call: S::Call,
    guard: CallGuard,
    can_wait: bool,
) -> Option<Request<S>> {
    let overload = process.overload();
    if overload.is_behind()
        && !is_snapshot::<S>(&call)
        && refuses_new(overload, guard, CallKind::of(&call))
    {
        refuse_local(call);
        return None;
    }

    let mailbox = process.mailbox();
    let pushed = match TraceContext::current() {
        trace if can_wait && mailbox.may_be_claimed() => {
            mailbox.push_in_turn(MessageKind::Call, Request::call(call, guard, trace), None)
        }
        None => mailbox.push_with(MessageKind::Call, || Request::Call(call, guard)),
        trace => Request::call(call, guard, trace).push_traced(MessageKind::Call, mailbox),
    };
    match pushed {
        Ok(()) => None,
        Err(PushError::Full(request) | PushError::Closed(request)) => Some(request),
    }
}
