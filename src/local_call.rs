//! `LocalCall` and `LocalProtocolCall`: calls with a reply that stays on its node.
//!
//! They share a file, because they only differ in the call that they wrap. Both are released as
//! structs, so they can't be aliases of one type.

use std::fmt;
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

/// A call to a server declared with [`#[noex::server(local)]`](macro@crate::server).
///
/// Like [`Call`], but the reply can be of any `Send` type, because it never leaves the node.
#[must_use = "a call does nothing unless it is awaited"]
pub struct LocalCall<S: GenServer, R: Send + 'static, D, F>(Call<S, NodeLocal<R>, D, F>);

impl<S, R, D, F> LocalCall<S, R, D, F>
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

    /// Makes the call return a [`CallFailure`] as its error; see [`Call::detailed`].
    pub fn detailed(self) -> Detailed<Self>
    where
        Self: Explain,
    {
        Detailed::new(self)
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

impl<S: GenServer, R: Send + 'static, D, F> From<Call<S, NodeLocal<R>, D, F>>
    for LocalCall<S, R, D, F>
{
    fn from(call: Call<S, NodeLocal<R>, D, F>) -> Self {
        Self(call)
    }
}

impl<S, R, D, F> Future for LocalCall<S, R, D, F>
where
    S: GenServer,
    R: Send + 'static,
    D: Dest<S>,
    F: FnOnce(ReplyTo<NodeLocal<R>>) -> S::Call,
{
    type Output = Result<R, CallError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        unwrap_reply(Pin::new(&mut self.0).poll(cx))
    }
}

impl<S, R, D, F> Explain for LocalCall<S, R, D, F>
where
    S: GenServer,
    R: Send + 'static,
    D: Dest<S>,
    F: FnOnce(ReplyTo<NodeLocal<R>>) -> S::Call,
{
    fn take_notes(&mut self) {
        self.0.take_notes();
    }

    fn explain(&mut self, error: CallError) -> CallFailure {
        self.0.explain(error)
    }
}

impl<S: GenServer, R: Send + 'static, D, F> fmt::Debug for LocalCall<S, R, D, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LocalCall").field(&self.0).finish()
    }
}

/// A call made through a protocol declared with
/// [`#[noex::protocol(local)]`](macro@crate::protocol).
///
/// Like [`ProtocolCall`], but the reply can be of any `Send` type, because it never leaves the node.
#[must_use = "a call does nothing unless it is awaited"]
pub struct LocalProtocolCall<'a, P: Protocol + ?Sized, R, F>(ProtocolCall<'a, P, NodeLocal<R>, F>);

impl<P, R, F> LocalProtocolCall<'_, P, R, F>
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

    /// Makes the call return a [`CallFailure`] as its error; see [`ProtocolCall::detailed`].
    pub fn detailed(self) -> Detailed<Self>
    where
        Self: Explain,
    {
        Detailed::new(self)
    }

    /// Sends the request now, and returns a future for the reply; see [`Call::enqueue`].
    #[inline]
    pub fn enqueue(self) -> QueuedCall<R> {
        self.0.enqueue_local()
    }

    /// Fails instead of waiting if the call is part of a deadlock; see [`ProtocolCall::fail_on_deadlock`].
    pub fn fail_on_deadlock(self) -> Self {
        Self(self.0.fail_on_deadlock())
    }
}

impl<'a, P: Protocol + ?Sized, R, F> From<ProtocolCall<'a, P, NodeLocal<R>, F>>
    for LocalProtocolCall<'a, P, R, F>
{
    fn from(call: ProtocolCall<'a, P, NodeLocal<R>, F>) -> Self {
        Self(call)
    }
}

impl<P, R, F> Future for LocalProtocolCall<'_, P, R, F>
where
    P: Protocol + ?Sized,
    R: Send + 'static,
    F: FnOnce(ReplyTo<NodeLocal<R>>) -> P::Call,
{
    type Output = Result<R, CallError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        unwrap_reply(Pin::new(&mut self.0).poll(cx))
    }
}

impl<P, R, F> Explain for LocalProtocolCall<'_, P, R, F>
where
    P: Protocol + ?Sized,
    R: Send + 'static,
    F: FnOnce(ReplyTo<NodeLocal<R>>) -> P::Call,
{
    fn take_notes(&mut self) {
        self.0.take_notes();
    }

    fn explain(&mut self, error: CallError) -> CallFailure {
        self.0.explain(error)
    }
}

impl<P: Protocol + ?Sized, R, F> fmt::Debug for LocalProtocolCall<'_, P, R, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LocalProtocolCall").field(&self.0).finish()
    }
}

#[inline]
fn unwrap_reply<R>(polled: Poll<Result<NodeLocal<R>, CallError>>) -> Poll<Result<R, CallError>> {
    match polled {
        Poll::Ready(Ok(NodeLocal(reply))) => Poll::Ready(Ok(reply)),
        Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
        Poll::Pending => Poll::Pending,
    }
}
