//! `Exchange`: the steps of every call, from building the request to receiving the reply.
//! [`Call`](crate::Call) and [`ProtocolCall`](crate::ProtocolCall) add how they find their server.

use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use noex_core::call::{CallEdge, CallGuard, ReplyFuture, Wait};
use noex_core::flow::{Order, Waiting};
use noex_core::mailbox::PushError;
use noex_core::process::Process;
use noex_core::{
    CallError, Creation, Encoded, LocalNode, ReplyTo, Target, TraceContext, Wire, codec,
};
use tokio::time::Instant;

use crate::call_stats::Meter;
use crate::detailed::{Addressee, CallFailure, Notes};
use crate::request::protocol_of;
use crate::{GenServer, Request};

/// The state of one call.
pub(crate) struct Exchange<R, Q: ?Sized> {
    pub(crate) options: CallOptions,
    /// Waits for the reply. `None` until the request was built.
    pub(crate) reply: Option<ReplyFuture<R>>,
    /// The request, while it waits for room in the mailbox or for the next holder of the name.
    pub(crate) unqueued: Option<Box<Q>>,
    /// Tracks a request to another node that had to wait for flow-control credit.
    pub(crate) waiting: Option<Waiting>,
    pub(crate) meter: Meter,
    /// `None` unless the call is [`Detailed`](crate::Detailed).
    notes: Option<Box<Notes>>,
}

/// A request that the mailbox of a process has refused.
pub(crate) struct Unqueued<S: GenServer> {
    pub(crate) process: Arc<Process<Request<S>>>,
    /// `None` after it was queued.
    pub(crate) request: Option<Request<S>>,
}

/// An [`Unqueued`] request, independent of the type of its server.
pub(crate) trait AnyUnqueued: Send {
    /// Tries again to queue the request. Keeps the request unless that succeeds.
    fn poll_queued(&mut self, cx: &Context<'_>) -> Poll<Result<(), CallError>>;
}

impl<R, Q: ?Sized> Exchange<R, Q> {
    pub(crate) const fn new() -> Self {
        Self {
            options: CallOptions::DEFAULT,
            reply: None,
            unqueued: None,
            waiting: None,
            meter: Meter::OFF,
            notes: None,
        }
    }

    pub(crate) fn take_notes(&mut self) {
        self.notes = Some(Box::default());
    }

    /// Describes the failed call to the server or protocol `T`. If the request was not built, it is
    /// `unsent`.
    pub(crate) fn explain<T: ?Sized, C>(
        &mut self,
        error: CallError,
        to: Addressee,
        unsent: Option<impl FnOnce(ReplyTo<R>) -> C>,
        name: impl Fn(&C) -> &'static str,
    ) -> CallFailure
    where
        R: Send + 'static,
    {
        let unsent = unsent.map(|make| name(&make(ReplyTo::without_call())));
        let notes = self.notes.take().unwrap_or_default();
        notes.into_failure::<T>(error, to, unsent)
    }
}

impl<R: Wire, Q: AnyUnqueued + ?Sized> Exchange<R, Q> {
    /// Builds the request, and counts it for the server or protocol `T`. The reply wakes `caller`.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn open<T: ?Sized + 'static, C>(
        &mut self,
        edge: CallEdge,
        node: &LocalNode,
        make: impl FnOnce(ReplyTo<R>) -> C,
        name: impl Fn(&C) -> &'static str,
        caller: &Waker,
    ) -> Result<(C, CallGuard), CallError> {
        if edge.is_self_call() {
            if let Some(notes) = &mut self.notes {
                notes.built(name(&make(ReplyTo::without_call())), node);
            }
            return Err(CallError::CallingSelf);
        }
        let (reply, reply_to, guard) = self.options.open(edge, node, caller);
        let call = make(reply_to);
        self.meter.begin::<T, _>(&call, &name);
        if let Some(notes) = &mut self.notes {
            notes.built(name(&call), node);
        }
        self.reply = Some(reply);
        Ok((call, guard))
    }

    /// Encodes the request for another node.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn encode<S: GenServer>(
        &self,
        node: &LocalNode,
        target: &Target,
        call: &S::Call,
        order: Order,
    ) -> Result<Encoded, CallError> {
        let mut message = Encoded::empty(protocol_of::<S>(), Some(self.options.timeout()));
        message.flow.can_wait = true;
        message.flow.order = order;
        codec::encode_into(&mut message, node, target.creation(), call)?;
        Ok(message)
    }

    /// Queues the request if it is not queued yet, and waits for the reply. If the process has ended, the
    /// request is kept.
    #[inline]
    pub(crate) fn poll(&mut self, cx: &Context<'_>) -> Poll<Result<R, CallError>> {
        if self.unqueued.is_some() {
            return self.poll_unqueued(cx);
        }
        self.poll_reply(cx)
    }

    #[cold]
    fn poll_unqueued(&mut self, cx: &Context<'_>) -> Poll<Result<R, CallError>> {
        let unqueued = self.unqueued.as_mut().expect("the request is not queued");
        if unqueued.poll_queued(cx)?.is_ready() {
            self.unqueued = None;
            return self.poll_reply(cx);
        }
        let _timed_out = ready!(self.poll_reply(cx));
        self.unqueued = None;
        Poll::Ready(Err(CallError::Full))
    }

    #[inline]
    fn poll_reply(&mut self, cx: &Context<'_>) -> Poll<Result<R, CallError>> {
        let Some(reply) = &mut self.reply else {
            return Poll::Ready(Err(CallError::ReplyDropped));
        };
        let mut holder = None;
        match reply.poll_located(cx, &mut holder) {
            Poll::Ready(Err(error)) => Poll::Ready(Err(self.precise_error(error, holder))),
            polled => polled,
        }
    }

    /// Replaces an error with a more precise one if the request was still waiting for flow-control
    /// credit, or if the inherited deadline ended the call.
    #[cold]
    fn precise_error(&mut self, mut error: CallError, holder: Option<Creation>) -> CallError {
        if let Some(waiting) = self.waiting.take() {
            error = waiting.call_error(error);
        }
        if let Some(notes) = &mut self.notes {
            notes.failed(&error, holder);
        }
        self.options.precise_timeout(error)
    }
}

