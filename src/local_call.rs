//! `LocalCall`: a call with a reply that stays on its node.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use noex_core::codec::NodeLocal;
use noex_gen_server::detailed::{CallFailure, Detailed, Explain};
use noex_gen_server::{
    Call, CallError, Dest, GenServer, Protocol, ProtocolCall, QueuedCall, ReplyTo,
};
use tokio::time::Instant;

/// A call to a server declared with [`#[noex::server(local)]`](macro@crate::server), or through a
/// protocol declared with [`#[noex::protocol(local)]`](macro@crate::protocol).
///
/// Like the [`Call`] or [`ProtocolCall`] that it wraps, but the reply can be of any `Send` type,
/// because it never leaves the node.
#[derive(Debug)]
#[must_use = "a call does nothing unless it is awaited"]
pub struct LocalCall<C>(C);

impl<C: Explain> LocalCall<C> {
    /// Makes the call return a [`CallFailure`] as its error; see [`Call::detailed`].
    pub fn detailed(self) -> Detailed<Self> {
        Detailed::new(self)
    }
}

impl<S, R, D, F> LocalCall<Call<S, NodeLocal<R>, D, F>>
where
    S: GenServer,
    R: Send + 'static,
    D: Dest<S>,
    F: FnOnce(ReplyTo<NodeLocal<R>>) -> S::Call,
{
    /// Sets the call timeout. The default is 5 s.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self(self.0.timeout(timeout))
    }

    /// Sets a deadline for the call; see [`Call::deadline`].
    pub fn deadline(self, deadline: Option<Instant>) -> Self {
        Self(self.0.deadline(deadline))
    }

    /// Sends the request now, and returns a future for the reply; see [`Call::enqueue`].
    #[inline]
    pub fn enqueue(self) -> QueuedCall<R> {
        self.0.enqueue_local()
    }

    /// Fails instead of waiting if the call is part of a deadlock; see [`Call::fail_on_deadlock`].
    pub fn fail_on_deadlock(self) -> Self {
        Self(self.0.fail_on_deadlock())
    }
}

impl<P, R, F> LocalCall<ProtocolCall<'_, P, NodeLocal<R>, F>>
where
    P: Protocol + ?Sized,
    R: Send + 'static,
    F: FnOnce(ReplyTo<NodeLocal<R>>) -> P::Call,
{
    /// Sets the call timeout. The default is 5 s.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self(self.0.timeout(timeout))
    }

    /// Sets a deadline for the call; see [`ProtocolCall::deadline`].
    pub fn deadline(self, deadline: Option<Instant>) -> Self {
        Self(self.0.deadline(deadline))
    }

    /// Sends the request now, and returns a future for the reply; see [`Call::enqueue`].
    #[inline]
    pub fn enqueue(self) -> QueuedCall<R> {
        self.0.enqueue_local()
    }

    /// Fails instead of waiting if the call is part of a deadlock; see [`Call::fail_on_deadlock`].
    pub fn fail_on_deadlock(self) -> Self {
        Self(self.0.fail_on_deadlock())
    }
}

impl<C> From<C> for LocalCall<C> {
    fn from(call: C) -> Self {
        Self(call)
    }
}

impl<C, R> Future for LocalCall<C>
where
    C: Future<Output = Result<NodeLocal<R>, CallError>> + Unpin,
{
    type Output = Result<R, CallError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match Pin::new(&mut self.0).poll(cx) {
            Poll::Ready(Ok(NodeLocal(reply))) => Poll::Ready(Ok(reply)),
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Pending => Poll::Pending,
        }
    }
}

impl<C: Explain> Explain for LocalCall<C> {
    fn take_notes(&mut self) {
        self.0.take_notes();
    }

    fn explain(&mut self, error: CallError) -> CallFailure {
        self.0.explain(error)
    }
}
