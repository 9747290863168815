//! `Mail`: a call or a cast that waits outside of a mailbox. This is not part of the public API.
//!
//! A request from this node may end up on this node, where it must arrive as it is: encoding it
//! would refuse a `NodeLocal` value, and drop skipped fields. So it is only encoded if it has to
//! leave the node.

use std::any::Any;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use noex_core::call::CallGuard;
use noex_core::flow::Order;
use noex_core::mailbox::{Incoming, PushError};
use noex_core::process::{Contained, FindError, refuse};
use noex_core::{CallError, Encoded, LocalNode, Pid, TraceContext, codec};
use tokio::time::Instant;

use crate::durable::is_wake_up;
use crate::request::{Plain, protocol_of};
use crate::{GenServer, Request};

/// Receives the encoded form of a call, so that its caller can send it again.
pub(crate) type EncodedLater = Arc<OnceLock<Encoded>>;

/// A call or a cast that waits outside of a mailbox. It must be delivered, sent or failed: dropping
/// it does not answer the calls of an encoded message.
pub struct Mail {
    /// Has no payload while the request is not encoded. Its time-out counts from `since`.
    message: Encoded,
    request: Option<Box<Unencoded>>,
    since: Instant,
}

/// An item that was taken out of a mailbox, independent of the type of its server.
pub type Item = Incoming<Box<Unencoded>>;

/// A request with its type erased.
pub struct Unencoded<R: ?Sized = dyn AnyRequest> {
    /// The number of bytes that the request counts for in a queue.
    size: usize,
    encoded: Option<EncodedLater>,
    request: R,
}

impl Unencoded {
    pub(crate) fn new<S: GenServer>(
        request: Request<S>,
        size: usize,
        encoded: Option<EncodedLater>,
    ) -> Box<Self> {
        Box::new(Unencoded {
            size,
            encoded,
            request: Some(Contained::new(request)),
        })
    }

    /// Takes the request out. Returns `None` if it is for another type of server.
    pub(crate) fn take<S: GenServer>(&mut self) -> Option<Request<S>> {
        let request: &mut dyn Any = &mut self.request;
        match request.downcast_mut() {
            Some(request) => Some(take_request(request)),
            None => None,
        }
    }

    /// Moves the request to the mailbox of `pid`, even if that is full.
    pub(crate) fn push(&mut self, node: &LocalNode, pid: Pid) -> Result<(), FindError> {
        self.request.push(node, pid)
    }

    /// Returns the guard of a call, or `None` for a cast.
    pub(crate) fn guard(&self) -> Option<CallGuard> {
        self.request.guard()
    }
}

impl fmt::Debug for Unencoded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Unencoded")
    }
}

/// What depends on the type of a request.
pub trait AnyRequest: Any + Send {
    /// Returns the id of the protocol of its server.
    fn protocol(&self) -> u64;

    /// Returns the trace that it belongs to.
    fn trace(&self) -> Option<&TraceContext>;

    /// Returns the guard of a call, or `None` for a cast.
    fn guard(&self) -> Option<CallGuard>;

    /// Encodes the request into `message`.
    ///
    /// # Errors
    /// [`CallError`] if it can't be encoded.
    fn encode(&self, node: &LocalNode, message: &mut Encoded) -> Result<(), CallError>;

    /// Moves the request to the mailbox of `pid`.
    ///
    /// # Errors
    /// [`FindError::NoProcess`] also if the process takes no more messages.
    fn push(&mut self, node: &LocalNode, pid: Pid) -> Result<(), FindError>;
}

/// A request, or `None` after it was delivered.
type Undelivered<S> = Option<Contained<Request<S>>>;

impl<S: GenServer> AnyRequest for Undelivered<S> {
    fn protocol(&self) -> u64 {
        protocol_of::<S>()
    }

    fn trace(&self) -> Option<&TraceContext> {
        match request_in(self) {
            Request::Traced(traced) => Some(&traced.trace),
            Request::Call(..) | Request::Cast(_) => None,
        }
    }

    fn guard(&self) -> Option<CallGuard> {
        match self {
            Some(request) => request.guard(),
            None => None,
        }
    }

