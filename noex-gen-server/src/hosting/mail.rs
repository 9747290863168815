//! `Mail`: a call or a cast that waits outside of a mailbox. This is not part of the public API.
//!
//! A request from this node may end up on this node, where it must arrive as it is: encoding it
//! would refuse a `NodeLocal` value, and drop skipped fields. So it is only encoded if it has to
//! leave the node.

use std::any::Any;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use noex_core::call::{CallGuard, ReplyAddress};
use noex_core::flow::Order;
use noex_core::mailbox::{Incoming, PushError};
use noex_core::process::{Contained, FindError, current_pid, refuse};
use noex_core::{CallError, Encoded, LocalNode, Pid, TraceContext, codec};
use tokio::time::Instant;

use crate::context::moving_timers;
use crate::durable::is_wake_up;
use crate::hosting::server_process::ServerProcess;
use crate::run::request::{Plain, protocol_of};
use crate::{GenServer, Request};

/// Receives the encoded form of a call, so that its caller can send it again.
pub(crate) type EncodedLater = Arc<OnceLock<Encoded>>;

/// A call or a cast that waits outside of a mailbox. It must be delivered, sent or failed: dropping
/// it does not answer the calls of an encoded message.
pub struct Mail {
    form: Form,
    /// The time from which the time-out of a call counts.
    since: Instant,
}

enum Form {
    /// It has come from another node, or is ready to go there.
    Encoded(Encoded),
    Local(Local),
}

/// A request of this node, as its sender has made it.
struct Local {
    unencoded: Box<Unencoded>,
    from: Option<Pid>,
    /// `None` for a cast.
    timeout: Option<Duration>,
    is_accepted: bool,
}

impl Local {
    /// Returns the message for this request, without its payload.
    fn header(&self) -> Encoded {
        let request = &self.unencoded.request;
        let mut message = Encoded::empty(request.protocol(), self.timeout);
        message.from = self.from;
        message.trace = request.trace().cloned();
        message.flow.order = Order::ToMovable;
        message.flow.is_accepted = self.is_accepted;
        message
    }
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

    /// Encodes the request into `message`, unless it is far over `limit`.
    ///
    /// # Errors
    /// [`CallError`] if it can't be encoded.
    fn encode(
        &self,
        node: &LocalNode,
        message: &mut Encoded,
        limit: usize,
    ) -> Result<(), CallError>;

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

