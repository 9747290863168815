//! `Call`: the future that sends a request to a server and waits for the reply.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use noex_core::call::{CallEdge, CallGuard, ReplyFuture, Wait};
use noex_core::flow::Waiting;
use noex_core::mailbox::PushError;
use noex_core::process::Process;
use noex_core::{CallError, Encoded, LocalNode, ReplyTo, Target, Wire, codec, effects};
use tokio::time::Instant;

use crate::call_stats::Meter;
use crate::handover_retry::HandoverRetry;
use crate::request::protocol_of;
use crate::unencoded::Unplaced;
use crate::{Address, Dest, GenServer, Request};

/// A future that sends a request to a server and waits for the reply. Created by
/// [`GenServer::call`]. The request is sent when the future is first polled.
///
/// # Errors
/// [`CallError`] says what happened, and whether the server may have handled the request.
///
/// If the holder of a cluster-wide name does not handle a call because its node is stopping, the
/// call waits for the next holder. The call fails with [`CallError::Draining`] only if there is no
/// new holder before the call times out.
///
/// # Cancel safety
/// Dropping the future cancels the call. The server skips the request if it is still queued.
#[must_use = "a call does nothing unless it is awaited"]
pub struct Call<S: GenServer, R: Send + 'static, D, F> {
    to: D,
    /// Builds the request from the reply handle. `None` after the request was built.
    make: Option<F>,
    options: CallOptions,
    /// Waits for the reply. `None` until the request was built.
    reply: Option<ReplyFuture<R>>,
    /// The request, while it waits for room in the mailbox or for the next holder of the name.
    parked: Option<Box<Parked<S>>>,
    /// Tracks a request to another node that had to wait for flow-control credit.
    waiting: Option<Waiting>,
    /// The state for retrying the call. Only used if the address is a name that can move to another
    /// node.
    handover: Option<Box<HandoverRetry<R>>>,
    meter: Meter,
}

