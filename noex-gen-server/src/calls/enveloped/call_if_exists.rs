//! `CallIfExists`: the future of a call that does not create its entity.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use noex_core::{CallError, ReplyTo, Wire};
use serde::Serialize;
use tokio::time::Instant;

use super::{Absent, WrappedCall};
use crate::detailed::{CallFailure, Detailed, Explain};
use crate::hosting::entity::EntityDest;
use crate::{Call, Dest, GenServer};

/// A call that returns `None` if its entity has no state. Created by [`Call::if_exists`]. The request
/// is sent when the future is first polled.
///
/// # Delivery
/// The guarantees are the same as for any call to an entity. The request is encoded even if the
/// entity is on the same node, and can't contain the reply handle of another call.
///
/// # Errors
/// Fails like a [`Call`], or like a [`CallOnce`](crate::CallOnce) if the call has an ID. If the
/// host's noex release does not support `if_exists`, the host creates the entity, and the call
/// fails with [`CallError::WrongServer`].
///
/// # Cancel safety
/// Dropping the future cancels the call. The entity skips the request if it is still queued.
///
/// # Examples
/// `Wallet` is a durable entity. Its `deposit` call returns the new balance.
/// ```
/// use noex::prelude::*;
/// # #[derive(Serialize, Deserialize)]
/// # struct Wallet(u64);
/// # #[noex::server(entity, durable, protocol = "wallet")]
/// # impl Wallet {
/// #     fn init(_owner: String) -> Self { Self(0) }
/// #     #[call] fn deposit(&mut self, cents: u64) -> u64 { self.0 += cents; self.0 }
/// # }
///
/// /// Returns the new balance, or `None` if there is no such wallet.
/// async fn refund(owner: &str, order: u64) -> Result<Option<u64>, CallError> {
///     Wallet::of(owner).deposit(30).if_exists().id(&order).await
/// }
/// ```
#[must_use = "a call does nothing unless it is awaited"]
pub struct CallIfExists<S: GenServer, R, D, F>(pub(super) WrappedCall<S, R, D, F>);

impl<S: GenServer, R: Send + 'static, D, F> Call<S, R, D, F> {
    /// Calls an entity only if it already exists, that is, if it has a state. Otherwise the call
    /// returns `None`, `init` does not run, and nothing is stored.
    ///
    /// A durable entity has a state from the time it handles its first message until it deletes
    /// that state. An entity that is not durable has a state while it is running or moving to
    /// another node.
    ///
    /// # Panics
    /// Panics if the call has already been polled.
    ///
    /// # Examples
    /// `Wallet` is an entity with the calls `deposit` and `balance`.
    /// ```
    /// use noex::prelude::*;
    /// # struct Wallet(u64);
    /// # #[noex::server(entity)]
    /// # impl Wallet {
    /// #     fn init(_owner: String) -> Self { Self(0) }
    /// #     #[call] fn deposit(&mut self, cents: u64) { self.0 += cents; }
    /// #     #[call] fn balance(&self) -> u64 { self.0 }
    /// # }
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// # Wallet::host(()).await?;
    ///
    /// let wallet = Wallet::of("ann");
    /// assert_eq!(wallet.balance().if_exists().await?, None);
    /// wallet.deposit(30).await?;
    /// assert_eq!(wallet.balance().if_exists().await?, Some(30));
    /// # Ok(())
    /// # }
    /// ```
    pub fn if_exists(self) -> CallIfExists<S, R, D, F>
    where
        D: EntityDest,
    {
        CallIfExists::new(self)
    }
}

impl<S: GenServer, R, D, F> CallIfExists<S, R, D, F> {
    pub(crate) fn new(call: Call<S, R, D, F>) -> Self
    where
        R: Send + 'static,
    {
        Self(WrappedCall::new(call).if_exists())
    }

    /// Sets the call timeout. The default is 5 s, or 30 s for a call with an ID.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.0.options().set_timeout(timeout);
        self
    }

    /// See [`Call::deadline`].
    pub const fn deadline(mut self, deadline: Option<Instant>) -> Self {
        self.0.options().inherit(deadline);
        self
    }

    /// See [`Call::id`]. If the call returns `None`, its ID is not recorded and can be used again.
    pub fn id(self, id: &(impl Serialize + ?Sized)) -> Self {
        Self(self.0.id(id))
    }

    /// Makes the call report errors as a [`CallFailure`]; see [`Call::detailed`].
    pub fn detailed(self) -> Detailed<Self>
    where
        Self: Explain,
    {
        Detailed::new(self)
    }

    /// See [`Call::once`].
    pub fn once(self) -> Self {
        Self(self.0.once())
    }
}

impl<S, R, D, F> Future for CallIfExists<S, R, D, F>
where
    S: GenServer,
    R: Wire,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    type Output = Result<Option<R>, CallError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let outcome = match ready!(self.get_mut().0.poll(cx)) {
            Err(error) if Absent::is_error(&error) => Ok(None),
            Err(error) => Err(error),
            Ok(reply) => Ok(Some(reply)),
        };
        Poll::Ready(outcome)
    }
}

impl<S, R, D, F> Explain for CallIfExists<S, R, D, F>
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

impl<S: GenServer, R, D, F> fmt::Debug for CallIfExists<S, R, D, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CallIfExists").finish_non_exhaustive()
    }
}