    fn encode(&self, node: &LocalNode, message: &mut Encoded) -> Result<(), CallError> {
        // The reply handles are redirected when the message is sent.
        let me = node.creation();
        match request_in(self).as_plain() {
            Plain::Call(call, _) => codec::encode_into(message, node, me, call),
            Plain::Cast(cast) => codec::encode_into(message, node, me, cast),
        }
    }

    fn push(&mut self, node: &LocalNode, pid: Pid) -> Result<(), FindError> {
        let process = node.find::<Request<S>>(pid)?;
        if let Some(guard) = self.guard() {
            guard.note_receiver(&process);
        }
        match process.mailbox().push_accepted(take_request(self)) {
            Ok(()) => Ok(()),
            Err(PushError::Full(request) | PushError::Closed(request)) => {
                *self = Some(Contained::new(request));
                Err(FindError::NoProcess)
            }
        }
    }
}

#[expect(
    clippy::ref_option,
    reason = "`as_ref` would be compiled for each type"
)]
fn request_in<S: GenServer>(place: &Undelivered<S>) -> &Request<S> {
    match place {
        Some(request) => request,
        None => unreachable!("the request was not delivered"),
    }
}

fn take_request<S: GenServer>(place: &mut Undelivered<S>) -> Request<S> {
    let request = place.take().expect("the request was not delivered");
    request.into_inner()
}

impl Mail {
    /// Wraps an encoded message. Its time-out counts from `since`.
    #[must_use]
    pub const fn new(message: Encoded, since: Instant) -> Self {
        Self {
            message,
            request: None,
            since,
        }
    }

    /// Wraps a request that counts as `size` bytes. `timeout` is `None` for a cast.
    pub(crate) fn of_request<S: GenServer>(
        request: Request<S>,
        size: usize,
        timeout: Option<Duration>,
        encoded: Option<EncodedLater>,
    ) -> Self {
        Self::of_unencoded(Unencoded::new(request, size, encoded), timeout)
    }

    fn of_unencoded(unencoded: Box<Unencoded>, timeout: Option<Duration>) -> Self {
        let mut message = Encoded::empty(unencoded.request.protocol(), timeout);
        message.flow.order = Order::ToMovable;
        if let Some(trace) = unencoded.request.trace() {
            message.trace = Some(trace.clone());
        }
        Self {
            message,
            request: Some(unencoded),
            since: Instant::now(),
        }
    }

    /// Wraps a call or a cast that was taken out of a mailbox. Returns `None` for other items.
    pub(crate) fn of_item(item: Item, node: &LocalNode) -> Option<Self> {
        let mut mail = match item {
            Incoming::Info(_) => return None,
            Incoming::Encoded(inbound) => Self::new(inbound.into_encoded(), Instant::now()),
            Incoming::Message(request) => {
                let mut mail = Self::of_unencoded(request, None);
                let remaining = |guard: CallGuard| match guard.deadline(node) {
                    Some(at) => at.saturating_duration_since(mail.since),
                    None => Duration::ZERO,
                };
                mail.message.remaining = mail.guard().map(remaining);
                mail.message.from = None;
                mail
            }
        };
        mail.accept();
        Some(mail)
    }

    /// Returns the request of a message that was never encoded.
    pub(crate) fn into_request<S: GenServer>(self) -> Option<Request<S>> {
        self.request?.take()
    }

    /// Records that the sender was told that the message is queued.
    pub const fn accept(&mut self) {
        self.message.flow.is_accepted = true;
    }

    /// Gives back the flow control credit of the message.
    pub fn release_credit(&mut self) {
        self.message.flow.release_credit();
    }

    /// Encodes the request, unless it is encoded. This runs code of the user.
    ///
    /// # Errors
    /// [`CallError`] if the request can't be encoded. Its calls have then failed with this error.
    pub fn encode(mut self, node: &LocalNode) -> Result<Self, CallError> {
        let Some(unencoded) = self.request.take() else {
            return Ok(self);
        };
        if let Err(error) = unencoded.request.encode(node, &mut self.message) {
            refuse(unencoded, self.is_call(), &error);
            return Err(error);
        }
        // A call with other reply handles can't be sent again.
        if let Some(later) = &unencoded.encoded
            && self.message.replies.len() == 1
        {
            let mut copy = self.message.clone();
            copy.flow.can_wait = true;
            copy.flow.is_accepted = false;
            later.get_or_init(|| copy);
        }
        Ok(self)
    }

