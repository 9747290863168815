//! `LocalProtocolCall`: a call through a protocol, with a reply that stays on its node.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use noex_core::codec::NodeLocal;
use noex_gen_server::detailed::{CallFailure, Detailed, Explain};
use noex_gen_server::{CallError, Protocol, ProtocolCall, ReplyTo};
use tokio::time::Instant;

/// A call through a [`#[noex::protocol(local)]`](macro@crate::protocol).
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
    /// Sets the time-out. The default is 5 s.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self(self.0.timeout(timeout))
    }

    /// Sets a deadline for the call; see [`ProtocolCall::deadline`].
    pub fn deadline(self, deadline: Option<Instant>) -> Self {
        Self(self.0.deadline(deadline))
    }

    /// Fails with a [`CallFailure`]; see [`ProtocolCall::detailed`].
    pub fn detailed(self) -> Detailed<Self>
    where
        Self: Explain,
    {
        Detailed::new(self)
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
        Pin::new(&mut self.0)
            .poll(cx)
            .map_ok(|NodeLocal(reply)| reply)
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
