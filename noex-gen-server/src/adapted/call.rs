//! `AdaptedCaller`: a reference for calls that depends only on the types of a request and its reply.

use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use noex_core::{CallError, NodeLocal, ReplyTo, Wire};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tokio::time::Instant;

use super::destination::Destination;
use crate::calls::{CallOptions, QueuedCall, SentCall};
use crate::detailed::{CallFailure, Detailed, Explain};
use crate::remote_watch::RemoteWatch;
use crate::{Call, Dest, GenServer};

/// A reference that converts requests of type `M` into calls to a server of any type, and returns
/// replies of type `R`. This is the counterpart of [`Adapted`](crate::Adapted) for calls. Like
/// `Adapted`, it can't be sent to another node.
///
/// # Examples
/// `Counter` is the server from the [`ServerRef`](crate::ServerRef) example.
/// ```
/// use noex::gen_server::AdaptedCaller;
/// use noex::prelude::*;
/// # struct Counter(u64);
/// # #[noex::server]
/// # impl Counter {
/// #     fn init(start: u64) -> Self { Self(start) }
/// #     #[call] fn get(&self) -> u64 { self.0 }
/// #     #[cast] fn add(&mut self, by: u64) { self.0 += by; }
/// # }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// let counter = Counter::start(42).await?;
/// let count: AdaptedCaller<(), u64> =
///     AdaptedCaller::new(counter, |(), reply| CounterCall::Get(reply));
/// assert_eq!(count.call(()).await?, 42);
/// # Ok(())
/// # }
/// ```
pub struct AdaptedCaller<M, R>(Arc<dyn CallTarget<M, R>>);

impl<M: Send + 'static, R: Send + 'static> AdaptedCaller<M, R> {
    /// Creates a reference that builds each call with `convert`, and sends it to `to`.
    ///
    /// `to` can be any address that [`Adapted::new`](crate::Adapted::new) accepts. `convert` runs
    /// in the caller, and receives the request and the reply handle.
    pub fn new<S: GenServer>(
        to: impl Dest<S> + Send + Sync + 'static,
        convert: impl Fn(M, ReplyTo<R>) -> S::Call + Send + Sync + 'static,
    ) -> Self
    where
        R: Wire,
    {
        Self(Arc::new(Converting {
            to,
            convert,
            unwrap: |reply| reply,
            queued: QueuedCall::new,
            watch: RemoteWatch::default(),
            server: PhantomData::<fn() -> S>,
        }))
    }

    /// Like [`new`](Self::new), but the reply never leaves the node, so it can be of any `Send`
    /// type. The reply handle `H` is a `ReplyTo<NodeLocal<R>>`, or a type that wraps one.
    pub fn local<S: GenServer, H: From<ReplyTo<NodeLocal<R>>>>(
        to: impl Dest<S> + Send + Sync + 'static,
        convert: impl Fn(M, H) -> S::Call + Send + Sync + 'static,
    ) -> Self {
        let convert =
            move |request: M, reply: ReplyTo<NodeLocal<R>>| convert(request, reply.into());
        Self(Arc::new(Converting {
            to,
            convert,
            unwrap: |NodeLocal(reply)| reply,
            queued: QueuedCall::local,
            watch: RemoteWatch::default(),
            server: PhantomData::<fn() -> S>,
        }))
    }

    /// Sends `request` and waits for its reply. The call times out after 5 s, unless you set
    /// [`AdaptedCall::timeout`].
    ///
    /// # Delivery
    /// See [`GenServer::call`].
    pub const fn call(&self, request: M) -> AdaptedCall<'_, M, R> {
        AdaptedCall {
            to: self,
            options: CallOptions::DEFAULT,
            request: Some(request),
            started: None,
        }
    }

    /// Returns `true` if both references currently lead to the same server; see
    /// [`Adapted::is_same_server`](crate::Adapted::is_same_server).
    #[must_use]
    pub fn is_same_server<N, Q>(&self, other: &AdaptedCaller<N, Q>) -> bool {
        self.0.destination().is_same(&other.0.destination())
    }

    /// Returns `true` if the server has exited, and the reference can't reach a successor; see
    /// [`Adapted::has_ended`](crate::Adapted::has_ended).
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.0.destination().has_ended(self.0.watch())
    }
}

impl<M, R> Clone for AdaptedCaller<M, R> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<M, R> fmt::Debug for AdaptedCaller<M, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AdaptedCaller")
    }
}

/// Always fails, because the conversion function can't be serialized.
impl<M, R> Serialize for AdaptedCaller<M, R> {
    fn serialize<Z: Serializer>(&self, serializer: Z) -> Result<Z::Ok, Z::Error> {
        NodeLocal(()).serialize(serializer)
    }
}

impl<'de, M, R> Deserialize<'de> for AdaptedCaller<M, R> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        NodeLocal::<Self>::deserialize(deserializer).map(|NodeLocal(adapted)| adapted)
    }
}

