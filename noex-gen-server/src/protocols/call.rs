//! `ProtocolCall`: a call through a `ProtocolRef`.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use noex_core::call::{CallEdge, CallGuard};
use noex_core::flow::Order;
use noex_core::{CallError, Encoded, NodeLocal, ReplyTo, Target, Wire, codec, effects};
use tokio::time::Instant;

use super::protocol_ref::{ProtocolAddress, Remote};
use super::protocol_target::{FoundBy, ProtocolTarget};
use super::{Protocol, ProtocolRef};
use crate::calls::enqueue::send_encoded;
use crate::calls::stats::{Named, variant_name};
use crate::calls::{
    Build, CallOptions, CallType, Enqueued, Exchange, Parts, QueuedCall, SentCall, Unsent,
};
use crate::detailed::{Addressee, CallFailure, Detailed, Explain};
use crate::run::request::protocol_of;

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
    parts: Parts<R, F>,
    exchange: Exchange,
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
            parts: Parts::new(Some(make)),
            exchange: const { Exchange::new(CallOptions::DEFAULT, false) },
        }
    }

    /// Sets the call timeout. The default is 5 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.exchange.options.set_timeout(timeout);
        self
    }

    /// Sets a deadline in addition to the timeout; see [`Call::deadline`](crate::Call::deadline).
    pub const fn deadline(mut self, deadline: Option<Instant>) -> Self {
        self.exchange.options.inherit(deadline);
        self
    }

    /// Makes the call report errors as a [`CallFailure`]; see
    /// [`Call::detailed`](crate::Call::detailed).
    pub fn detailed(self) -> Detailed<Self>
    where
        Self: Explain,
    {
        Detailed::new(self)
    }

    /// See [`Call::fail_on_deadlock`](crate::Call::fail_on_deadlock).
    pub const fn fail_on_deadlock(mut self) -> Self {
        self.exchange.options.fail_on_deadlock();
        self
    }

    /// Sends the request now, and returns a future for the reply; see
    /// [`Call::enqueue`](crate::Call::enqueue). The future does not borrow the reference.
    ///
    /// # Panics
    /// Panics if the call has already been polled and has sent its request.
    pub fn enqueue(self) -> QueuedCall<R>
    where
        R: Wire,
    {
        QueuedCall::new(self.send_now())
    }

    fn send_now(mut self) -> SentCall<R> {
        assert!(
            !self.exchange.is_built,
            "a call can't be enqueued after it was polled"
        );
        let sent = enqueue(self.to, &mut self.parts, &mut self.exchange);
        Enqueued::after(
            sent,
            self.parts.reply,
            self.exchange,
            const { &Named::of::<P>() },
        )
    }
}

impl<P, R, F> ProtocolCall<'_, P, NodeLocal<R>, F>
where
    P: Protocol + ?Sized,
    R: Send + 'static,
    F: FnOnce(ReplyTo<NodeLocal<R>>) -> P::Call,
{
    /// Like [`enqueue`](Self::enqueue), and unwraps the reply.
    #[doc(hidden)]
    pub fn enqueue_local(self) -> QueuedCall<R> {
        QueuedCall::local(self.send_now())
    }
}

/// Builds the request of a queued call, and sends it. Returns an [`Unsent`] if a durable sender
/// holds it.
fn enqueue<P: Protocol + ?Sized>(
    to: &ProtocolRef<P>,
    parts: &mut dyn Build<P::Call>,
    exchange: &mut Exchange,
) -> Result<Option<Unsent>, CallError> {
    exchange.options.begin()?;
    let address = to.resolve()?;
    let (edge, node) = match &address {
        ProtocolAddress::Local(target) => (target.edge(), target.node()),
        ProtocolAddress::Remote(node, _) => (CallEdge::remote(), node),
    };
    let kind = &const { CallType::of_protocol::<P>() };
    let (call, guard) = exchange.build(parts, kind, edge.without_caller(), node, Waker::noop());

    let by = to.found_by();
    if effects::are_held() {
        let node = node.clone();
        let send = move |left| deliver::<P>(&address, by, call, guard, left);
        return Unsent::hold(node, guard, Box::new(send));
    }
    deliver(&address, by, call, guard, exchange.options.timeout())?;
    Ok(None)
}

