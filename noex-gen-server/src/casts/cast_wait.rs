//! `CastWait`: the future of a cast that waits for room.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use noex_core::{effects, explorer};

use super::any_cast::Outgoing;
use super::{Mode, Queueing, TIMEOUT_DEFAULT};
use crate::hosting::entity::EntityDest;
use crate::run::explorer_hooks::announce_sent_cast;
use crate::{CastError, Dest, GenServer};

/// A cast that waits while the server's mailbox is full. Created by [`GenServer::cast_wait`]. The
/// message is sent when the future is first polled, or later if the mailbox is full.
///
/// A cast that finds room does not yield to other tasks.
///
/// # Errors
/// Fails with a [`CastError`], which contains the message, if the message was not queued. The error
/// is [`CastError::Full`] if the [`timeout`](Self::timeout) (5 s by default) expires while the cast
/// is waiting for room in the mailbox, for a connection, or for another process to take over the
/// server's name.
///
/// # Cancel safety
/// Dropping the future cancels the cast. However, a message to another node is still sent if it has
/// already been queued.
#[must_use = "a cast that waits does nothing unless it is awaited"]
pub struct CastWait<S: GenServer, D> {
    to: D,
    outgoing: Outgoing<S>,
    queueing: Queueing,
}

/// No field is ever pinned.
impl<S: GenServer, D> Unpin for CastWait<S, D> {}

impl<S: GenServer, D: Dest<S>> CastWait<S, D> {
    pub(crate) const fn new(to: D, message: S::Cast) -> Self {
        Self {
            to,
            outgoing: Outgoing::new(message),
            queueing: Queueing::new(Mode::Direct, TIMEOUT_DEFAULT),
        }
    }

    /// Sets how long to wait for the message to be queued. The default is 5 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.queueing.timeout = timeout;
        self
    }

    /// Discards the cast if the entity has no state, instead of creating the entity with `init`.
    /// This keeps a late message from recreating a deleted entity; see
    /// [`Call::if_exists`](crate::Call::if_exists).
    pub const fn if_exists(mut self) -> Self
    where
        D: EntityDest,
    {
        self.queueing.if_exists = true;
        self
    }
}

impl<S: GenServer, D: Dest<S>> Future for CastWait<S, D> {
    type Output = Result<(), CastError<S::Cast>>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        if explorer::is_installed() && !this.queueing.has_waited() {
            announce_sent_cast::<S>(this.outgoing.message());
        }
        // The fast path, for a local server that has room.
        if !effects::are_held()
            && !this.queueing.is_waiting()
            && let Some(process) = this.to.as_local()
            && this.outgoing.try_push(process)
        {
            return Poll::Ready(Ok(()));
        }

        let polled = this.queueing.poll(&mut this.outgoing.to(&this.to), cx);
        match polled {
            Poll::Ready(Ok(())) => Poll::Ready(Ok(())),
            Poll::Ready(Err(error)) => Poll::Ready(Err(this.outgoing.refused(error))),
            Poll::Pending => Poll::Pending,
        }
    }
}

impl<S: GenServer, D> fmt::Debug for CastWait<S, D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CastWait")
            .field("waits", &self.queueing.has_waited())
            .finish_non_exhaustive()
    }
}
