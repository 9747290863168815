//! `ProtocolCall`: a call through a `ProtocolRef`.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use noex_core::call::{CallEdge, ReplyFuture};
use noex_core::flow::Waiting;
use noex_core::{CallError, ReplyTo, Wire, effects};
use tokio::time::Instant;

use super::protocol_ref::ProtocolAddress;
use super::protocol_target::{ParkedRequest, ProtocolTarget};
use super::{Protocol, ProtocolRef};
use crate::call::CallOptions;
use crate::call_stats::{Meter, variant_name};

/// A call to a server that accepts the protocol `P`. Created by [`ProtocolRef::call`]. The request
/// is sent when the future is first polled.
///
/// # Errors
/// [`CallError`] says what happened, and whether the server may have handled the request.
///
/// # Cancel safety
/// Dropping the future cancels the call. The server skips the request if it is still queued.
///
/// # Examples
/// ```
/// use std::time::Duration;
///
/// use noex::prelude::*;
///
/// #[noex::protocol]
/// trait Countable {
///     #[call]
///     fn count(&self) -> usize;
/// }
///
/// async fn count(things: &CountableRef) -> Result<usize, CallError> {
///     things.count().timeout(Duration::from_secs(1)).await
/// }
/// ```
#[must_use = "a call does nothing unless it is awaited"]
pub struct ProtocolCall<'a, P: Protocol + ?Sized, R, F> {
    to: &'a ProtocolRef<P>,
    state: State<P, R, F>,
    /// Tracks a request to another node that had to wait for flow-control credit.
    waiting: Option<Waiting>,
    options: CallOptions,
    meter: Meter,
}

/// The state of a protocol call.
///
/// ```text
///   Made ──► Sent              queued in the mailbox, or for sending to another node
///     └────► Parked ──► Sent   waits for room in the mailbox, and is then queued
/// ```
enum State<P: Protocol + ?Sized, R, F> {
    Made(F),
    Parked {
        target: Arc<dyn ProtocolTarget<P>>,
        request: ParkedRequest,
        reply: ReplyFuture<R>,
    },
    Sent(ReplyFuture<R>),
    Done,
}

/// No field is ever pinned.
impl<P: Protocol + ?Sized, R, F> Unpin for ProtocolCall<'_, P, R, F> {}

impl<'a, P, R, F> ProtocolCall<'a, P, R, F>
where
    P: Protocol + ?Sized,
    R: Send + 'static,
    F: FnOnce(ReplyTo<R>) -> P::Call,
{
    pub(super) const fn new(to: &'a ProtocolRef<P>, make: F) -> Self {
        Self {
            to,
            state: State::Made(make),
            waiting: None,
            options: CallOptions::DEFAULT,
            meter: Meter::OFF,
        }
    }

    /// Waits for at most `timeout` instead of 5 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.options.set_timeout(timeout);
        self
    }

    /// Sets a deadline in addition to the time-out, see [`Call::deadline`](crate::Call::deadline).
    pub const fn deadline(mut self, deadline: Option<Instant>) -> Self {
        self.options.inherit(deadline);
        self
    }

    /// See [`Call::fail_on_deadlock`](crate::Call::fail_on_deadlock).
    pub const fn fail_on_deadlock(mut self) -> Self {
        self.options.fail_on_deadlock();
        self
    }

    #[inline]
    fn poll_call(&mut self, cx: &mut Context<'_>) -> Poll<Result<R, CallError>>
    where
        R: Wire,
    {
        // In most polls, the request has already been sent. In that case, poll the reply in place,
        // to avoid the cost of moving `self.state`.
        if let State::Sent(reply) = &mut self.state {
            return self
                .options
                .map_error(Pin::new(reply).poll(cx), &mut self.waiting);
        }
        ready!(effects::poll_earlier(cx));
        let state = match std::mem::replace(&mut self.state, State::Done) {
            State::Made(make) => self.send(make, cx.waker())?,
            state => state,
        };
        let (target, mut request, mut reply) = match state {
            State::Parked {
                target,
                request,
                reply,
            } => (target, request, reply),
            sent @ State::Sent(_) => {
                // No need to poll the reply yet: if it has already arrived, it has woken the task,
                // which will poll again.
                self.state = sent;
                return Poll::Pending;
            }
            State::Made(_) | State::Done => return Poll::Ready(Err(CallError::ReplyDropped)),
        };
        let queued = target.poll_parked(&mut request, cx)?;
        let polled = Pin::new(&mut reply).poll(cx);
        if queued.is_ready() {
            self.state = State::Sent(reply);
            return self.options.map_error(polled, &mut None);
        }
        if polled.is_ready() {
            return Poll::Ready(Err(CallError::Full));
        }
        self.state = State::Parked {
            target,
            request,
            reply,
        };
        Poll::Pending
    }

    /// Sends the request that `make` builds. The reply will wake `caller`.
    fn send(&mut self, make: F, caller: &Waker) -> Result<State<P, R, F>, CallError> {
        self.options.begin()?;
        if let Some(target) = self.to.as_local() {
            return self.push(target, make, caller);
        }
        match self.to.resolve()? {
            ProtocolAddress::Local(target) => self.push(&target, make, caller),
            ProtocolAddress::Remote(node) => {
                let (reply, reply_to, _guard) =
                    self.options.open(CallEdge::remote(), &node, caller);
                let call = self.meter.wrap::<P, _, _>(make, variant_name)(reply_to);
                self.waiting =
                    self.to
                        .send_encoded(&node, &call, Some(self.options.timeout()), true)?;
                Ok(State::Sent(reply))
            }
        }
    }

    fn push(
        &mut self,
        target: &Arc<dyn ProtocolTarget<P>>,
        make: F,
        caller: &Waker,
    ) -> Result<State<P, R, F>, CallError> {
        let edge = target.edge();
        if edge.is_self_call() {
            return Err(CallError::CallingSelf);
        }
        let (reply, reply_to, guard) = self.options.open(edge, target.node(), caller);
        let call = self.meter.wrap::<P, _, _>(make, variant_name)(reply_to);
        Ok(match target.call(call, guard)? {
            None => State::Sent(reply),
            Some(request) => State::Parked {
                target: Arc::clone(target),
                request,
                reply,
            },
        })
    }
}

impl<P, R, F> Future for ProtocolCall<'_, P, R, F>
where
    P: Protocol + ?Sized,
    R: Wire,
    F: FnOnce(ReplyTo<R>) -> P::Call,
{
    type Output = Result<R, CallError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let polled = this.poll_call(cx);
        if let Poll::Ready(outcome) = &polled {
            this.meter.end::<P>(outcome.as_ref().err());
        }
        polled
    }
}

impl<P: Protocol + ?Sized, R, F> fmt::Debug for ProtocolCall<'_, P, R, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProtocolCall")
            .field("to", self.to)
            .field("options", &self.options)
            .finish_non_exhaustive()
    }
}
