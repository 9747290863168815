//! `CallOnce`: the future of a call with an id.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use noex_core::{CallError, ReplyTo, Wire};
use serde::Serialize;
use tokio::time::Instant;

use super::{CallIfExists, WrappedCall};
use crate::detailed::{CallFailure, Detailed, Explain};
use crate::hosting::entity::EntityDest;
use crate::{Call, Dest, GenServer};

/// An idempotent call to a durable server. The call changes the server's state only once, even if
/// the server crashes.
///
/// Created by [`Call::id`] and [`Call::once`]. The request is sent when the future is first polled.
///
/// The server stores the reply as a *receipt* in the same commit as its state, and answers retries
/// from that receipt. The caller's node can therefore retry automatically. If the server crashes,
/// the connection is lost or a queue is full, the call is retried until its deadline. If the
/// handler panics or the commit is rejected, the call is retried twice.
///
/// # Delivery
/// The state change takes effect once, as does everything else in the same commit. If the handler
/// is interrupted before it commits, it runs again, and repeats any calls and HTTP requests that it
/// made. A retry can arrive after messages that the caller sent while waiting. See
/// `noex::guide::guarantees`.
///
/// The request is encoded even if the server is on the same node. It can't contain the reply handle
/// of another call.
///
/// # Clocks
/// On a node without a store, the deadline of a [`Call::once`] depends on the node's own clock. If
/// that clock is more than 5 minutes behind, the call can fail with `Timeout` after a crash. If it
/// is a day behind, every such call does.
///
/// # Errors
/// - [`CallError::Timeout`] if the deadline passes. The call may have been executed, and can be
///   retried with the same [`id`](Call::id). If no attempt has reached the server, the call fails
///   with the underlying cause instead, such as [`CallError::NoHost`].
/// - [`CallError::IdReused`] if the server has handled another call with this ID.
/// - [`CallError::ReplyNotStored`] if the call was executed, but its reply is not known.
/// - [`CallError::Codec`] if the ID is empty, or can't be serialized. The call is not sent.
/// - [`CallError::Exited`] if the handler panics. Nothing from its commit is stored.
/// - [`CallError::NotCommitted`] if the commit can't be encoded or exceeds a limit, such as the
///   256 KiB limit on the reply. Nothing from that commit is stored, and the call is not retried.
/// - [`CallError::Forwarded`] if the handler passed an error to [`ReplyTo::fail`].
///
/// # Cancel safety
/// Dropping the future cancels the call and its retries. The call may still be executed, but at
/// most once.
///
/// # Examples
/// `Account` is a durable entity. Its `deposit` call returns the new balance.
/// ```
/// use noex::prelude::*;
/// # #[derive(Serialize, Deserialize)]
/// # struct Account(u64);
/// # #[noex::server(entity, durable, protocol = "account")]
/// # impl Account {
/// #     fn init(_number: u64) -> Self { Self(0) }
/// #     #[call] fn deposit(&mut self, cents: u64) -> u64 { self.0 += cents; self.0 }
/// # }
///
/// async fn pay(order: &str) -> Result<u64, CallError> {
///     let limit = std::time::Duration::from_secs(10);
///     Account::of(7).deposit(30).id(order).timeout(limit).await
/// }
/// ```
#[must_use = "a call does nothing unless it is awaited"]
pub struct CallOnce<S: GenServer, R, D, F>(WrappedCall<S, R, D, F>);