/// A call through an adapted reference. Created by [`AdaptedCaller::call`]. It has the same errors
/// and cancel safety as a [`Call`]. The call allocates once, unless you send it with `enqueue`.
#[must_use = "a call does nothing unless it is awaited"]
pub struct AdaptedCall<'a, M, R> {
    to: &'a AdaptedCaller<M, R>,
    options: CallOptions,
    /// The first poll moves it to `started`.
    request: Option<M>,
    started: Option<Box<dyn AnyCall<R> + 'a>>,
}

/// No field is ever pinned.
impl<M, R> Unpin for AdaptedCall<'_, M, R> {}

impl<'a, M, R> AdaptedCall<'a, M, R> {
    /// Sets the call timeout. The default is 5 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.options.set_timeout(timeout);
        self
    }

    /// Sets a deadline in addition to the timeout; see [`Call::deadline`].
    pub const fn deadline(mut self, deadline: Option<Instant>) -> Self {
        self.options.inherit(deadline);
        self
    }

    /// See [`Call::fail_on_deadlock`].
    pub const fn fail_on_deadlock(mut self) -> Self {
        self.options.fail_on_deadlock();
        self
    }

    /// Makes the call report errors as a [`CallFailure`]; see [`Call::detailed`].
    pub fn detailed(self) -> Detailed<Self> {
        Detailed::new(self)
    }

    /// Sends the request now, and returns a future for the reply; see [`Call::enqueue`]. The future
    /// does not borrow the reference.
    ///
    /// # Panics
    /// Panics if the call was already polled.
    pub fn enqueue(self) -> QueuedCall<R> {
        let request = self
            .request
            .expect("a call can't be enqueued after it was polled");
        self.to.0.enqueue(request, self.options)
    }

    fn started(&mut self) -> &mut (dyn AnyCall<R> + 'a) {
        if let Some(request) = self.request.take() {
            let to = self.to;
            self.started = Some(to.0.call(request, self.options));
        }
        self.started.as_deref_mut().expect("the request was taken")
    }
}

impl<M, R> Future for AdaptedCall<'_, M, R> {
    type Output = Result<R, CallError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.get_mut().started().poll(cx)
    }
}

impl<M, R> Explain for AdaptedCall<'_, M, R> {
    fn take_notes(&mut self) {
        self.started().as_explain().take_notes();
    }

    fn explain(&mut self, error: CallError) -> CallFailure {
        self.started().as_explain().explain(error)
    }
}

impl<M, R> fmt::Debug for AdaptedCall<'_, M, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdaptedCall")
            .field("options", &self.options)
            .finish_non_exhaustive()
    }
}

/// A [`Converting`], independent of the type of its server.
trait CallTarget<M, R>: Send + Sync {
    fn destination(&self) -> Destination;

    fn watch(&self) -> &RemoteWatch;

    fn call(&self, request: M, options: CallOptions) -> Box<dyn AnyCall<R> + '_>;

    fn enqueue(&self, request: M, options: CallOptions) -> QueuedCall<R>;
}

/// The server replies with a `W`, which is an `R` or a `NodeLocal<R>`.
struct Converting<S, D, F, W, R> {
    to: D,
    convert: F,
    unwrap: fn(W) -> R,
    queued: fn(SentCall<W>) -> QueuedCall<R>,
    watch: RemoteWatch,
    server: PhantomData<fn() -> S>,
}

impl<M, S, D, F, W, R> CallTarget<M, R> for Converting<S, D, F, W, R>
where
    M: Send + 'static,
    S: GenServer,
    D: Dest<S> + Send + Sync,
    F: Fn(M, ReplyTo<W>) -> S::Call + Send + Sync,
    W: Wire,
    R: 'static,
{
    fn destination(&self) -> Destination {
        Destination::of(&self.to)
    }

    fn watch(&self) -> &RemoteWatch {
        &self.watch
    }

    fn call(&self, request: M, options: CallOptions) -> Box<dyn AnyCall<R> + '_> {
        let make = move |reply| (self.convert)(request, reply);
        Box::new(Unwrapping {
            call: Call::<S, W, _, _>::new(&self.to, make).options(options),
            unwrap: self.unwrap,
        })
    }

    fn enqueue(&self, request: M, options: CallOptions) -> QueuedCall<R> {
        let make = move |reply| (self.convert)(request, reply);
        let call = Call::<S, W, _, _>::new(&self.to, make).options(options);
        (self.queued)(call.send_now())
    }
}

/// An [`Unwrapping`], independent of the type of its server.
trait AnyCall<R>: Send {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<R, CallError>>;

    fn as_explain(&mut self) -> &mut dyn Explain;
}

struct Unwrapping<C, W, R> {
    call: C,
    unwrap: fn(W) -> R,
}

impl<C, W, R> AnyCall<R> for Unwrapping<C, W, R>
where
    C: Future<Output = Result<W, CallError>> + Explain + Send + Unpin,
{
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<R, CallError>> {
        Pin::new(&mut self.call).poll(cx).map_ok(self.unwrap)
    }

    fn as_explain(&mut self) -> &mut dyn Explain {
        &mut self.call
    }
}
