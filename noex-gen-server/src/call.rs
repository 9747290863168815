//! `Call`: the future that sends a request to a server and waits for the reply.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use noex_core::call::CallEdge;
use noex_core::process::Process;
use noex_core::{CallError, LocalNode, ReplyTo, Target, TraceContext, Wire, effects};
use tokio::time::Instant;

use crate::detailed::{CallFailure, Detailed, Explain};
use crate::exchange::{self, CallOptions, Exchange, Unqueued};
use crate::handover_retry::HandoverRetry;
use crate::request::Plain;
use crate::unplaced::Unplaced;
use crate::wrapped::Attempts;
use crate::{Address, Dest, GenServer, Request};

/// A future that sends a request to a server and waits for the reply. Created by
/// [`GenServer::call`]. The request is sent when the future is first polled.
///
/// # Errors
/// [`CallError`] says what happened, and whether the server may have handled the request.
///
/// If the holder of a cluster-wide name does not handle a call because its node is stopping, the
/// call waits for the next holder. The call fails with [`CallError::Draining`] only if there is no
/// new holder before the call times out. A call to an entity or a distributed child also waits for a
/// lost connection, and fails with [`CallError::NoConnection`] if it waits in vain.
///
/// # Cancel safety
/// Dropping the future cancels the call. The server skips the request if it is still queued.
#[must_use = "a call does nothing unless it is awaited"]
pub struct Call<S: GenServer, R: Send + 'static, D, F> {
    to: D,
    /// Builds the request from the reply handle. `None` after the request was built.
    make: Option<F>,
    exchange: Exchange<R, Unqueued<S>>,
    /// The state for retrying the call. Only used if the address is a name that can move to another
    /// node.
    handover: Option<Box<HandoverRetry<R>>>,
}

/// No field is ever pinned.
impl<S: GenServer, R: Send + 'static, D, F> Unpin for Call<S, R, D, F> {}

impl<S, R, D, F> Call<S, R, D, F>
where
    S: GenServer,
    R: Send + 'static,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    pub(crate) const fn new(to: D, make: F) -> Self {
        Self {
            to,
            make: Some(make),
            exchange: Exchange::new(),
            handover: None,
        }
    }

    /// Waits for at most `timeout` instead of 5 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.exchange.options.set_timeout(timeout);
        self
    }

    /// Sets a deadline in addition to the time-out. If the deadline comes first, the call fails
    /// with [`CallError::DeadlineInherited`]. `None` has no effect.
    ///
    /// A server that calls other servers can pass on the deadline of its own caller with
    /// `.deadline(cx.deadline())`.
    pub const fn deadline(mut self, deadline: Option<Instant>) -> Self {
        self.exchange.options.inherit(deadline);
        self
    }

    /// Fails the call with [`CallError::Deadlock`] if the server is itself waiting for this caller,
    /// directly or through other calls; see [`LocalNode::deadlocks`]. If several calls of a
    /// deadlock have this option, one of them fails, which lets the others continue.
    pub const fn fail_on_deadlock(mut self) -> Self {
        self.exchange.options.fail_on_deadlock();
        self
    }

    /// Fails with a [`CallFailure`], which has the [`CallError`] and names the message, the server and
    /// its node. This is the last method before `.await`, also after [`id`](Self::id) or
    /// [`if_exists`](Self::if_exists). It costs one allocation.
    ///
    /// The request is built even if it can't be sent, because the error needs its name.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    /// # struct Counter(u64);
    /// # #[noex::server]
    /// # impl Counter {
    /// #     fn init(start: u64) -> Self { Self(start) }
    /// #     #[call] fn get(&self) -> u64 { self.0 }
    /// # }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() {
    /// # let _node = Node::start_local().await;
    /// let failure = Counter::at("visits").get().detailed().await.unwrap_err();
    /// assert_eq!(failure.error(), &CallError::NoProcess);
    /// assert_eq!((failure.message(), failure.address()), ("get", Some("\"visits\"")));
    /// # }
    /// ```
    pub fn detailed(self) -> Detailed<Self>
    where
        Self: Explain,
    {
        Detailed::new(self)
    }

    pub(crate) const fn options(mut self, options: CallOptions) -> Self {
        self.exchange.options = options;
        self
    }
}

