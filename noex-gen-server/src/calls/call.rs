//! `Call`: the future that sends a request to a server and waits for the reply.

use std::fmt;
use std::future::Future;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use noex_core::{CallError, NodeLocal, ReplyTo, Wire};
use tokio::time::Instant;

use super::sending::{Callee, Sending};
use super::to_server::ToServer;
use super::{Build, CallOptions, Enqueued, Parts, QueuedCall, SentCall, enqueue};
use crate::calls::any_dest::Erased;
use crate::calls::stats::Named;
use crate::detailed::{CallFailure, Detailed, Explain};
use crate::{Dest, GenServer};

/// A future that sends a request to a server and waits for the reply. Created by
/// [`GenServer::call`]. The request is sent when the future is first polled. To send it
/// immediately, use [`enqueue`](Self::enqueue).
///
/// # Errors
/// [`CallError`] says what happened, and whether the server may have handled the request.
///
/// If you call a server by its cluster-wide name, and the server does not handle the call because
/// its node is stopping, the call waits for another process to take over the name. The call fails
/// with [`CallError::Draining`] only if no process does so before the timeout.
///
/// A call to an entity, or to a child of a distributed supervisor, also waits for a lost connection
/// to recover, and fails with [`CallError::NoConnection`] if the connection does not recover in
/// time.
///
/// # Cancel safety
/// Dropping the future cancels the call. The server skips the request if it is still queued.
#[must_use = "a call does nothing unless it is awaited"]
pub struct Call<S: GenServer, R: Send + 'static, D, F> {
    to: D,
    parts: Parts<R, F>,
    sending: Sending,
    server: PhantomData<fn() -> S>,
}

/// No field is ever pinned.
impl<S: GenServer, R: Send + 'static, D, F> Unpin for Call<S, R, D, F> {}

impl<S, R, D, F> Call<S, R, D, F>
where
    S: GenServer,
    R: Send + 'static,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    pub(crate) const fn new(to: D, make: F) -> Self {
        Self {
            to,
            parts: Parts::new(Some(make)),
            // A constant is written in place. Building and moving it costs a tenth of a local call.
            sending: const { Sending::new(CallOptions::DEFAULT, false) },
            server: PhantomData,
        }
    }

    /// Sets the call timeout. The default is 5 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.sending.exchange.options.set_timeout(timeout);
        self
    }

    /// Sets a deadline in addition to the timeout. If the deadline comes first, the call fails with
    /// [`CallError::DeadlineInherited`]. `None` has no effect.
    ///
    /// A server that calls other servers can propagate its caller's deadline with
    /// `.deadline(cx.deadline())`.
    ///
    /// # Examples
    /// See [`fail_on_deadlock`](Self::fail_on_deadlock).
    pub const fn deadline(mut self, deadline: Option<Instant>) -> Self {
        self.sending.exchange.options.inherit(deadline);
        self
    }

    /// Fails the call with [`CallError::Deadlock`] if the server is itself waiting for this caller,
    /// directly or through other calls; see
    /// [`LocalNode::deadlocks`](noex_core::LocalNode::deadlocks).
    ///
    /// If this option is set on several calls in the same deadlock, one of them fails, which lets
    /// the others continue.
    ///
    /// Detection takes about 0.2 s, or up to 2 s if several nodes are involved.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// struct Player;
    ///
    /// #[noex::server]
    /// impl Player {
    ///     fn init() -> Self {
    ///         Self
    ///     }
    ///
    ///     #[call]
    ///     async fn ping(&self, cx: &mut Context<Self>) -> Option<CallError> {
    ///         Player::at("bob").pong().deadline(cx.deadline()).await.unwrap()
    ///     }
    ///
    ///     #[call]
    ///     async fn pong(&self) -> Option<CallError> {
    ///         // Ann can't handle this call, because she is waiting for Bob's reply.
    ///         Player::at("ann").ping().fail_on_deadlock().await.err()
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let ann = Player::start(()).name("ann").await?;
    /// Player::start(()).name("bob").await?;
    /// assert_eq!(ann.ping().await?, Some(CallError::Deadlock));
    /// # Ok(())
    /// # }
    /// ```
    pub const fn fail_on_deadlock(mut self) -> Self {
        self.sending.exchange.options.fail_on_deadlock();
        self
    }

    /// Makes the call report errors as a [`CallFailure`], which wraps the [`CallError`] and names
    /// the message, the server and its node.
    ///
    /// `detailed` must be the last method before `.await`, so it comes after [`id`](Self::id) or
    /// [`if_exists`](Self::if_exists). Using `detailed` adds one allocation to the call.
    ///
    /// The request is built even if it can't be sent, because the error needs the request's name.
    ///
    /// # Examples
    /// `Counter` is the server from the [`ServerRef`](crate::ServerRef) example.
    /// ```
    /// use noex::prelude::*;
    /// # struct Counter(u64);
    /// # #[noex::server]
    /// # impl Counter {
    /// #     fn init(start: u64) -> Self { Self(start) }
    /// #     #[call] fn get(&self) -> u64 { self.0 }
    /// # }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() {
    /// # let _node = Node::start_local().await;
    /// let failure = Counter::at("visits").get().detailed().await.unwrap_err();
    /// assert_eq!(failure.error(), &CallError::NoProcess);
    /// assert_eq!((failure.message(), failure.address()), ("get", Some("\"visits\"")));
    /// # }
    /// ```
    pub fn detailed(self) -> Detailed<Self>
    where
        Self: Explain,
    {
        Detailed::new(self)
    }

    /// Sends the request now, and returns a future for the reply. The future borrows nothing, so it
    /// can be awaited later, or in another task.
    ///
    /// # Delivery
    /// At most once. The request stays in order with the sender's casts and other queued calls to
    /// the same server, even across nodes. To guarantee this, the request is sent like a cast:
    ///
    /// - The call does not wait for room in the mailbox. If a cast would be rejected, the call
    ///   fails for the same reason, such as [`CallError::Full`].
    /// - The request is never resent. If a node that is stopping rejects the request, the call
    ///   fails with [`CallError::Draining`].
    /// - If the caller is a durable server, the request is only sent after the current handler's
    ///   changes are stored. If the handler awaits the reply before then, the call fails with
    ///   [`CallError::Deadlock`] and is not sent.
    ///
    /// The timeout starts when you call `enqueue`. A reply that arrives in time remains available
    /// after the timeout has expired.
    ///
    /// Dropping the future cancels the call, unless it is dropped by the exit of the server that has
    /// it in its state or in a task.
    ///
    /// # Panics
    /// Panics if the call has already been polled and has sent its request.
    ///
    /// # Examples
    /// `Counter` is the server from the [`ServerRef`](crate::ServerRef) example.
    /// ```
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
    /// let counter = Counter::start(40).await?;
    /// let before = counter.get().enqueue();
    /// counter.add(2)?; // handled after `get`
    /// assert_eq!(counter.get().await?, 42);
    /// assert_eq!(before.await?, 40);
    /// # Ok(())
    /// # }
    /// ```
    #[inline]
    pub fn enqueue(self) -> QueuedCall<R>
    where
        R: Wire,
    {
        QueuedCall::new(self.send_now())
    }

    pub(crate) const fn options(mut self, options: CallOptions) -> Self {
        self.sending.exchange.options = options;
        self
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn send_now(mut self) -> SentCall<R> {
        let mut exchange = self.sending.exchange;
        assert!(
            !exchange.is_built,
            "a call can't be enqueued after it was polled"
        );
        let sent = enqueue::send(&self.to, &mut self.parts, &mut exchange);
        Enqueued::after(
            sent,
            self.parts.reply,
            exchange,
            const { &Named::of::<S>() },
        )
    }
}

