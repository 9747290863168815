//! `Attempts`: sends a wrapped call, again if necessary.

use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use noex_core::call::{CallEdge, deadline_after};
use noex_core::codec::Payload;
use noex_core::{CallError, Encoded, LocalNode, ReplyTo, Target, Wire, codec, effects, explorer};
use serde::Serialize;
use tokio::time::{Instant, Sleep, sleep, sleep_until};

use super::envelope::{Envelope, Origin, PROTOCOL, RequestHash, RequestId, hash_of};
use super::given_id::hash_of_id;
use super::repeats::{Next, OutsideCauses, Reach, Repeats};
use crate::detailed::{CallFailure, Explain};
use crate::durable::{is_durable, store_time};
use crate::exchange::{CallOptions, Exchange, Unqueued};
use crate::request::protocol_of;
use crate::{Address, Call, Dest, GenServer};

/// The time-out of a call with an id that does not set one. It outlasts the move after a crash.
pub(super) const TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);

/// A call with an id is not repeated for longer than this, so that its receipt outlives it.
const TIMEOUT_MAX: Duration = Duration::from_hours(12);

/// A wrapped call. The public futures only differ in their output.
pub(crate) struct Attempts<S: GenServer, R, D, F> {
    to: D,
    /// `None` after the request was built.
    make: Option<F>,
    exchange: Exchange<R, Unqueued<S>>,
    naming: Naming,
    if_exists: bool,
    /// `None` until the first poll.
    progress: Option<Progress>,
}

/// How a call gets its id.
enum Naming {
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
    /// The id and the encoded call, from the first attempt that has found an address.
    request: Option<(Option<RequestId>, Payload)>,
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

/// No field is ever pinned.
impl<S: GenServer, R, D, F> Unpin for Attempts<S, R, D, F> {}

impl<S: GenServer, R, D, F> Attempts<S, R, D, F> {
    /// Takes over the parts of a call. There is no `make` if it has been polled.
    pub(crate) fn new(to: D, make: Option<F>, options: CallOptions) -> Self {
        assert!(make.is_some(), "the call has already been sent");
        let mut exchange = Exchange::new();
        exchange.options = options;
        Self {
            to,
            make,
            exchange,
            naming: Naming::None,
            if_exists: false,
            progress: None,
        }
    }

    pub(super) fn into_call(self) -> Call<S, R, D, F>
    where
        R: Send + 'static,
    {
        Call::from_parts(self.to, self.make, self.exchange.options)
    }

    pub(super) fn id(self, id: &(impl Serialize + ?Sized)) -> Self {
        self.named(Naming::Given(hash_of_id(id)))
    }

    pub(super) fn once(self) -> Self {
        self.named(Naming::Once)
    }

    pub(super) fn if_exists(mut self) -> Self {
        assert!(self.progress.is_none(), "the call has already been sent");
        self.if_exists = true;
        self
    }

    pub(super) const fn options(&mut self) -> &mut CallOptions {
        &mut self.exchange.options
    }

    /// Counts the end of the call.
    pub(super) fn end(&self, error: Option<&CallError>) {
        self.exchange.meter.end::<S>(error);
    }

    fn named(mut self, naming: Naming) -> Self {
        const {
            assert!(
                is_durable::<S>(),
                "a call with an id needs #[noex::server(durable)]"
            );
        }
        assert!(self.progress.is_none(), "the call has already been sent");
        self.naming = naming;
        self
    }
}

impl<S, R, D, F> Attempts<S, R, D, F>
where
    S: GenServer,
    R: Wire,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<R, CallError>> {
        ready!(effects::poll_earlier(cx));
        let mut progress = match self.progress.take() {
            Some(progress) => progress,
            None => self.begin()?,
        };
        let polled = self.poll_steps(&mut progress, cx);
        self.progress = Some(progress);
        polled.map_err(|error| self.exchange.options.precise_timeout(error))
    }

    fn begin(&mut self) -> Result<Progress, CallError> {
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
        let reach = if self.to.is_process() {
            Reach::Process
        } else {
            Reach::Holder
        };
        let step = match explorer::with(|explorer| explorer.call_begins(S::protocol())) {
            Some(delay) => Step::Paused(Box::pin(sleep(delay)), None),
            None => Step::Due,
        };
        Ok(Progress {
            deadline: deadline_after(Instant::now(), options.timeout()),
            repeats: Repeats::new(reach, has_id),
            step,
            node: None,
            request: None,
        })
    }

