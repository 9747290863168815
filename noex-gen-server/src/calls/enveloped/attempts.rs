//! `Attempts`: sends a wrapped call, again if necessary.

use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use noex_core::call::{ReplyFuture, deadline_after};
use noex_core::codec::Payload;
use noex_core::{CallError, Encoded, LocalNode, Wire, codec, effects, explorer, runtime};
use tokio::time::{Instant, Sleep, sleep, sleep_until};

use super::Absent;
use super::envelope::{Envelope, Origin, PROTOCOL, RequestHash, RequestId, hash_of};
use super::repeats::{Next, OutsideCauses, Reach, Repeats};
use crate::calls::any_dest::{AnyDest, Route};
use crate::calls::stats::Named;
use crate::calls::{AnyReply, CallOptions, Exchange};
use crate::durable::store_time;

/// The time-out of a call with an id that does not set one. It outlasts the move after a crash.
pub(super) const TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);

/// A call with an id is not repeated for longer than this, so that its receipt outlives it.
const TIMEOUT_MAX: Duration = Duration::from_hours(12);

/// The state of a wrapped call.
pub(super) struct Attempts {
    pub(super) exchange: Exchange,
    naming: Naming,
    if_exists: bool,
    /// The id and the encoded call, from the first attempt that has found an address.
    request: Option<(Option<RequestId>, Payload)>,
    /// `None` until the first poll.
    progress: Option<Progress>,
}

/// The steps of a wrapped call that need the type of its server.
pub(super) trait WrappedCallee {
    /// Builds the request, and encodes it into `message`. The reply will wake `caller`. `finish` runs
    /// before the request is dropped.
    fn encode(
        &mut self,
        exchange: &mut Exchange,
        route: &Route,
        message: &mut Encoded,
        caller: &Waker,
        finish: Finish<'_>,
    ) -> Result<(), CallError>;

    fn to(&self) -> &dyn AnyDest;

    fn reply(&mut self) -> &mut dyn AnyReply;