/// Methods for calls to durable servers. Using them with any other server is a compile error.
impl<S: GenServer, R: Send + 'static, D, F> Call<S, R, D, F> {
    /// Makes the call idempotent by giving it an ID, such as an HTTP request's idempotency key.
    ///
    /// For 24 hours, any further call to this server with the same ID returns the first reply
    /// without being executed. See [`CallOnce`] for details.
    ///
    /// The ID can be any serializable value. The server only stores a hash of it.
    ///
    /// A call with an empty ID fails before it is sent. An ID is empty if it is `None`, `()`, an
    /// empty or whitespace-only string, or a collection, tuple or struct that contains nothing but
    /// these values.
    ///
    /// # Panics
    /// Panics if the call has already been polled.
    ///
    /// # Examples
    /// `Account` is a durable entity. Its `deposit` call returns the new balance.
    /// ```
    /// use noex::prelude::*;
    /// # #[derive(Serialize, Deserialize)]
    /// # struct Account(u64);
    /// # #[noex::server(entity, durable, protocol = "account")]
    /// # impl Account {
    /// #     fn init(_number: u64) -> Self { Self(0) }
    /// #     #[call] fn deposit(&mut self, cents: u64) -> u64 { self.0 += cents; self.0 }
    /// # }
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() {
    /// # let net = noex::testing::cluster(1).await;
    /// # net.open_store("a").await.unwrap();
    /// # net.run_on("a", async {
    /// # Account::host(()).await.unwrap();
    ///
    /// let account = Account::of(7);
    /// assert_eq!(account.deposit(30).id("order-1").await, Ok(30));
    /// assert_eq!(account.deposit(30).id("order-1").await, Ok(30));
    /// assert_eq!(account.deposit(99).id("order-1").await, Err(CallError::IdReused));
    /// # }).await;
    /// # }
    /// ```
    pub fn id(self, id: &(impl Serialize + ?Sized)) -> CallOnce<S, R, D, F> {
        CallOnce(WrappedCall::new(self).id(id))
    }

    /// Like [`id`](Self::id), but noex generates the ID. The call survives a server crash, but your
    /// program can't retry it with the same ID.
    ///
    /// `once` is faster than `id`, because the first attempt doesn't have to look up the ID in the
    /// store. That attempt also skips the write to the store if the handler makes no changes.
    ///
    /// # Panics
    /// Panics if the call has already been polled.
    ///
    /// # Examples
    /// `Account` is a durable entity. Its `deposit` call returns the new balance.
    /// ```
    /// use noex::prelude::*;
    /// # #[derive(Serialize, Deserialize)]
    /// # struct Account(u64);
    /// # #[noex::server(entity, durable, protocol = "account")]
    /// # impl Account {
    /// #     fn init(_number: u64) -> Self { Self(0) }
    /// #     #[call] fn deposit(&mut self, cents: u64) -> u64 { self.0 += cents; self.0 }
    /// # }
    ///
    /// async fn add_bonus(number: u64) -> Result<u64, CallError> {
    ///     Account::of(number).deposit(500).once().await
    /// }
    /// ```
    /// A server that is not durable can't store the reply for retries, so this does not compile:
    /// ```compile_fail,E0080
    /// # use noex::prelude::*;
    /// # struct Counter;
    /// #[noex::server(entity)]
    /// impl Counter {
    /// #     fn init(_number: u64) -> Self { Self }
    ///     #[call]
    ///     fn count(&mut self) {}
    /// }
    ///
    /// drop(Counter::of(1).count().once());
    /// ```
    pub fn once(self) -> CallOnce<S, R, D, F> {
        CallOnce(WrappedCall::new(self).once())
    }
}

impl<S: GenServer, R, D, F> CallOnce<S, R, D, F> {
    /// Sets the total timeout for all attempts. The default is 30 s, and the maximum is 12 hours.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.0.options().set_timeout(timeout);
        self
    }

    /// See [`Call::deadline`].
    pub const fn deadline(mut self, deadline: Option<Instant>) -> Self {
        self.0.options().inherit(deadline);
        self
    }

    /// Makes the call report errors as a [`CallFailure`]; see [`Call::detailed`].
    pub fn detailed(self) -> Detailed<Self>
    where
        Self: Explain,
    {
        Detailed::new(self)
    }

    /// See [`Call::if_exists`].
    pub fn if_exists(self) -> CallIfExists<S, R, D, F>
    where
        D: EntityDest,
    {
        CallIfExists(self.0.if_exists())
    }
}

impl<S, R, D, F> Future for CallOnce<S, R, D, F>
where
    S: GenServer,
    R: Wire,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    type Output = Result<R, CallError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.get_mut().0.poll(cx)
    }
}

impl<S, R, D, F> Explain for CallOnce<S, R, D, F>
where
    S: GenServer,
    R: Wire,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    fn take_notes(&mut self) {
        self.0.take_notes();
    }

    fn explain(&mut self, error: CallError) -> CallFailure {
        self.0.explain(error)
    }
}

impl<S: GenServer, R, D, F> fmt::Debug for CallOnce<S, R, D, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CallOnce").finish_non_exhaustive()
    }
}