    /// Queues the message for `pid`, a process of this node.
    ///
    /// # Errors
    /// Returns the message and the cause. That is [`CallError::NoProcess`] if the process takes no
    /// more messages.
    #[expect(clippy::result_large_err, reason = "the error contains the message")]
    pub fn deliver(mut self, node: &LocalNode, pid: Pid) -> Result<(), (Self, CallError)> {
        if let Some(unencoded) = &mut self.request {
            return match unencoded.request.push(node, pid) {
                Ok(()) => Ok(()),
                Err(FindError::OtherMessages) => Err((self, CallError::WrongServer)),
                Err(_no_process) => Err((self, CallError::NoProcess)),
            };
        }
        let refused = |message: Box<Encoded>, error| (Self::new(*message, Instant::now()), error);
        node.try_deliver(pid, self.into_message())
            .map_err(|error| match error {
                PushError::Closed(message) => refused(message, CallError::NoProcess),
                PushError::Full(message) => refused(message, CallError::Full),
            })
    }

    /// Drops the message, and fails its calls. This runs code of the user.
    pub fn fail(self, node: &LocalNode, error: &CallError) {
        let is_call = self.is_call();
        match self.request {
            Some(unencoded) => refuse(unencoded, is_call, error),
            None => node.fail_calls(self.message.calls(), error),
        }
    }

    /// Returns the encoded message, with its time-out reduced by the time that it has waited.
    #[must_use]
    pub fn into_message(mut self) -> Encoded {
        self.message.remaining = self.remaining();
        self.message
    }

    /// Like [`into_message`](Self::into_message). Returns `None` if the request is not encoded.
    #[must_use]
    pub fn to_message(&self) -> Option<Encoded> {
        if !self.is_encoded() {
            return None;
        }
        let mut message = self.message.clone();
        message.remaining = self.remaining();
        Some(message)
    }

    /// Returns `true` if the message can be sent to another node as it is.
    #[must_use]
    pub const fn is_encoded(&self) -> bool {
        self.request.is_none()
    }

    /// Returns `true` for a call, and `false` for a cast or a wake-up.
    #[must_use]
    pub const fn is_call(&self) -> bool {
        self.message.remaining.is_some()
    }

    /// Returns `true` for a cast of the program. Only the loss of such a message has to be logged: a
    /// call fails, and the scan replaces a wake-up.
    #[must_use]
    pub const fn is_cast(&self) -> bool {
        !self.is_call() && !self.is_wake_up()
    }

    /// Returns `true` for the wake-up of a durable server.
    #[must_use]
    pub const fn is_wake_up(&self) -> bool {
        is_wake_up(self.message.protocol)
    }

    /// Returns `true` if the sender was told that the message is queued.
    #[must_use]
    pub const fn is_accepted(&self) -> bool {
        self.message.flow.is_accepted
    }

    /// Returns `true` if the message is a call of this node, and its caller no longer waits.
    #[must_use]
    pub fn is_cancelled(&self, node: &LocalNode) -> bool {
        match self.guard() {
            Some(guard) => guard.skip_reason(node).is_some(),
            None => self.is_encoded() && node.is_cancelled(&self.message),
        }
    }

    /// Returns when the wait of a call began, and its time-out at that time.
    #[must_use]
    pub fn timeout(&self) -> Option<(Instant, Duration)> {
        Some((self.since, self.message.remaining?))
    }

    /// Returns the number of bytes that the message counts for in a queue.
    #[must_use]
    pub fn size(&self) -> usize {
        match &self.request {
            Some(unencoded) => unencoded.size,
            None => self.message.payload.size(),
        }
    }

    /// Returns the number of bytes that its baggage and `tracestate` count for in addition.
    #[must_use]
    pub fn baggage_size(&self) -> usize {
        self.message
            .trace
            .as_ref()
            .map_or(0, TraceContext::counted_size)
    }

    fn remaining(&self) -> Option<Duration> {
        Some(self.message.remaining?.saturating_sub(self.since.elapsed()))
    }

    fn guard(&self) -> Option<CallGuard> {
        self.request.as_ref()?.guard()
    }
}

impl fmt::Debug for Mail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_call() { "Call" } else { "Cast" })
    }
}
