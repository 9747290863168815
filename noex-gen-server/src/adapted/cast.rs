//! `Adapted`: a reference for casts that depends only on the sender's message type.

use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use noex_core::NodeLocal;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::destination::Destination;
use crate::casts::TIMEOUT_DEFAULT;
use crate::durable::BoxFuture;
use crate::remote_watch::RemoteWatch;
use crate::{CastError, Dest, GenServer};

/// A reference that converts messages of type `M` into casts to a server of any type.
///
/// The sender only needs to know the type `M`, and the server doesn't have to implement a protocol.
/// The reference is cheap to clone, and has no task or queue of its own. For calls, use
/// [`AdaptedCaller`](crate::AdaptedCaller).
///
/// The server can be on any node. The reference itself contains a function, so like a [`NodeLocal`]
/// value, it can't be stored or sent to another node.
///
/// The function runs in the sender, so messages keep the order and the backpressure of ordinary
/// casts.
///
/// # Examples
/// `Counter` is the server from the [`ServerRef`](crate::ServerRef) example.
/// ```
/// use noex::gen_server::Adapted;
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
/// let counter = Counter::start(0).await?;
/// let lines = Adapted::new(counter.clone(), |line: String| CounterCast::Add {
///     by: line.len() as u64,
/// });
///
/// lines.cast("fails if the mailbox is full".into())?;
/// lines.cast_wait("waits instead".into()).await?;
/// assert_eq!(counter.get().await?, 41);
/// # Ok(())
/// # }
/// ```
pub struct Adapted<M>(Arc<dyn CastTarget<M>>);

impl<M> Adapted<M> {
    /// Creates a reference that converts each message with `convert`, and casts the result to `to`.
    ///
    /// `to` is any address that can be stored, such as a [`ServerRef`](crate::ServerRef), an
    /// entity, or `Counter::at("counter")`. A name is looked up for each message. With a
    /// [`StopOnDrop`](crate::StopOnDrop), the adapted reference and its clones keep the server
    /// running. `convert` runs in the sender, once for each message.
    pub fn new<S: GenServer>(
        to: impl Dest<S> + Send + Sync + 'static,
        convert: impl Fn(M) -> S::Cast + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(Converting {
            to,
            convert,
            watch: RemoteWatch::default(),
            server: PhantomData::<fn() -> S>,
        }))
    }

    /// Sends `message` without waiting for a reply.
    ///
    /// # Delivery
    /// See [`GenServer::cast`].
    ///
    /// # Errors
    /// Returns [`CastError`] if the message was not queued. The error does not contain the message,
    /// because the conversion has consumed it.
    #[inline]
    pub fn cast(&self, message: M) -> Result<(), CastError<()>> {
        self.0.cast(message)
    }

    /// Like [`cast`](Self::cast), but waits while the server's mailbox is full; see
    /// [`GenServer::cast_wait`].
    pub const fn cast_wait(&self, message: M) -> AdaptedCastWait<'_, M> {
        AdaptedCastWait {
            to: self,
            timeout: TIMEOUT_DEFAULT,
            message: Some(message),
            waiting: None,
        }
    }

    /// Returns `true` if both references currently lead to the same server. Their functions are not
    /// compared, and no entity is started.
    ///
    /// That is the case if both have the same name, even while no server holds that name, or the
    /// same entity key. It is also the case if their pids or names lead to the same process. The
    /// key of an entity is never the same as a pid.
    #[must_use]
    pub fn is_same_server<N>(&self, other: &Adapted<N>) -> bool {
        self.0.destination().is_same(&other.0.destination())
    }

    /// Returns `true` if the reference leads to one particular process, and that process has
    /// exited. A reference to a name or an entity never ends, because it also reaches the next
    /// process.
    ///
    /// If the server is on another node, the first call of this method begins to monitor the
    /// server, and later calls see the result. As for any monitor, a lost connection counts as an
    /// exit.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.0.destination().has_ended(self.0.watch())
    }
}