impl<S: GenServer, R: Send + 'static, D, F> Call<S, R, D, F> {
    /// Turns the call into one that is wrapped in an envelope.
    pub(crate) fn into_attempts(self) -> Attempts<S, R, D, F> {
        Attempts::new(self.to, self.make, self.exchange.options)
    }

    /// Returns the address, what builds the request unless it was sent, and the options.
    pub(crate) fn into_parts(self) -> (D, Option<F>, CallOptions) {
        (self.to, self.make, self.exchange.options)
    }

    pub(crate) const fn from_parts(to: D, make: Option<F>, options: CallOptions) -> Self {
        let mut exchange = Exchange::new();
        exchange.options = options;
        Self {
            to,
            make,
            exchange,
            handover: None,
        }
    }
}

impl<S, R, D, F> Call<S, R, D, F>
where
    S: GenServer,
    R: Wire,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    #[inline]
    fn poll_call(&mut self, cx: &mut Context<'_>) -> Poll<Result<R, CallError>> {
        ready!(effects::poll_earlier(cx));
        if self.handover.is_none() && self.make.is_some() {
            if let Err(error) = self.send(cx) {
                return Poll::Ready(Err(error));
            }
            if self.exchange.unqueued.is_none() && self.handover.is_none() {
                // No need to poll the reply yet: if it has already arrived, it has woken the task,
                // which will poll again.
                return Poll::Pending;
            }
        }
        if self.handover.is_some() {
            return self.poll_handover(cx);
        }
        match self.exchange.poll(cx) {
            Poll::Ready(Err(error)) if self.exchange.unqueued.is_some() => {
                self.wait(error, cx)?;
                self.poll_handover(cx)
            }
            polled => polled,
        }
    }

    /// Builds the request and sends it. The reply will wake the task of `cx`.
    fn send(&mut self, cx: &Context<'_>) -> Result<(), CallError> {
        let exchange = &mut self.exchange;
        let caller = cx.waker();
        exchange.options.begin()?;
        let make = self.make.take().expect("the request is not built yet");

        if let Some(process) = self.to.as_local() {
            return push(exchange, process, make, caller);
        }
        match self.to.route() {
            Ok(Address::Local(process)) => push(exchange, &process, make, caller),
            Ok(Address::Remote { node, target }) => {
                let edge = CallEdge::remote();
                let (call, _guard) =
                    exchange.open::<S, _>(edge, &node, make, S::call_name, caller)?;
                self.send_encoded(&node, &target, &call, cx)
            }
            Ok(Address::Unplaced(entity)) => {
                let edge = CallEdge::remote();
                let node = &entity.node;
                let (call, guard) =
                    exchange.open::<S, _>(edge, node, make, S::call_name, caller)?;
                self.hold(&entity, Request::call(call, guard, TraceContext::current()))
            }
            Err(error) => {
                self.make = Some(make);
                self.wait(error, cx)
            }
        }
    }

    /// Sends the request to another node.
    fn send_encoded(
        &mut self,
        node: &LocalNode,
        target: &Target,
        call: &S::Call,
        cx: &Context<'_>,
    ) -> Result<(), CallError> {
        let message = self
            .exchange
            .encode::<S>(node, target, call, self.to.order())?;
        if self.to.can_move() {
            let handover = self
                .handover
                .get_or_insert_with(|| Box::new(HandoverRetry::new()));
            handover.record_sent(node, target, &message);
        }
        match node.send_or_wait(target, message) {
            Err(error) if self.can_send_again() => self.wait(error, cx),
            outcome => outcome.map(|waiting| self.exchange.waiting = waiting),
        }
    }

    /// Leaves the request with the table of an entity whose node is not known yet.
    #[cold]
    fn hold(&mut self, entity: &Unplaced, request: Request<S>) -> Result<(), CallError> {
        let encoded = entity.hold_call(request, self.exchange.options.timeout())?;
        let handover = self
            .handover
            .get_or_insert_with(|| Box::new(HandoverRetry::new()));
        handover.record_held(entity, encoded);
        Ok(())
    }

    /// Whether this call still has its request, so that it can be sent again if it was not handled.
    fn can_send_again(&self) -> bool {
        let is_sent = self
            .handover
            .as_ref()
            .is_some_and(|handover| handover.is_sent());
        is_sent || self.exchange.unqueued.is_some()
    }

    /// Starts to wait for the next holder of the name, if the call was not handled because the
    /// current holder has ended, or because its node is stopping or lost. Otherwise returns
    /// `error`.
    #[cold]
    fn wait(&mut self, error: CallError, cx: &Context<'_>) -> Result<(), CallError> {
        let is_unavailable = matches!(
            error,
            CallError::Draining | CallError::NoProcess | CallError::NoConnection { sent: false }
        );
        if !is_unavailable || !self.to.can_move() {
            return Err(error);
        }
        let refused_by = match &self.exchange.unqueued {
            Some(unqueued) => Some(unqueued.process.pid()),
            None => self
                .handover
                .as_ref()
                .and_then(|handover| handover.sent_to()),
        };
        let Some(holder_change) = self.to.holder_change(&error, refused_by) else {
            return Err(error);
        };
        let handover = self
            .handover
            .get_or_insert_with(|| Box::new(HandoverRetry::new()));
        self.exchange.meter.begin_waiting();
        handover.wait(error, holder_change, &mut self.exchange.options, cx)
    }

    /// Like [`poll`](Future::poll), for a call to a name that can move to another node.
    #[cold]
    fn poll_handover(&mut self, cx: &mut Context<'_>) -> Poll<Result<R, CallError>> {
        while let Some(handover) = &mut self.handover {
            let Some(channel) = ready!(handover.poll_new_holder(&mut self.exchange.options, cx))?
            else {
                match ready!(self.exchange.poll(cx)) {
                    Err(error) if self.can_send_again() => self.wait(error, cx)?,
                    outcome => return Poll::Ready(outcome),
                }
                continue;
            };

            if self.make.is_some() {
                self.send(cx)?;
                continue;
            }

            let sent = match (self.to.route(), self.exchange.unqueued.take()) {
                (Ok(address), None) => {
                    match handover.send_again(channel, &address, &self.exchange.options) {
                        Ok((reply, waiting)) => {
                            self.exchange.reply = Some(reply);
                            self.exchange.waiting = waiting;
                            Ok(())
                        }
                        Err(error) => Err(error),
                    }
                }
                (Ok(address), Some(unqueued)) => self.send_unqueued(address, *unqueued, cx),
                (Err(error), unqueued) => {
                    self.exchange.unqueued = unqueued;
                    Err(error)
                }
            };
            if let Err(error) = sent {
                self.wait(error, cx)?;
            }
        }
        Poll::Pending
    }

    /// Sends a request to the next holder of the name, after the previous holder, a process of this
    /// node, did not accept it.
    fn send_unqueued(
        &mut self,
        address: Address<S>,
        unqueued: Unqueued<S>,
        cx: &Context<'_>,
    ) -> Result<(), CallError> {
        match (address, unqueued.request.expect("it is not queued")) {
            (Address::Local(process), request) => {
                self.exchange.unqueued = Some(Unqueued::new(process, request));
                Ok(())
            }
            (Address::Unplaced(entity), request) => self.hold(&entity, request),
            (Address::Remote { node, target }, request) => match request.into_plain() {
                Plain::Call(call, _guard) => self.send_encoded(&node, &target, &call, cx),
                Plain::Cast(_) => Err(CallError::NoProcess),
            },
        }
    }
}