impl<S, R, D, F> Call<S, NodeLocal<R>, D, F>
where
    S: GenServer,
    R: Send + 'static,
    D: Dest<S>,
    F: FnOnce(ReplyTo<NodeLocal<R>>) -> S::Call,
{
    /// Like [`enqueue`](Self::enqueue), and unwraps the reply.
    #[doc(hidden)]
    #[inline]
    pub fn enqueue_local(self) -> QueuedCall<R> {
        QueuedCall::local(self.send_now())
    }
}

impl<S: GenServer, R: Send + 'static, D, F> Call<S, R, D, F> {
    /// Returns the address, what builds the request unless it was sent, and the options.
    pub(crate) fn into_parts(self) -> (D, Option<F>, CallOptions) {
        (self.to, self.parts.make, self.sending.exchange.options)
    }

    pub(crate) const fn from_parts(to: D, make: Option<F>, options: CallOptions) -> Self {
        Self {
            to,
            sending: Sending::new(options, make.is_none()),
            parts: Parts::new(make),
            server: PhantomData,
        }
    }
}

impl<S, R, D, F> Future for Call<S, R, D, F>
where
    S: GenServer,
    R: Wire,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    type Output = Result<R, CallError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        // Both branches run the same code. The first compiles it once, the second for each call.
        let polled = if const { cfg!(debug_assertions) } {
            let mut callee = ToServer::<S, dyn Dest<S>, dyn Build<S::Call>> {
                to: Erased::new(&this.to),
                parts: &mut this.parts,
            };
            this.sending.poll(&mut callee as &mut dyn Callee, cx)
        } else {
            let mut callee = ToServer::<S, D, _> {
                to: Erased::new(&this.to),
                parts: &mut this.parts,
            };
            this.sending.poll(&mut callee, cx)
        };
        let exchange = &mut this.sending.exchange;
        exchange.finish(&polled, &mut this.parts.reply, const { &Named::of::<S>() })
    }
}

impl<S, R, D, F> Explain for Call<S, R, D, F>
where
    S: GenServer,
    R: Wire,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    fn take_notes(&mut self) {
        self.sending.exchange.take_notes();
    }

    fn explain(&mut self, error: CallError) -> CallFailure {
        let to = self.to.addressee();
        let unsent = self.parts.unsent_name(S::call_name);
        let server = &Named::of::<S>();
        self.sending.exchange.explain(error, server, to, unsent)
    }
}

impl<S: GenServer, R: Send + 'static, D, F> fmt::Debug for Call<S, R, D, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call")
            .field("options", &self.sending.exchange.options)
            .finish_non_exhaustive()
    }
}