struct Parked<S: GenServer> {
    process: Arc<Process<Request<S>>>,
    request: Request<S>,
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
            options: CallOptions::DEFAULT,
            reply: None,
            parked: None,
            waiting: None,
            handover: None,
            meter: Meter::OFF,
        }
    }

    /// Waits for at most `timeout` instead of 5 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.options.set_timeout(timeout);
        self
    }

    /// Sets a deadline in addition to the time-out. If the deadline comes first, the call fails
    /// with [`CallError::DeadlineInherited`]. `None` has no effect.
    ///
    /// A server that calls other servers can pass on the deadline of its own caller with
    /// `.deadline(cx.deadline())`.
    pub const fn deadline(mut self, deadline: Option<Instant>) -> Self {
        self.options.inherit(deadline);
        self
    }

    /// Fails the call with [`CallError::Deadlock`] if the server is itself waiting for this caller,
    /// directly or through other calls; see [`LocalNode::deadlocks`]. If several calls of a
    /// deadlock have this option, one of them fails, which lets the others continue.
    pub const fn fail_on_deadlock(mut self) -> Self {
        self.options.fail_on_deadlock();
        self
    }

    pub(crate) const fn options(mut self, options: CallOptions) -> Self {
        self.options = options;
        self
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
        if self.handover.is_none()
            && let Some(make) = self.make.take()
        {
            if let Err(error) = self.send(make, cx) {
                return Poll::Ready(Err(error));
            }
            if self.parked.is_none() && self.handover.is_none() {
                // No need to poll the reply yet: if it has already arrived, it has woken the task,
                // which will poll again.
                return Poll::Pending;
            }
        }
        if self.handover.is_some() {
            return self.poll_handover(cx);
        }
        let Some(parked) = self.parked.take() else {
            return self.poll_reply(cx);
        };
        match ready!(self.poll_parked(*parked, cx)) {
            Err(error) if self.parked.is_some() => {
                self.wait(error, cx)?;
                self.poll_handover(cx)
            }
            outcome => Poll::Ready(outcome),
        }
    }

    /// Sends the request that `make` builds. The reply will wake the task of `cx`.
    fn send(&mut self, make: F, cx: &Context<'_>) -> Result<(), CallError> {
        self.options.begin()?;
        let caller = cx.waker();
        if let Some(process) = self.to.as_local() {
            let (reply, parked) = (&mut self.reply, &mut self.parked);
            let make = self.meter.wrap::<S, _, _>(make, S::call_name);
            return push(process, make, &self.options, caller, reply, parked);
        }
        match self.to.resolve() {
            Ok(Address::Local(process)) => {
                let (reply, parked) = (&mut self.reply, &mut self.parked);
                let make = self.meter.wrap::<S, _, _>(make, S::call_name);
                match push(&process, make, &self.options, caller, reply, parked) {
                    Ok(()) => Ok(()),
                    Err(error) => self.wait(error, cx),
                }
            }
            Ok(Address::Remote { node, target }) => self.send_encoded(&node, &target, make, cx),
            Ok(Address::Unplaced(entity)) => {
                let (reply, reply_to, guard) =
                    self.options.open(CallEdge::remote(), &entity.node, caller);
                self.reply = Some(reply);
                let call = self.meter.wrap::<S, _, _>(make, S::call_name)(reply_to);
                self.hold(&entity, Request::call(call, guard))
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
        make: F,
        cx: &Context<'_>,
    ) -> Result<(), CallError> {
        let (reply, reply_to, _guard) = self.options.open(CallEdge::remote(), node, cx.waker());
        self.reply = Some(reply);
        let call = self.meter.wrap::<S, _, _>(make, S::call_name)(reply_to);
        self.encode_and_send(node, target, &call, cx)
    }

    fn encode_and_send(
        &mut self,
        node: &LocalNode,
        target: &Target,
        call: &S::Call,
        cx: &Context<'_>,
    ) -> Result<(), CallError> {
        let mut message = Encoded::empty(protocol_of::<S>(), Some(self.options.timeout()));
        (message.flow.can_wait, message.flow.order) = (true, self.to.order());
        codec::encode_into(&mut message, node, target.creation(), call)?;
        if self.to.can_move() {
            let handover = self
                .handover
                .get_or_insert_with(|| Box::new(HandoverRetry::new()));
            handover.record_sent(node, target, &message);
        }
        match node.send_or_wait(target, message) {
            Err(error) if self.can_send_again() => self.wait(error, cx),
            outcome => outcome.map(|waiting| self.waiting = waiting),
        }
    }

    /// Leaves the request with the table of an entity whose node is not known yet.
    #[cold]
    fn hold(&mut self, entity: &Unplaced<S>, request: Request<S>) -> Result<(), CallError> {
        let encoded = entity.hold_call(request, self.options.timeout())?;
        let handover = self
            .handover
            .get_or_insert_with(|| Box::new(HandoverRetry::new()));
        handover.record_held(entity, encoded);
        Ok(())
    }

    /// Whether this call still has its request, so that it can be sent again if it was not handled.
    fn can_send_again(&self) -> bool {
        let is_sent = self.handover.as_ref().is_some_and(|it| it.is_sent());
        is_sent || self.parked.is_some()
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
        let refused_by = match &self.parked {
            Some(parked) => Some(parked.process.pid()),
            None => self.handover.as_ref().and_then(|it| it.sent_to()),
        };
        let Some(holder_change) = self.to.holder_change(&error, refused_by) else {
            return Err(error);
        };
        let handover = self
            .handover
            .get_or_insert_with(|| Box::new(HandoverRetry::new()));
        self.meter.begin_waiting();
        handover.wait(holder_change, &mut self.options, cx)
    }

    /// Like [`poll`](Future::poll), for a call to a name that can move to another node.
    #[cold]
    fn poll_handover(&mut self, cx: &mut Context<'_>) -> Poll<Result<R, CallError>> {
        while let Some(handover) = &mut self.handover {
            let Some(channel) = ready!(handover.poll_new_holder(&mut self.options, cx))? else {
                let outcome = match self.parked.take() {
                    None => ready!(self.poll_reply(cx)),
                    Some(parked) => ready!(self.poll_parked(*parked, cx)),
                };
                match outcome {
                    Err(error) if self.can_send_again() => self.wait(error, cx)?,
                    outcome => return Poll::Ready(outcome),
                }
                continue;
            };
            if let Some(make) = self.make.take() {
                self.send(make, cx)?;
                continue;
            }
            let sent = match (self.to.resolve(), self.parked.take()) {
                (Ok(address), None) => {
                    let sent = handover.send_again(channel, &address, &self.options);
                    sent.map(|(reply, waiting)| (self.reply, self.waiting) = (Some(reply), waiting))
                }
                (Ok(address), Some(parked)) => self.send_parked(address, *parked, cx),
                (Err(error), parked) => {
                    self.parked = parked;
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
    fn send_parked(
        &mut self,
        address: Address<S>,
        parked: Parked<S>,
        cx: &Context<'_>,
    ) -> Result<(), CallError> {
        match (address, parked.request) {
            (Address::Local(process), request) => {
                self.parked = Some(Box::new(Parked { process, request }));
                Ok(())
            }
            (Address::Unplaced(entity), request) => self.hold(&entity, request),
            (Address::Remote { node, target }, Request::Call(call, _guard)) => {
                self.encode_and_send(&node, &target, &call, cx)
            }
            (Address::Remote { node, target }, Request::TracedCall(traced)) => {
                self.encode_and_send(&node, &target, &traced.0, cx)
            }
            (Address::Remote { .. }, Request::Cast(_)) => Err(CallError::NoProcess),
        }
    }

    /// Tries again to queue a request that waits for room in the mailbox.
    #[cold]
    fn poll_parked(
        &mut self,
        parked: Parked<S>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<R, CallError>> {
        let Parked { process, request } = parked;
        match process.mailbox().poll_push(request, cx) {
            Ok(()) => self.poll_reply(cx),
            Err(PushError::Closed(request)) => {
                self.parked = Some(Box::new(Parked { process, request }));
                Poll::Ready(Err(CallError::NoProcess))
            }
            Err(PushError::Full(request)) => {
                if self.poll_reply(cx).is_ready() {
                    return Poll::Ready(Err(CallError::Full));
                }
                self.parked = Some(Box::new(Parked { process, request }));
                Poll::Pending
            }
        }
    }

    #[inline]
    fn poll_reply(&mut self, cx: &mut Context<'_>) -> Poll<Result<R, CallError>> {
        let Some(reply) = &mut self.reply else {
            return Poll::Ready(Err(CallError::ReplyDropped));
        };
        let outcome = Pin::new(reply).poll(cx);
        if outcome.is_pending() {
            return Poll::Pending;
        }
        self.options.map_error(outcome, &mut self.waiting)
    }
}

/// Queues a call to a process of this node. If the mailbox is full or closed, stores the request in
/// `parked`.
fn push<S: GenServer, R: Wire>(
    process: &Arc<Process<Request<S>>>,
    make: impl FnOnce(ReplyTo<R>) -> S::Call,
    options: &CallOptions,
    caller: &Waker,
    waiting: &mut Option<ReplyFuture<R>>,
    parked: &mut Option<Box<Parked<S>>>,
) -> Result<(), CallError> {
    let edge = CallEdge::to(&**process);
    if edge.is_self_call() {
        return Err(CallError::CallingSelf);
    }
    let (reply, reply_to, guard) = options.open(edge, process.node(), caller);
    let call = make(reply_to);
    *waiting = Some(reply);
    let (request, outcome) = match process.mailbox().push_with(|| Request::call(call, guard)) {
        Ok(()) => return Ok(()),
        Err(PushError::Full(request)) => (request, Ok(())),
        Err(PushError::Closed(request)) => (request, Err(CallError::NoProcess)),
    };
    let process = Arc::clone(process);
    *parked = Some(Box::new(Parked { process, request }));
    outcome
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
            this.meter.end::<S>(outcome.as_ref().err());
        }
        polled
    }
}

impl<S: GenServer, R: Send + 'static, D, F> fmt::Debug for Call<S, R, D, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call")
            .field("options", &self.options)
            .finish_non_exhaustive()
    }
}

/// The time-out of calls that don't set one.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(5);

/// The options of a call: its time-out, an inherited deadline, and whether it fails in a deadlock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CallOptions {
    timeout: Duration,
    /// The deadline that was set with [`Call::deadline`]. [`begin`](Self::begin) resets it to
    /// `None` if the time-out expires first.
    inherited: Option<Instant>,
    fail_on_deadlock: bool,
}

impl CallOptions {
    pub(crate) const DEFAULT: Self = Self {
        timeout: TIMEOUT_DEFAULT,
        inherited: None,
        fail_on_deadlock: false,
    };

    pub(crate) const fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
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

    /// Replaces an error with a more precise one if the request was still `waiting` for
    /// flow-control credit, or if the inherited deadline ended the call.
    #[inline]
    pub(crate) fn map_error<R>(
        &self,
        outcome: Poll<Result<R, CallError>>,
        waiting: &mut Option<Waiting>,
    ) -> Poll<Result<R, CallError>> {
        outcome.map_err(|error| self.precise_error(error, waiting.take()))
    }

    #[cold]
    fn precise_error(&self, mut error: CallError, waiting: Option<Waiting>) -> CallError {
        if let Some(waiting) = waiting {
            error = waiting.call_error(error);
        }
        match error {
            CallError::Timeout if self.inherited.is_some() => CallError::DeadlineInherited,
            error => error,
        }
    }
}
