//! Casts: messages without a reply.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use noex_core::flow::{Order, Waiting};
use noex_core::mailbox::PushError;
use noex_core::process::Process;
use noex_core::{CallError, Encoded, LocalNode, Target, TraceContext, codec, effects};
use tokio::time::{Sleep, sleep};

use crate::durable::hold_cast;
use crate::entity::table_address;
use crate::request::{Plain, protocol_of};
use crate::unplaced::Unplaced;
use crate::{Address, CastError, Dest, GenServer, Request};

/// How long a cast waits for room, unless it sets another time-out.
pub(crate) const TIMEOUT_DEFAULT: Duration = Duration::from_secs(5);

/// The delay before a cast is retried, in cases where there is no notification to wait for.
const RETRY_DELAY: Duration = Duration::from_millis(5);

/// Queues `message` for the server at `to`. The error contains the message.
pub(crate) fn send<S: GenServer, D: Dest<S>>(
    to: &D,
    message: S::Cast,
) -> Result<(), CastError<S::Cast>> {
    if effects::are_held() {
        return hold_cast(to, message, Mode::HeldCast);
    }
    if let Some(process) = to.as_local() {
        return push(process, message);
    }
    send_to(to, to.route(), message)
}

/// Like [`send`], for a cast that is not held, after `to` was resolved.
pub(crate) fn send_to<S: GenServer, D: Dest<S>>(
    to: &D,
    address: Result<Address<S>, CallError>,
    message: S::Cast,
) -> Result<(), CastError<S::Cast>> {
    match address {
        Ok(Address::Local(process)) => match (push(&process, message), to.as_entity()) {
            // The entity's process has just ended. Ask the table for the next process. If that has
            // ended too, as while the runtime shuts down, leave the cast to the table.
            (Err(CastError::NoProcess(message)), Some(id)) => match to.route() {
                Ok(Address::Local(next)) if next.mailbox().is_sealed() => {
                    send_to(to, Ok(table_address(next.node().clone(), id)), message)
                }
                address => send_to(to, address, message),
            },
            // The table of a distributed child keeps the cast for the next process.
            (Err(CastError::NoProcess(message)), None) if to.can_move() => match to.route() {
                held @ Ok(Address::Unplaced(_)) => send_to(to, held, message),
                _ => Err(CastError::NoProcess(message)),
            },
            (outcome, _) => outcome,
        },
        Ok(Address::Unplaced(entity)) if entity.is_host => {
            let Err((message, error)) = entity.hold_cast::<S>(message, false) else {
                return Ok(());
            };
            if error == CallError::Full {
                S::COUNT_REFUSED_CAST();
            }
            Err(CastError::of(message, error))
        }
        // Encode the cast now, while its sender can still be told if that fails.
        Ok(Address::Unplaced(entity)) => {
            let target = entity.target();
            let node = entity.node;
            send_to(to, Ok(Address::Remote { node, target }), message)
        }
        Ok(Address::Remote { node, target }) => {
            let sent = send_encoded::<S>(&node, &target, &message, to.order());
            if sent == Err(CallError::Full) {
                S::COUNT_REFUSED_CAST();
            }
            sent.map_err(|error| CastError::of(message, error))
        }
        Err(error) => Err(CastError::of(message, error)),
    }
}

pub(crate) fn push<S: GenServer>(
    process: &Process<Request<S>>,
    message: S::Cast,
) -> Result<(), CastError<S::Cast>> {
    push_request(process, message).map_err(|refused| match refused {
        PushError::Full(request) => {
            S::COUNT_REFUSED_CAST();
            CastError::Full(into_cast(request))
        }
        PushError::Closed(request) => CastError::NoProcess(into_cast(request)),
    })
}

#[cfg_attr(not(debug_assertions), inline(always))]
fn push_request<S: GenServer>(
    process: &Process<Request<S>>,
    message: S::Cast,
) -> Result<(), PushError<Request<S>>> {
    let mailbox = process.mailbox();
    match TraceContext::current() {
        None => mailbox.push_with(|| Request::Cast(message)),
        trace => Request::cast(message, trace).push_traced(mailbox),
    }
}

