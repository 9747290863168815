//! Casts: messages without a reply.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use noex_core::mailbox::PushError;
use noex_core::process::{Process, current_pid};
use noex_core::{CallError, Encoded, LocalNode, Target, codec};

use crate::call_stats::count_refused_cast;
use crate::entity::table_address;
use crate::request::protocol_of;
use crate::{Address, CastError, Dest, GenServer, Request};

/// Queues `message` for the server at `to`. The error contains the message.
pub(crate) fn send<S: GenServer, D: Dest<S>>(
    to: &D,
    message: S::Cast,
) -> Result<(), CastError<S::Cast>> {
    if let Some(process) = to.as_local() {
        return push(process, message);
    }
    send_to(to, to.resolve(), message)
}

fn send_to<S: GenServer, D: Dest<S>>(
    to: &D,
    address: Result<Address<S>, CallError>,
    message: S::Cast,
) -> Result<(), CastError<S::Cast>> {
    match address {
        Ok(Address::Local(process)) => match (push(&process, message), to.as_entity()) {
            // The process of the entity has just ended. The table finds or starts the next one.
            (Err(CastError::NoProcess(message)), Some(id)) => {
                send_to(to, Ok(table_address(process.node().clone(), id)), message)
            }
            (outcome, _) => outcome,
        },
        Ok(Address::Remote { node, target }) => {
            let sent = send_encoded::<S>(&node, &target, &message);
            if sent == Err(CallError::Full) {
                count_refused_cast::<S>();
            }
            sent.map_err(|error| CastError::of(message, error))
        }
        Err(error) => Err(CastError::of(message, error)),
    }
}

fn push<S: GenServer>(
    process: &Process<Request<S>>,
    message: S::Cast,
) -> Result<(), CastError<S::Cast>> {
    process
        .mailbox()
        .push_with(|| Request::Cast(message))
        .map_err(|refused| match refused {
            PushError::Full(request) => {
                count_refused_cast::<S>();
                CastError::Full(into_cast(request))
            }
            PushError::Closed(request) => CastError::NoProcess(into_cast(request)),
        })
}

fn send_encoded<S: GenServer>(
    node: &LocalNode,
    target: &Target,
    message: &S::Cast,
) -> Result<(), CallError> {
    let (payload, replies) = codec::encode(node, target.creation(), message)?;
    let message = Encoded::new(current_pid(), protocol_of::<S>(), None, replies, payload);
    node.send_message(target, message)
}

pub(crate) fn into_cast<S: GenServer>(request: Request<S>) -> S::Cast {
    match request {
        Request::Cast(message) => message,
        Request::Call(..) | Request::TracedCall(_) => {
            unreachable!("a mailbox returns the request that it refused")
        }
    }
}

/// A cast that waits while the mailbox of the server is full. Created by [`GenServer::cast_wait`].
/// The message is sent when the future is first polled, or later if the mailbox is full.
///
/// # Errors
/// [`CastError`] if the message was not queued. The error contains the message.
///
/// # Cancel safety
/// Dropping the future before it is ready drops the message, which was not queued.
#[must_use = "a cast that waits does nothing unless it is awaited"]
pub struct CastWait<S: GenServer, D> {
    to: D,
    /// `None` after the message was queued.
    message: Option<S::Cast>,
    /// The receiver, if its mailbox was full when the future was last polled.
    full: Option<Arc<Process<Request<S>>>>,
}

/// No field is ever pinned.
impl<S: GenServer, D> Unpin for CastWait<S, D> {}

impl<S: GenServer, D: Dest<S>> CastWait<S, D> {
    pub(crate) const fn new(to: D, message: S::Cast) -> Self {
        Self {
            to,
            message: Some(message),
            full: None,
        }
    }

    /// Returns the receiver, if it runs on this node and the cast can wait for it.
    fn process(&mut self) -> Option<Arc<Process<Request<S>>>> {
        if let Some(process) = self.full.take() {
            return Some(process);
        }
        let process = match self.to.as_local() {
            Some(process) => Arc::clone(process),
            None => match self.to.resolve() {
                Ok(Address::Local(process)) => process,
                Ok(Address::Remote { .. }) | Err(_) => return None,
            },
        };
        // A process that waits for room in its own mailbox would wait forever.
        (!process.is_current()).then_some(process)
    }
}

impl<S: GenServer, D: Dest<S>> Future for CastWait<S, D> {
    type Output = Result<(), CastError<S::Cast>>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let Some(message) = this.message.take() else {
            return Poll::Pending;
        };
        let Some(process) = this.process() else {
            return Poll::Ready(send(&this.to, message));
        };
        match process.mailbox().poll_push(Request::Cast(message), cx) {
            Ok(()) => Poll::Ready(Ok(())),
            Err(PushError::Closed(request)) if this.to.as_entity().is_some() => {
                // Try again with the next process of the entity.
                this.message = Some(into_cast(request));
                cx.waker().wake_by_ref();
                Poll::Pending
            }
            Err(PushError::Closed(request)) => {
                Poll::Ready(Err(CastError::NoProcess(into_cast(request))))
            }
            Err(PushError::Full(request)) => {
                this.message = Some(into_cast(request));
                this.full = Some(process);
                Poll::Pending
            }
        }
    }
}

impl<S: GenServer, D> fmt::Debug for CastWait<S, D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CastWait")
            .field("waits", &self.full.is_some())
            .finish_non_exhaustive()
    }
}