impl<M> Clone for Adapted<M> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<M> fmt::Debug for Adapted<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Adapted")
    }
}

/// Always fails, because the conversion function can't be serialized.
impl<M> Serialize for Adapted<M> {
    fn serialize<Z: Serializer>(&self, serializer: Z) -> Result<Z::Ok, Z::Error> {
        NodeLocal(()).serialize(serializer)
    }
}

impl<'de, M> Deserialize<'de> for Adapted<M> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        NodeLocal::<Self>::deserialize(deserializer).map(|NodeLocal(adapted)| adapted)
    }
}

/// Like [`CastWait`](crate::CastWait), for an adapted reference. Created by [`Adapted::cast_wait`].
#[must_use = "a cast that waits does nothing unless it is awaited"]
pub struct AdaptedCastWait<'a, M> {
    to: &'a Adapted<M>,
    timeout: Duration,
    /// The first poll takes it.
    message: Option<M>,
    waiting: Option<Waiting<'a>>,
}

/// A converted cast that waits for room.
type Waiting<'a> = BoxFuture<'a, Result<(), CastError<()>>>;

/// No field is ever pinned.
impl<M> Unpin for AdaptedCastWait<'_, M> {}

impl<M> AdaptedCastWait<'_, M> {
    /// Sets how long to wait for the message to be queued. The default is 5 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }
}

impl<M> Future for AdaptedCastWait<'_, M> {
    type Output = Result<(), CastError<()>>;

    #[inline]
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        if let Some(message) = this.message.take() {
            let to = this.to;
            return to.0.cast_wait(message, this.timeout, &mut this.waiting, cx);
        }
        let waiting = this.waiting.as_mut().expect("the cast is not finished");
        waiting.as_mut().poll(cx)
    }
}

impl<M> fmt::Debug for AdaptedCastWait<'_, M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdaptedCastWait")
            .field("waits", &self.waiting.is_some())
            .finish_non_exhaustive()
    }
}

/// A [`Converting`], independent of the type of its server.
trait CastTarget<M>: Send + Sync {
    fn destination(&self) -> Destination;

    fn watch(&self) -> &RemoteWatch;

    fn cast(&self, message: M) -> Result<(), CastError<()>>;

    /// Makes the first attempt. Only a cast that has to wait is boxed, and put into `waiting`.
    fn cast_wait<'a>(
        &'a self,
        message: M,
        timeout: Duration,
        waiting: &mut Option<Waiting<'a>>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<(), CastError<()>>>;
}

struct Converting<S, D, F> {
    to: D,
    convert: F,
    watch: RemoteWatch,
    server: PhantomData<fn() -> S>,
}

impl<M, S, D, F> CastTarget<M> for Converting<S, D, F>
where
    S: GenServer,
    D: Dest<S> + Send + Sync,
    F: Fn(M) -> S::Cast + Send + Sync,
{
    fn destination(&self) -> Destination {
        Destination::of(&self.to)
    }

    fn watch(&self) -> &RemoteWatch {
        &self.watch
    }

    fn cast(&self, message: M) -> Result<(), CastError<()>> {
        S::cast(&self.to, (self.convert)(message)).map_err(without_message)
    }

    fn cast_wait<'a>(
        &'a self,
        message: M,
        timeout: Duration,
        waiting: &mut Option<Waiting<'a>>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<(), CastError<()>>> {
        let mut cast = S::cast_wait(&self.to, (self.convert)(message)).timeout(timeout);
        let polled = Pin::new(&mut cast).poll(cx);
        if polled.is_pending() {
            *waiting = Some(Box::pin(async move { cast.await.map_err(without_message) }));
        }
        polled.map_err(without_message)
    }
}

#[cold]
#[expect(clippy::needless_pass_by_value, reason = "it drops the message")]
fn without_message<C>(error: CastError<C>) -> CastError<()> {
    CastError::of((), error.cause())
}