/// Queues a call to a process of this node, or parks it if the mailbox is full or closed.
fn push<S: GenServer, R: Wire>(
    exchange: &mut Exchange<R, Unqueued<S>>,
    process: &Arc<Process<Request<S>>>,
    make: impl FnOnce(ReplyTo<R>) -> S::Call,
    caller: &Waker,
) -> Result<(), CallError> {
    let edge = CallEdge::to(&**process);
    let node = process.node();
    let (call, guard) = exchange.open::<S, _>(edge, node, make, S::call_name, caller)?;
    if let Some(request) = exchange::push(process, call, guard) {
        exchange.unqueued = Some(Unqueued::new(Arc::clone(process), request));
    }
    Ok(())
}

impl<S, R, D, F> Future for Call<S, R, D, F>
where
    S: GenServer,
    R: Wire,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    type Output = Result<R, CallError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let polled = this.poll_call(cx);
        if let Poll::Ready(outcome) = &polled {
            this.exchange.meter.end::<S>(outcome.as_ref().err());
        }
        polled
    }
}

impl<S, R, D, F> Explain for Call<S, R, D, F>
where
    S: GenServer,
    R: Wire,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    fn take_notes(&mut self) {
        self.exchange.take_notes();
    }

    fn explain(&mut self, error: CallError) -> CallFailure {
        let to = self.to.addressee();
        let unsent = self.make.take();
        self.exchange
            .explain::<S, _>(error, to, unsent, S::call_name)
    }
}

impl<S: GenServer, R: Send + 'static, D, F> fmt::Debug for Call<S, R, D, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call")
            .field("options", &self.exchange.options)
            .finish_non_exhaustive()
    }
}