impl<S: GenServer> Unqueued<S> {
    #[cold]
    pub(crate) fn new(process: Arc<Process<Request<S>>>, request: Request<S>) -> Box<Self> {
        let request = Some(request);
        Box::new(Self { process, request })
    }
}

impl<S: GenServer> AnyUnqueued for Unqueued<S> {
    fn poll_queued(&mut self, cx: &Context<'_>) -> Poll<Result<(), CallError>> {
        let request = self.request.take().expect("it is not queued yet");
        let (request, outcome) = match self.process.mailbox().poll_push(request, cx) {
            Ok(()) => return Poll::Ready(Ok(())),
            Err(PushError::Full(request)) => (request, Poll::Pending),
            Err(PushError::Closed(request)) => (request, Poll::Ready(Err(CallError::NoProcess))),
        };
        self.request = Some(request);
        outcome
    }
}

/// Queues a call for a process of this node. Returns the request if the mailbox refuses it.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(crate) fn push<S: GenServer>(
    process: &Process<Request<S>>,
    call: S::Call,
    guard: CallGuard,
) -> Option<Request<S>> {
    let mailbox = process.mailbox();
    let pushed = match TraceContext::current() {
        None => mailbox.push_with(|| Request::Call(call, guard)),
        trace => Request::call(call, guard, trace).push_traced(mailbox),
    };
    match pushed {
        Ok(()) => None,
        Err(PushError::Full(request) | PushError::Closed(request)) => Some(request),
    }
}

/// The time-out of calls that don't set one.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(5);

/// The options of a call: its time-out, an inherited deadline, and whether it fails in a deadlock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CallOptions {
    timeout: Duration,
    has_own_timeout: bool,
    /// The deadline that was set with [`Call::deadline`]. [`begin`](Self::begin) resets it to
    /// `None` if the time-out expires first.
    inherited: Option<Instant>,
    fail_on_deadlock: bool,
}

impl CallOptions {
    pub(crate) const DEFAULT: Self = Self {
        timeout: TIMEOUT_DEFAULT,
        has_own_timeout: false,
        inherited: None,
        fail_on_deadlock: false,
    };

    pub(crate) const fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
        self.has_own_timeout = true;
    }

    pub(crate) const fn inherit(&mut self, deadline: Option<Instant>) {
        self.inherited = deadline;
    }

    pub(crate) const fn fail_on_deadlock(&mut self) {
        self.fail_on_deadlock = true;
    }

    /// Combines the time-out with the inherited deadline. Must be called when the call begins.
    ///
    /// # Errors
    /// [`CallError::DeadlineInherited`] if the deadline has already passed.
    #[inline]
    pub(crate) fn begin(&mut self) -> Result<(), CallError> {
        match self.inherited {
            None => Ok(()),
            Some(deadline) => self.begin_before(deadline),
        }
    }

    #[cold]
    fn begin_before(&mut self, deadline: Instant) -> Result<(), CallError> {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(CallError::DeadlineInherited);
        }
        if left < self.timeout {
            self.timeout = left;
        } else {
            self.inherited = None;
        }
        Ok(())
    }

    /// Reduces the time-out by the `time` that has already passed.
    pub(crate) const fn reduce_timeout(&mut self, time: Duration) {
        self.timeout = self.timeout.saturating_sub(time);
    }

    /// The time-out. After [`begin`](Self::begin) it does not exceed the inherited deadline.
    pub(crate) const fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Returns the time-out that was set, or else `default`.
    pub(crate) const fn timeout_or(&self, default: Duration) -> Duration {
        if self.has_own_timeout {
            self.timeout
        } else {
            default
        }
    }

    /// Replaces a time-out error if it is the inherited deadline that has passed.
    pub(crate) fn precise_timeout(&self, error: CallError) -> CallError {
        match error {
            CallError::Timeout if self.inherited.is_some() => CallError::DeadlineInherited,
            error => error,
        }
    }

    /// Creates the future that waits for the reply, the handle that sends it, and the guard of the
    /// request: see [`ReplyFuture::with_edge`].
    #[inline]
    pub(crate) fn open<R: Send + 'static>(
        &self,
        edge: CallEdge,
        node: &LocalNode,
        caller: &Waker,
    ) -> (ReplyFuture<R>, ReplyTo<R>, CallGuard) {
        let edge = edge.fail_on_deadlock(self.fail_on_deadlock);
        let wait = match self.inherited {
            None => Wait::For(self.timeout),
            Some(deadline) => Wait::Until(deadline),
        };
        ReplyFuture::with_edge(edge, node, wait, caller)
    }
}
