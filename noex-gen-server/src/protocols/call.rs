//! `ProtocolCall`: a call through a `ProtocolRef`.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use noex_core::call::CallEdge;
use noex_core::flow::Order;
use noex_core::{CallError, ReplyTo, Target, Wire, effects};
use tokio::time::Instant;

use super::protocol_ref::{ProtocolAddress, Remote};
use super::protocol_target::ProtocolTarget;
use super::{Protocol, ProtocolRef};
use crate::call_stats::variant_name;
use crate::detailed::{Addressee, CallFailure, Detailed, Explain};
use crate::exchange::{AnyUnqueued, Exchange};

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
    /// Builds the request from the reply handle. `None` after the request was built.
    make: Option<F>,
    exchange: Exchange<R, dyn AnyUnqueued>,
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
            make: Some(make),
            exchange: Exchange::new(),
        }
    }

    /// Waits for at most `timeout` instead of 5 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.exchange.options.set_timeout(timeout);
        self
    }

    /// Sets a deadline in addition to the time-out, see [`Call::deadline`](crate::Call::deadline).
    pub const fn deadline(mut self, deadline: Option<Instant>) -> Self {
        self.exchange.options.inherit(deadline);
        self
    }

    /// Fails with a [`CallFailure`]; see [`Call::detailed`](crate::Call::detailed).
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
}

impl<P, R, F> ProtocolCall<'_, P, R, F>
where
    P: Protocol + ?Sized,
    R: Wire,
    F: FnOnce(ReplyTo<R>) -> P::Call,
{
    #[inline]
    fn poll_call(&mut self, cx: &Context<'_>) -> Poll<Result<R, CallError>> {
        if self.make.is_some() {
            ready!(effects::poll_earlier(cx));
            self.send(cx.waker())?;
            if self.exchange.unqueued.is_none() {
                // If the reply has already arrived, it has woken the task.
                return Poll::Pending;
            }
        }
        self.exchange.poll(cx)
    }

    /// Builds the request and sends it. The reply will wake `caller`.
    fn send(&mut self, caller: &Waker) -> Result<(), CallError> {
        let to = self.to;
        let exchange = &mut self.exchange;
        exchange.options.begin()?;
        if let Some(target) = to.as_local() {
            return self.push(&**target, caller);
        }
        match to.resolve()? {
            ProtocolAddress::Local(target) => self.push(&*target, caller),
            ProtocolAddress::Remote(node) => {
                let edge = CallEdge::remote();
                let target = Target::Process(to.pid());
                let make = self.make.take().expect("the request is not built yet");
                let (call, _guard) =
                    exchange.open::<P, _>(edge, &node, make, variant_name, caller)?;
                let message = exchange.encode::<Remote<P>>(&node, &target, &call, Order::Plain)?;
                exchange.waiting = node.send_or_wait(&target, message)?;
                Ok(())
            }
        }
    }

    fn push(&mut self, to: &dyn ProtocolTarget<P>, caller: &Waker) -> Result<(), CallError> {
        let make = self.make.take().expect("the request is not built yet");
        let exchange = &mut self.exchange;
        let edge = to.edge();
        let (call, guard) = exchange.open::<P, _>(edge, to.node(), make, variant_name, caller)?;
        exchange.unqueued = to.call(call, guard)?;
        Ok(())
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
            this.exchange.meter.end::<P>(outcome.as_ref().err());
        }
        polled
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
        let to = Addressee::of_pid(self.to.pid());
        let unsent = self.make.take();
        self.exchange
            .explain::<P, _>(error, to, unsent, variant_name)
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