    /// Returns the name of the server's protocol, and its id.
    fn protocol(&self) -> (&'static str, u64);
}

/// Gets an encoded request, and a function that returns the canonical form of that request.
pub(super) type Finish<'a> = &'a mut dyn FnMut(&Encoded, Canonical<'_>);

pub(super) type Canonical<'a> = &'a dyn Fn() -> Result<Vec<u8>, CallError>;

/// How a call gets its id.
pub(super) enum Naming {
    None,
    Once,
    Given(Result<RequestHash, CallError>),
}

struct Progress {
    deadline: Instant,
    repeats: Repeats,
    step: Step,
    /// The node that has sent the last attempt.
    node: Option<LocalNode>,
    /// How many calls the servers of that node had refused then.
    refused_before: u64,
    /// Recognizes the errors that the caller handles by itself. They are returned unchanged.
    is_handled: fn(&CallError) -> bool,
}

/// ```text
///   Due ──► Sent ──► Paused ──► Due, or the end
/// ```
enum Step {
    Due,
    Sent,
    /// The call fails after the pause if there is an error.
    Paused(Pin<Box<Sleep>>, Option<CallError>),
}

impl Attempts {
    /// Takes over the options of a call.
    ///
    /// # Panics
    /// If its request `is_built`.
    pub(super) fn new(options: CallOptions, is_built: bool) -> Self {
        assert!(!is_built, "the call has already been sent");
        Self {
            exchange: Exchange::new(options, is_built),
            naming: Naming::None,
            if_exists: false,
            request: None,
            progress: None,
        }
    }

    pub(super) fn set_naming(&mut self, naming: Naming) {
        assert!(self.progress.is_none(), "the call has already been sent");
        self.naming = naming;
    }

    pub(super) fn set_if_exists(&mut self) {
        assert!(self.progress.is_none(), "the call has already been sent");
        self.if_exists = true;
    }

    /// Lets the next poll send a request that only reads, for the first time or again. It needs no
    /// id to be repeated until `deadline`, unless its error `is_handled` by the caller.
    pub(super) fn begin_read(
        &mut self,
        to: &dyn AnyDest,
        deadline: Instant,
        is_handled: fn(&CallError) -> bool,
    ) {
        let mut progress = Progress::new(to, true, deadline);
        progress.is_handled = is_handled;
        self.exchange.options.set_timeout(progress.time_left());
        self.progress = Some(progress);
    }

    /// Forgets all of a read except for its request.
    pub(super) fn end_read(&mut self, callee: &mut dyn WrappedCallee) {
        self.end_attempt(callee);
        self.progress = None;
    }

    /// Sends the request, and waits until there is a reply to [take](Exchange::take_reply).
    pub(super) fn poll(
        &mut self,
        callee: &mut dyn WrappedCallee,
        cx: &mut Context<'_>,
    ) -> Poll<Result<(), CallError>> {
        ready!(effects::poll_earlier(cx));
        let mut progress = match self.progress.take() {
            Some(progress) => progress,
            None => self.begin(callee)?,
        };
        let polled = self.poll_steps(callee, &mut progress, cx);
        self.progress = Some(progress);
        polled.map_err(|error| self.exchange.options.precise_timeout(error))
    }

    /// Takes the reply, if `polled` says that there is one.
    pub(super) fn take_reply<R: Wire>(
        &mut self,
        polled: Poll<Result<(), CallError>>,
        first_reply: &mut Option<ReplyFuture<R>>,
    ) -> Poll<Result<R, CallError>> {
        match polled {
            Poll::Ready(Ok(())) => match self.exchange.take_reply(first_reply) {
                Ok(reply) => Poll::Ready(Ok(reply)),
                Err(error) => Poll::Ready(Err(self.undecodable(error))),
            },
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Pending => Poll::Pending,
        }
    }

    /// Counts the end of the call. With `if_exists`, an entity without a state is no failure.
    pub(super) fn count_end(&self, server: &Named, error: Option<&CallError>) {
        let failure = error.filter(|error| !(self.if_exists && Absent::is_error(error)));
        self.exchange.meter.end(server, failure);
    }

    /// Returns the error for a reply that can't be decoded. Like each error that is not repeated, it is
    /// wrapped if an earlier attempt may have been executed.
    #[cold]
    fn undecodable(&self, error: CallError) -> CallError {
        match &self.progress {
            Some(progress) if !progress.repeats.is_first() => error.forwarded(),
            _ => error,
        }
    }

    fn begin(&mut self, callee: &dyn WrappedCallee) -> Result<Progress, CallError> {
        let options = &mut self.exchange.options;
        let has_id = match &self.naming {
            Naming::None => false,
            Naming::Once | Naming::Given(Ok(_)) => true,
            Naming::Given(Err(error)) => return Err(error.clone()),
        };
        if has_id {
            options.set_timeout(options.timeout_or(TIMEOUT_DEFAULT).min(TIMEOUT_MAX));
        }
        options.begin()?;
        let deadline = deadline_after(Instant::now(), options.timeout());
        let mut progress = Progress::new(callee.to(), has_id, deadline);
        if let Some(delay) = explorer::with(|explorer| explorer.call_begins(callee.protocol().0)) {
            progress.step = Step::Paused(Box::pin(sleep(delay)), None);
        }
        Ok(progress)
    }

    fn poll_steps(
        &mut self,
        callee: &mut dyn WrappedCallee,
        progress: &mut Progress,
        cx: &mut Context<'_>,
    ) -> Poll<Result<(), CallError>> {
        loop {
            let error = match &mut progress.step {
                Step::Due => {
                    progress.step = Step::Sent;
                    self.send(callee, progress, cx.waker()).err()
                }
                Step::Sent => match ready!(self.exchange.poll(callee.reply(), cx)) {
                    Ok(()) => return Poll::Ready(Ok(())),
                    // This is the answer of a host in the last step of its stop.
                    Err(CallError::NoNode) => Some(CallError::Draining),
                    Err(error) => Some(error),
                },
                Step::Paused(pause, error) => {
                    ready!(pause.as_mut().poll(cx));
                    if let Some(error) = error.take() {
                        return Poll::Ready(Err(error));
                    }
                    progress.step = Step::Due;
                    self.exchange.options.set_timeout(progress.time_left());
                    None
                }
            };

            if let Some(error) = error {
                self.end_attempt(callee);
                if error == CallError::Full && self.ends_when_full(progress) {
                    return Poll::Ready(Err(error));
                }
                self.exchange.meter.begin_waiting();
                progress.failed(error)?;
            }
        }
    }

    /// Whether a call with an id ends after its attempt was refused. A read for `until` goes on.
    fn ends_when_full(&self, progress: &Progress) -> bool {
        if matches!(self.naming, Naming::None) {
            return false;
        }
        let left = progress.time_left();
        let took = self.exchange.options.timeout().saturating_sub(left);
        let fails_at_once = progress.node.as_ref().is_some_and(|node| {
            // On this node, `Full` can also mean a full queue, for which the call must wait.
            let is_elsewhere = matches!(self.exchange.failed_on, Some(on) if on != node.creation());
            let is_refusal = is_elsewhere || node.skipped_calls().refused > progress.refused_before;
            node.fails_on_overload() && is_refusal
        });
        progress.repeats.ends_when_full(took, left, fails_at_once)
    }

    /// Makes an attempt. The reply will wake `caller`.
    fn send(
        &mut self,
        callee: &mut dyn WrappedCallee,
        progress: &mut Progress,
        caller: &Waker,
    ) -> Result<(), CallError> {
        let route = callee.to().route_encoded()?;
        if route.edge.is_self_call() {
            return Err(CallError::CallingSelf);
        }

        let mut message = self.exchange.message(PROTOCOL, callee.to().order());
        if self.exchange.is_built {
            // Reply handles are not part of the payload, so it can be sent with a new handle.
            let opening = self
                .exchange
                .options
                .opening(route.edge, &route.node, caller);
            let (reply, handle, _guard) = opening.open();
            self.exchange.later_reply = Some(reply);
            codec::encode_into(&mut message, &route.node, &route.target, &handle)?;
        } else {
            let id = self.encode_first(callee, &route, &mut message, caller)?;
            self.request = Some((id, message.payload.clone()));
        }

        message.payload = self.wrap(&progress.repeats, callee.protocol().1);
        let node = progress.node.insert(route.node);
        progress.refused_before = node.skipped_calls().refused;
        self.exchange.failed_on = None;
        self.exchange
            .set_waiting(node.send_or_wait(&route.target, message)?);
        Ok(())
    }

    fn end_attempt(&mut self, callee: &mut dyn WrappedCallee) {
        callee.reply().cancel();
        self.exchange.later_reply = None;
        self.exchange.waiting = None;
    }

    /// Returns the payload of the next attempt.
    fn wrap(&self, repeats: &Repeats, protocol: u64) -> Payload {
        let (id, call) = self.request.as_ref().expect("the request was built");
        let id = id.map(|mut id| {
            id.is_alone = repeats.is_alone();
            if let Origin::Once { is_first, .. } = &mut id.origin {
                *is_first = repeats.is_first();
            }
            id
        });
        let envelope = Envelope {
            protocol,
            if_exists: self.if_exists,
            id,
        };
        envelope.wrap(call)
    }

    /// Builds the request, encodes it into `message`, and returns its id.
    fn encode_first(
        &mut self,
        callee: &mut dyn WrappedCallee,
        route: &Route,
        message: &mut Encoded,
        caller: &Waker,
    ) -> Result<Option<RequestId>, CallError> {
        let timeout = self.exchange.options.timeout();
        let mut id = Ok(None);
        let mut finish = |message: &Encoded, canonical: Canonical<'_>| {
            id = require_own_handle(message)
                .and_then(|()| self.naming.id(canonical, &route.node, timeout));
        };
        callee.encode(&mut self.exchange, route, message, caller, &mut finish)?;
        if let Err(error) = &id {
            route.node.fail_calls(message.calls(), error);
        }
        id
    }
}

impl Naming {
    fn id(
        &self,
        canonical: Canonical<'_>,
        node: &LocalNode,
        timeout: Duration,
    ) -> Result<Option<RequestId>, CallError> {
        let (hash, origin) = match self {
            Self::None => return Ok(None),
            Self::Given(hash) => {
                let digest = u64::from_be_bytes(hash_of(&canonical()?));
                (hash.clone()?, Origin::Given { digest })
            }
            Self::Once => {
                let deadline = millis_of(store_time(node) + timeout);
                let is_first = true;
                (new_id(node), Origin::Once { deadline, is_first })
            }
        };
        Ok(Some(RequestId {
            hash,
            origin,
            is_alone: false,
        }))
    }
}

impl Progress {
    fn new(to: &dyn AnyDest, is_repeatable: bool, deadline: Instant) -> Self {
        let reach = if to.is_process() {
            Reach::Process
        } else {
            Reach::Holder
        };
        Self {
            deadline,
            repeats: Repeats::new(reach, is_repeatable),
            step: Step::Due,
            node: None,
            refused_before: 0,
            is_handled: |_| false,
        }
    }