#[inline]
fn send_encoded<S: GenServer>(
    node: &LocalNode,
    target: &Target,
    message: &S::Cast,
    order: Order,
) -> Result<(), CallError> {
    let trace = TraceContext::current();
    let mut encoded = Encoded::empty(protocol_of::<S>(), None);
    encoded.flow.order = order;
    encoded.trace = trace;
    codec::encode_into(&mut encoded, node, target.creation(), message)?;
    node.send_message(target, encoded)
}

pub(crate) fn into_cast<S: GenServer>(request: Request<S>) -> S::Cast {
    match request.into_plain() {
        Plain::Cast(message) => message,
        Plain::Call(..) => {
            unreachable!("a mailbox returns the request that it refused")
        }
    }
}

/// A cast that waits while the mailbox of the server is full. Created by [`GenServer::cast_wait`].
/// The message is sent when the future is first polled, or later if the mailbox is full.
///
/// # Errors
/// [`CastError`] if the message was not queued. The error contains the message. It is
/// [`CastError::Full`] if there was no room within 5 s, or the [`timeout`](Self::timeout), and also
/// if the cast has waited that long for a connection, or for the next holder of a name.
///
/// # Cancel safety
/// Dropping the future withdraws the message. A message for another node may already have been
/// queued, and is then still sent.
#[must_use = "a cast that waits does nothing unless it is awaited"]
pub struct CastWait<S: GenServer, D> {
    to: D,
    /// The message to send. `None` after it was moved to a mailbox or held by a durable server.
    message: Option<S::Cast>,
    wait: Wait<S>,
    mode: Mode,
    /// Whether the cast was passed to the table of an entity or a distributed child.
    is_for_table: bool,
    timeout: Duration,
    /// The timer for `timeout`. Created when the cast first has to wait.
    deadline: Option<Pin<Box<Sleep>>>,
}

/// Whether a cast is sent directly, or was held until the state of a durable server was stored. The
/// sender of a held cast has already received `Ok`, so a full queue must not fail the cast.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Direct,
    /// A held `cast`. Without flow-control credit, the message is left in the session's queue or in
    /// the table of its entity, and the server does not wait for it.
    HeldCast,
    /// A held `cast_wait`. It waits for flow-control credit, which slows the sending server down.
    HeldCastWait,
}

/// What a cast waits for.
enum Wait<S: GenServer> {
    Nothing,
    /// Room in the mailbox of a process of this node.
    Room(Arc<Process<Request<S>>>),
    /// Flow-control credit for sending to another node.
    Credit {
        waiting: Waiting,
        can_retry: bool,
    },
    /// The end of the delay before the next attempt.
    Retry(Pin<Box<Sleep>>),
}

/// No field is ever pinned.
impl<S: GenServer, D> Unpin for CastWait<S, D> {}

impl<S: GenServer, D: Dest<S>> CastWait<S, D> {
    pub(crate) const fn new(to: D, message: S::Cast) -> Self {
        Self {
            to,
            message: Some(message),
            wait: Wait::Nothing,
            mode: Mode::Direct,
            is_for_table: false,
            timeout: TIMEOUT_DEFAULT,
            deadline: None,
        }
    }