    fn poll_steps(
        &mut self,
        progress: &mut Progress,
        cx: &mut Context<'_>,
    ) -> Poll<Result<R, CallError>> {
        loop {
            let error = match &mut progress.step {
                Step::Due => {
                    progress.step = Step::Sent;
                    self.send(progress, cx).err()
                }
                Step::Sent => match ready!(self.exchange.poll(cx)) {
                    Ok(reply) => return Poll::Ready(Ok(reply)),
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
                self.exchange.reply = None;
                self.exchange.waiting = None;
                self.exchange.meter.begin_waiting();
                progress.failed(error)?;
            }
        }
    }

    /// Makes an attempt. The reply will wake the task of `cx`.
    fn send(&mut self, progress: &mut Progress, cx: &Context<'_>) -> Result<(), CallError> {
        let (edge, node, target) = route_of(&self.to)?;
        let mut message = Encoded::empty(PROTOCOL, Some(self.exchange.options.timeout()));
        if let Some(make) = self.make.take() {
            let exchange = &mut self.exchange;
            let caller = cx.waker();
            let (call, _guard) = exchange.open::<S, _>(edge, &node, make, S::call_name, caller)?;
            codec::encode_into(&mut message, &node, target.creation(), &call)?;
            let id = require_own_handle(&message).and_then(|()| self.id_of(&call, &node));
            if let Err(error) = &id {
                node.fail_calls(message.calls(), error);
            }
            progress.request = Some((id?, message.payload.clone()));
        } else if edge.is_self_call() {
            return Err(CallError::CallingSelf);
        } else {
            // Reply handles are not part of the payload, so it can be sent with a new handle.
            let (reply, handle, _guard) = self.exchange.options.open(edge, &node, cx.waker());
            self.exchange.reply = Some(reply);
            codec::encode_into(&mut message, &node, target.creation(), &handle)?;
        }

        let envelope = Envelope {
            protocol: protocol_of::<S>(),
            if_exists: self.if_exists,
            id: None,
        };
        message.payload = progress.wrap(envelope);
        message.flow.can_wait = true;
        message.flow.order = self.to.order();

        let node = progress.node.insert(node);
        self.exchange.waiting = node.send_or_wait(&target, message)?;
        Ok(())
    }

    fn id_of(&self, call: &S::Call, node: &LocalNode) -> Result<Option<RequestId>, CallError> {
        let (hash, origin) = match &self.naming {
            Naming::None => return Ok(None),
            Naming::Given(hash) => {
                let digest = u64::from_be_bytes(hash_of(call)?);
                (hash.clone()?, Origin::Given { digest })
            }
            Naming::Once => {
                let deadline = millis_of(store_time(node) + self.exchange.options.timeout());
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

impl<S, R, D, F> Explain for Attempts<S, R, D, F>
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

impl Progress {
    /// Begins the pause after a failed attempt, or returns the error of the call.
    fn failed(&mut self, error: CallError) -> Result<(), CallError> {
        let outside = match &self.node {
            Some(node) => node.extension().map_or(OutsideCauses::NONE, |known| *known),
            None => OutsideCauses::NONE,
        };
        let (pause, error) = match self.repeats.failed(error, self.time_left(), outside) {
            Next::Repeat { after } => (sleep(after), None),
            Next::FailAtDeadline(error) => (sleep_until(self.deadline), Some(error)),
            Next::Fail(error) => return Err(error),
        };
        self.step = Step::Paused(Box::pin(pause), error);
        Ok(())
    }

    /// Returns the payload of the next attempt.
    fn wrap(&self, mut envelope: Envelope) -> Payload {
        let (id, call) = self.request.as_ref().expect("the request was built");
        envelope.id = id.map(|mut id| {
            id.is_alone = self.repeats.is_alone();
            if let Origin::Once { is_first, .. } = &mut id.origin {
                *is_first = self.repeats.is_first();
            }
            id
        });
        envelope.wrap(call)
    }

    fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }
}

/// Returns where an encoded call goes, and the node that sends it.
pub(super) fn route_of<S: GenServer>(
    to: &(impl Dest<S> + ?Sized),
) -> Result<(CallEdge, LocalNode, Target), CallError> {
    Ok(match to.route_encoded()? {
        Address::Local(process) => (
            CallEdge::to(&*process),
            process.node().clone(),
            process.pid().into(),
        ),
        Address::Remote { node, target } => (CallEdge::remote(), node, target),
        Address::Unplaced(entity) => (CallEdge::remote(), entity.node.clone(), entity.target()),
    })
}

/// Another handle would fail with the first attempt, and could not be told from the call's own.
pub(super) fn require_own_handle(message: &Encoded) -> Result<(), CallError> {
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