/// Queues a request without waiting for room.
fn deliver<P: Protocol + ?Sized>(
    address: &ProtocolAddress<P>,
    by: FoundBy,
    call: P::Call,
    guard: CallGuard,
    timeout: Duration,
) -> Result<(), CallError> {
    match address {
        ProtocolAddress::Local(target) => match target.call(call, guard, by, false)? {
            Some(mut unqueued) => match unqueued.poll_queued(&Context::from_waker(Waker::noop())) {
                Poll::Ready(queued) => queued,
                Poll::Pending => Err(CallError::Full),
            },
            None => Ok(()),
        },
        ProtocolAddress::Remote(node, pid) => {
            let message = Encoded::empty(protocol_of::<Remote<P>>(), Some(timeout));
            send_encoded(node, &Target::Process(*pid), message, &call)
        }
    }
}

/// Sends the request, and waits until there is a reply to take.
#[cfg_attr(not(debug_assertions), inline(always))]
fn poll_call<P: Protocol + ?Sized>(
    to: &ProtocolRef<P>,
    parts: &mut dyn Build<P::Call>,
    exchange: &mut Exchange,
    cx: &Context<'_>,
) -> Poll<Result<(), CallError>> {
    if !exchange.is_built {
        ready!(effects::poll_earlier(cx));
        send(to, parts, exchange, cx.waker())?;
        if exchange.unqueued.is_none() {
            // If the reply has already arrived, it has woken the task.
            return Poll::Pending;
        }
    }
    exchange.poll(parts.reply(), cx)
}

/// Builds the request and sends it. The reply will wake `caller`.
#[cfg_attr(not(debug_assertions), inline(always))]
fn send<P: Protocol + ?Sized>(
    to: &ProtocolRef<P>,
    parts: &mut dyn Build<P::Call>,
    exchange: &mut Exchange,
    caller: &Waker,
) -> Result<(), CallError> {
    exchange.options.begin()?;
    if let Some(target) = to.as_local() {
        return push(&**target, FoundBy::Pid, parts, exchange, caller);
    }
    match to.resolve()? {
        ProtocolAddress::Local(target) => push(&*target, to.found_by(), parts, exchange, caller),
        ProtocolAddress::Remote(node, pid) => {
            let target = Target::Process(pid);
            let kind = &const { CallType::of_protocol::<P>() };
            let (call, _guard) = exchange.build(parts, kind, CallEdge::remote(), &node, caller);
            let mut message = exchange.message(protocol_of::<Remote<P>>(), Order::Plain);
            codec::encode_into(&mut message, &node, &target, &call)?;
            exchange.set_waiting(node.send_or_wait(&target, message)?);
            Ok(())
        }
    }
}

#[cfg_attr(not(debug_assertions), inline(always))]
fn push<P: Protocol + ?Sized>(
    to: &dyn ProtocolTarget<P>,
    by: FoundBy,
    parts: &mut dyn Build<P::Call>,
    exchange: &mut Exchange,
    caller: &Waker,
) -> Result<(), CallError> {
    let edge = to.edge();
    if edge.is_self_call() {
        return Err(CallError::CallingSelf);
    }
    let kind = &const { CallType::of_protocol::<P>() };
    let (call, guard) = exchange.build(parts, kind, edge, to.node(), caller);
    exchange.unqueued = to.call(call, guard, by, true)?;
    Ok(())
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
        let polled = poll_call(this.to, &mut this.parts, &mut this.exchange, cx);
        let protocol = const { &Named::of::<P>() };
        this.exchange
            .finish(&polled, &mut this.parts.reply, protocol)
    }
}

impl<P, R, F> Explain for ProtocolCall<'_, P, R, F>
where
    P: Protocol + ?Sized,
    R: Wire,
    F: FnOnce(ReplyTo<R>) -> P::Call,
{
    fn take_notes(&mut self) {
        self.exchange.take_notes();
    }

    fn explain(&mut self, error: CallError) -> CallFailure {
        let pid = ProtocolRef::current_pid(self.to);
        let to = pid.map(Addressee::of_pid).unwrap_or_default();
        let unsent = self.parts.unsent_name(variant_name);
        self.exchange.explain(error, &Named::of::<P>(), to, unsent)
    }
}

impl<P: Protocol + ?Sized, R, F> fmt::Debug for ProtocolCall<'_, P, R, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProtocolCall")
            .field("to", self.to)
            .field("options", &self.exchange.options)
            .finish_non_exhaustive()
    }
}