    /// Begins the pause after a failed attempt, or returns the error of the call.
    fn failed(&mut self, error: CallError) -> Result<(), CallError> {
        if (self.is_handled)(&error) {
            return Err(error);
        }
        let outside = match &self.node {
            Some(node) => node.extension().map_or(OutsideCauses::NONE, |known| *known),
            None => OutsideCauses::NONE,
        };
        let (until, error) = match self.repeats.failed(error, self.time_left(), outside) {
            Next::Repeat { after } => (Instant::now() + after, None),
            Next::FailAtDeadline(error) => (self.deadline, Some(error)),
            Next::Fail(error) => return Err(error),
        };
        let node = || self.node.clone().or_else(LocalNode::current);
        let pause = runtime::lend(node, || sleep_until(until));
        self.step = Step::Paused(Box::pin(pause), error);
        Ok(())
    }

    fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }
}

/// Another handle would fail with the first attempt, and could not be told from the call's own.
fn require_own_handle(message: &Encoded) -> Result<(), CallError> {
    let cause = "a call with an id or `if_exists` must contain its own reply handle, and no other";
    match message.own_call() {
        Some(_) => Ok(()),
        None => Err(CallError::Codec(cause.into())),
    }
}

/// Converts a time since 1970 to the unit of an envelope, and rounds it up.
fn millis_of(time: Duration) -> u64 {
    let millis = time.as_nanos().div_ceil(1_000_000);
    i64::try_from(millis).unwrap_or(i64::MAX).unsigned_abs()
}

/// Returns an id that no other call has. The creation of a node is random.
fn new_id(node: &LocalNode) -> RequestHash {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    (u128::from(node.creation().bits()) << 64 | u128::from(number)).to_be_bytes()
}