    fn encode(
        &self,
        node: &LocalNode,
        message: &mut Encoded,
        limit: usize,
    ) -> Result<(), CallError> {
        // The reply handles are redirected when the message is sent.
        let encoded = match request_in(self).as_plain() {
            Plain::Call(call, _) => codec::encode_within(node, call, limit),
            Plain::Cast(cast) => codec::encode_within(node, cast, limit),
        };
        fill(message, encoded)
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

fn fill(
    message: &mut Encoded,
    encoded: Result<(codec::Payload, Vec<ReplyAddress>), CallError>,
) -> Result<(), CallError> {
    let (payload, replies) = encoded?;
    message.payload = payload;
    message.replies = replies.into();
    Ok(())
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
        let form = Form::Encoded(message);
        Self { form, since }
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
        let form = Form::Local(Local {
            unencoded,
            from: current_pid(),
            timeout,
            is_accepted: false,
        });
        let since = Instant::now();
        Self { form, since }
    }

    /// Wraps a call or a cast that was taken out of a mailbox. Returns `None` for other items.
    pub(crate) fn of_item(item: Item, node: &LocalNode) -> Option<Self> {
        let since = Instant::now();
        let remaining = |guard: CallGuard| match guard.deadline(node) {
            Some(at) => at.saturating_duration_since(since),
            None => Duration::ZERO,
        };
        let form = match item {
            Incoming::Info(_) => return None,
            Incoming::Encoded(inbound) => Form::Encoded(inbound.into_encoded()),
            Incoming::Message(unencoded) => Form::Local(Local {
                timeout: unencoded.guard().map(remaining),
                unencoded,
                from: None,
                is_accepted: false,
            }),
        };
        let mut mail = Self { form, since };
        mail.accept();
        Some(mail)
    }

    /// Returns the request of a message that was never encoded.
    pub(crate) fn into_request<S: GenServer>(self) -> Option<Request<S>> {
        match self.form {
            Form::Encoded(_) => None,
            Form::Local(mut local) => local.unencoded.take(),
        }
    }

    /// Records that the sender was told that the message is queued.
    pub const fn accept(&mut self) {
        match &mut self.form {
            Form::Encoded(message) => message.flow.is_accepted = true,
            Form::Local(local) => local.is_accepted = true,
        }
    }

    /// Gives back the flow control credit of the message.
    pub fn release_credit(&mut self) {
        if let Form::Encoded(message) = &mut self.form {
            message.flow.release_credit();
        }
    }

    /// Encodes the request, unless it is encoded. This runs code of the user.
    ///
    /// # Errors
    /// [`CallError`] if the request can't be encoded, or is far over `limit`. Its calls have then
    /// failed with this error.
    pub fn encode(self, node: &LocalNode, limit: usize) -> Result<Self, CallError> {
        let Form::Local(local) = self.form else {
            return Ok(self);
        };
        let mut message = local.header();
        if let Err(error) = local.unencoded.request.encode(node, &mut message, limit) {
            refuse(local.unencoded, local.timeout.is_some(), &error);
            return Err(error);
        }
        // A call with other reply handles can't be sent again.
        if let Some(later) = &local.unencoded.encoded
            && message.replies.len() == 1
        {
            let mut copy = message.clone();
            copy.flow.can_wait = true;
            copy.flow.is_accepted = false;
            later.get_or_init(|| copy);
        }
        Ok(Self::new(message, self.since))
    }

    /// Queues the message for `pid`, a process of this node.
    ///
    /// # Errors
    /// Returns the message and the cause. That is [`CallError::NoProcess`] if the process takes no
    /// more messages.
    #[expect(clippy::result_large_err, reason = "the error contains the message")]
    pub fn deliver(mut self, node: &LocalNode, pid: Pid) -> Result<(), (Self, CallError)> {
        if let Form::Local(local) = &mut self.form {
            return match local.unencoded.push(node, pid) {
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
        match self.form {
            Form::Encoded(message) => node.fail_calls(message.calls(), error),
            Form::Local(local) => refuse(local.unencoded, local.timeout.is_some(), error),
        }
    }

    /// Returns the encoded message, with its time-out reduced by the time that it has waited.
    #[must_use]
    pub fn into_message(self) -> Encoded {
        let remaining = self.remaining();
        let mut message = match self.form {
            Form::Encoded(message) => message,
            Form::Local(local) => local.header(),
        };
        message.remaining = remaining;
        message
    }

    /// Like [`into_message`](Self::into_message). Returns `None` if the request is not encoded.
    #[must_use]
    pub fn to_message(&self) -> Option<Encoded> {
        match &self.form {
            Form::Encoded(message) => Some(Self::new(message.clone(), self.since).into_message()),
            Form::Local(_) => None,
        }
    }

    /// Returns `true` if the message can be sent to another node as it is.
    #[must_use]
    pub const fn is_encoded(&self) -> bool {
        matches!(self.form, Form::Encoded(_))
    }

    /// Returns `true` for a call, and `false` for a cast or a wake-up.
    #[must_use]
    pub const fn is_call(&self) -> bool {
        self.first_timeout().is_some()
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
        matches!(&self.form, Form::Encoded(message) if is_wake_up(message.protocol))
    }

    /// Returns `true` for the cast with the timers that move with a state.
    #[must_use]
    pub const fn has_timers(&self) -> bool {
        matches!(&self.form, Form::Encoded(message) if message.protocol == moving_timers::PROTOCOL)
    }

    /// Returns `true` if the sender was told that the message is queued.
    #[must_use]
    pub const fn is_accepted(&self) -> bool {
        match &self.form {
            Form::Encoded(message) => message.flow.is_accepted,
            Form::Local(local) => local.is_accepted,
        }
    }

    /// Returns `true` if the message is a call of this node, and its caller no longer waits.
    #[must_use]
    pub fn is_cancelled(&self, node: &LocalNode) -> bool {
        match &self.form {
            Form::Encoded(message) => node.is_cancelled(message),
            Form::Local(local) => match local.unencoded.guard() {
                Some(guard) => guard.skip_reason(node).is_some(),
                None => false,
            },
        }
    }

    /// Returns `true` for a call of one of `blockers`.
    #[must_use]
    pub fn is_call_of(&self, node: &LocalNode, blockers: &noex_core::call::Blockers) -> bool {
        if let Form::Local(local) = &self.form
            && let Some(guard) = local.unencoded.guard()
        {
            return blockers.has_made(guard);
        }
        self.is_call()
            && self
                .sender()
                .is_some_and(|pid| blockers.contains(node, pid))
    }

    /// Returns the sender, if it was a process.
    #[must_use]
    pub const fn sender(&self) -> Option<Pid> {
        match &self.form {
            Form::Encoded(message) => message.from,
            Form::Local(local) => local.from,
        }
    }

    /// Returns when the wait of a call began, and its time-out at that time.
    #[must_use]
    pub fn timeout(&self) -> Option<(Instant, Duration)> {
        Some((self.since, self.first_timeout()?))
    }

    /// Returns the number of bytes that the message counts for in a queue.
    #[must_use]
    pub fn size(&self) -> usize {
        match &self.form {
            Form::Encoded(message) => message.payload.size(),
            Form::Local(local) => local.unencoded.size,
        }
    }

    /// Returns the number of bytes that its baggage and `tracestate` count for in addition.
    #[must_use]
    pub fn baggage_size(&self) -> usize {
        let trace = match &self.form {
            Form::Encoded(message) => message.trace.as_ref(),
            Form::Local(local) => local.unencoded.request.trace(),
        };
        trace.map_or(0, TraceContext::counted_size)
    }

    /// Returns `true` for an encoded call that may be refused in an overload.
    #[must_use]
    pub fn is_refusable(&self) -> bool {
        let Form::Encoded(message) = &self.form else {
            return false;
        };
        self.is_call() && !crate::run::admission::is_exempt_unsent(message)
    }

    fn remaining(&self) -> Option<Duration> {
        Some(self.first_timeout()?.saturating_sub(self.since.elapsed()))
    }

    const fn first_timeout(&self) -> Option<Duration> {
        match &self.form {
            Form::Encoded(message) => message.remaining,
            Form::Local(local) => local.timeout,
        }
    }
}

/// Seals the mailbox of `pid`, a server that has not started, and takes its calls and casts.
#[must_use]
pub fn take_unstarted<S: GenServer>(node: &LocalNode, pid: Pid) -> Vec<Mail> {
    let mut mail = Vec::new();
    if let Ok(process) = node.find::<Request<S>>(pid) {
        process.mailbox().seal();
        while let Some(item) = ServerProcess::take_item(&*process, &mut |_| true) {
            mail.extend(Mail::of_item(item, node));
        }
    }
    mail
}

impl fmt::Debug for Mail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_call() { "Call" } else { "Cast" })
    }
}