    /// Waits for at most `timeout` instead of 5 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    pub(crate) const fn mode(mut self, mode: Mode) -> Self {
        self.mode = mode;
        self
    }

    /// Like [`poll_queued`](Self::poll_queued), but for a cast sent by a durable server. The cast
    /// is held until the server's state is stored.
    #[cold]
    fn poll_held(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), CallError>> {
        loop {
            if let Wait::Retry(delay) = &mut self.wait {
                ready!(delay.as_mut().poll(cx));
            }
            let message = self.message.take().expect("the cast is not finished");
            let Err(error) = hold_cast(&self.to, message, Mode::HeldCastWait) else {
                return Poll::Ready(Ok(()));
            };
            let cause = error.cause();
            self.message = Some(error.into_message());
            if cause != CallError::Full || !effects::has_room() {
                return Poll::Ready(Err(cause));
            }
            self.wait = Wait::retry();
        }
    }

    /// The fast path, for a local server that has room. Returns `true` if the cast is queued.
    #[inline]
    fn try_push(&mut self) -> bool {
        let (Wait::Nothing, Some(process)) = (&self.wait, self.to.as_local()) else {
            return false;
        };
        let message = self.message.take().expect("the cast is not finished");
        match push_request(process, message) {
            Ok(()) => true,
            Err(PushError::Full(request) | PushError::Closed(request)) => {
                self.message = Some(into_cast(request));
                false
            }
        }
    }

    /// Tries to queue the message. Unless this succeeds, the message stays in `self`.
    fn poll_queued(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), CallError>> {
        loop {
            let address = match &mut self.wait {
                Wait::Credit { waiting, .. } if ready!(waiting.poll_sent(cx)) => {
                    return Poll::Ready(Ok(()));
                }
                Wait::Credit {
                    can_retry: false, ..
                } => Err(CallError::Full),
                Wait::Nothing | Wait::Credit { .. } => self.to.route(),
                Wait::Room(process) => Ok(Address::Local(Arc::clone(process))),
                Wait::Retry(delay) => {
                    ready!(delay.as_mut().poll(cx));
                    self.to.route()
                }
            };

            self.wait = match address {
                Ok(Address::Local(process)) => return self.poll_push(process, cx),
                Ok(Address::Remote { node, target }) => self.send(&node, &target)?,
                Ok(Address::Unplaced(entity)) => self.send_unplaced(&entity)?,
                // The name is moving to another node.
                Err(CallError::Draining) => Wait::retry(),
                Err(CallError::TooManyEntities) if self.mode != Mode::Direct => {
                    self.send_to_table()?
                }
                Err(error) => return Poll::Ready(Err(error)),
            };
            if matches!(self.wait, Wait::Nothing) {
                return Poll::Ready(Ok(()));
            }
        }
    }

    fn poll_push(
        &mut self,
        process: Arc<Process<Request<S>>>,
        cx: &Context<'_>,
    ) -> Poll<Result<(), CallError>> {
        let message = self.message.take().expect("the cast is not finished");
        let request = Request::cast(message, TraceContext::current());
        let pushed = match self.mode {
            Mode::Direct => process.mailbox().poll_push(request, cx),
            Mode::HeldCast | Mode::HeldCastWait => process.mailbox().push_accepted(request),
        };

        let (request, outcome) = match pushed {
            Ok(()) => return Poll::Ready(Ok(())),
            Err(PushError::Closed(request)) if self.has_next_process() => {
                self.wait = Wait::Nothing;
                cx.waker().wake_by_ref();
                (request, Poll::Pending)
            }
            Err(PushError::Closed(request)) => (request, Poll::Ready(Err(CallError::NoProcess))),
            // Fail a cast to the current process at once: while the process waits, it can't make
            // room in its own mailbox.
            Err(PushError::Full(request)) if process.is_current() => {
                (request, Poll::Ready(Err(CallError::Full)))
            }
            Err(PushError::Full(request)) => {
                self.wait = Wait::Room(process);
                (request, Poll::Pending)
            }
        };
        self.message = Some(into_cast(request));
        outcome
    }

    /// Whether the server is an entity or a distributed child, so that another process follows.
    fn has_next_process(&self) -> bool {
        self.to.as_entity().is_some() || matches!(self.to.route(), Ok(Address::Unplaced(_)))
    }

    /// Leaves the message with the table of its entity, which has no room to start it yet.
    #[cold]
    fn send_to_table(&mut self) -> Result<Wait<S>, CallError> {
        let address = match (LocalNode::current(), self.to.as_entity()) {
            (Some(node), Some(id)) => Some(table_address::<S>(node, id)),
            (None, _) | (_, None) => None,
        };
        let Some(Address::Remote { node, target }) = address else {
            return Err(CallError::TooManyEntities);
        };
        self.mode = Mode::HeldCast;
        self.send(&node, &target)
    }

    /// Leaves the message with a table, and returns what the cast has to wait for next.
    #[cold]
    fn send_unplaced(&mut self, entity: &Unplaced) -> Result<Wait<S>, CallError> {
        if !entity.is_host {
            return self.send(&entity.node, &entity.target());
        }
        self.is_for_table = true;
        let message = self.message.take().expect("the cast is not finished");
        let is_accepted = self.mode == Mode::HeldCast;
        let Err((message, error)) = entity.hold_cast::<S>(message, is_accepted) else {
            return Ok(Wait::Nothing);
        };
        self.message = Some(message);
        match error {
            CallError::Full => Ok(Wait::retry()),
            error => Err(error),
        }
    }

    /// Sends the message to another node, and returns what the cast has to wait for next.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn send(&mut self, node: &LocalNode, target: &Target) -> Result<Wait<S>, CallError> {
        let message = self.message.as_ref().expect("the cast is not finished");
        let mut encoded = Encoded::empty(protocol_of::<S>(), None);
        encoded.flow.can_wait = true;
        encoded.flow.order = self.to.order();
        encoded.trace = TraceContext::current();
        codec::encode_into(&mut encoded, node, target.creation(), message)?;

        // A message that contains reply handles can't be retried, because the handles fail when the
        // first attempt fails.
        let can_retry = encoded.replies.is_empty();
        if self.mode != Mode::Direct && matches!(target, Target::Keyed { .. }) {
            self.is_for_table = true;
            encoded.flow.is_accepted = self.mode == Mode::HeldCast || !can_retry;
        }

        let is_up = || node.node_of(target.creation()).is_some();
        match node.send_or_wait(target, encoded) {
            Ok(None) => Ok(Wait::Nothing),
            Ok(Some(waiting)) if self.mode == Mode::HeldCast => {
                waiting.detach();
                Ok(Wait::Nothing)
            }
            Ok(Some(waiting)) => Ok(Wait::Credit { waiting, can_retry }),
            Err(CallError::Full | CallError::NoConnection { .. }) if can_retry && is_up() => {
                Ok(Wait::retry())
            }
            Err(error) => Err(error),
        }
    }

    fn poll_deadline(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), CallError>> {
        let deadline = self
            .deadline
            .get_or_insert_with(|| Box::pin(sleep(self.timeout)));
        ready!(deadline.as_mut().poll(cx));
        let has_table = self.is_for_table || self.to.as_entity().is_some();
        if has_table && self.mode != Mode::Direct {
            // The cast was accepted, so the table keeps it from now on.
            self.mode = Mode::HeldCast;
            return match std::mem::replace(&mut self.wait, Wait::Nothing) {
                Wait::Credit { waiting, .. } if !waiting.withdraw() => Poll::Ready(Ok(())),
                _ => self.poll_queued(cx),
            };
        }
        Poll::Ready(match std::mem::replace(&mut self.wait, Wait::Nothing) {
            Wait::Credit { waiting, .. } if self.mode == Mode::HeldCastWait => {
                waiting.detach();
                Ok(())
            }
            Wait::Credit { waiting, .. } if !waiting.withdraw() => Ok(()),
            _ => Err(CallError::Full),
        })
    }
}

impl<S: GenServer> Wait<S> {
    fn retry() -> Self {
        Self::Retry(Box::pin(sleep(RETRY_DELAY)))
    }
}

impl<S: GenServer, D: Dest<S>> Future for CastWait<S, D> {
    type Output = Result<(), CastError<S::Cast>>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let polled = if effects::are_held() {
            this.poll_held(cx)
        } else if this.try_push() {
            return Poll::Ready(Ok(()));
        } else {
            this.poll_queued(cx)
        };
        let outcome = match polled {
            Poll::Ready(outcome) => outcome,
            Poll::Pending => ready!(this.poll_deadline(cx)),
        };
        Poll::Ready(outcome.map_err(|error| {
            if error == CallError::Full {
                S::COUNT_REFUSED_CAST();
            }
            CastError::of(this.message.take().expect("it was not queued"), error)
        }))
    }
}

impl<S: GenServer, D> fmt::Debug for CastWait<S, D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CastWait")
            .field("waits", &self.deadline.is_some())
            .finish_non_exhaustive()
    }
}
