//! `ProtocolCastWait`: a cast through a `ProtocolRef` that waits for room.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use super::protocol_ref::{ProtocolAddress, Remote};
use super::protocol_target::WaitingCast;
use super::{Protocol, ProtocolRef};
use crate::{CastError, GenServer};

/// Like [`CastWait`](crate::CastWait), for a server that accepts the protocol `P`. Created by
/// [`ProtocolRef::cast_wait`].
// With `P::Cast` in a field, rustc could not prove that an async function that awaits this is `Send`.
#[must_use = "a cast that waits does nothing unless it is awaited"]
pub struct ProtocolCastWait<'a, P: Protocol + ?Sized, C = <P as Protocol>::Cast> {
    pub(super) to: &'a ProtocolRef<P>,
    pub(super) timeout: Duration,
    /// The first poll moves it to `waiting`.
    pub(super) message: Option<C>,
    pub(super) waiting: Option<WaitingCast<C>>,
}

/// No field is ever pinned.
impl<P: Protocol + ?Sized, C> Unpin for ProtocolCastWait<'_, P, C> {}

impl<P: Protocol + ?Sized> ProtocolCastWait<'_, P> {
    /// Sets how long to wait for the message to be queued. The default is 5 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }
}

impl<P: Protocol + ?Sized> Future for ProtocolCastWait<'_, P> {
    type Output = Result<(), CastError<P::Cast>>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some(message) = self.message.take() {
            self.waiting = Some(match self.to.resolve() {
                Ok(ProtocolAddress::Local(target)) => {
                    target.cast_wait(message, self.timeout, self.to.found_by())
                }
                Ok(ProtocolAddress::Remote(_, pid)) => {
                    Box::pin(Remote::<P>::cast_wait(pid, message).timeout(self.timeout))
                }
                Err(error) => return Poll::Ready(Err(CastError::of(message, error))),
            });
        }
        let waiting = self.waiting.as_mut().expect("the cast is not finished");
        waiting.as_mut().poll(cx)
    }
}

impl<P: Protocol + ?Sized> fmt::Debug for ProtocolCastWait<'_, P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ProtocolCastWait").field(self.to).finish()
    }
}
