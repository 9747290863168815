//! `CastWaitDest`: the references with which a cast that waits for room needs no enum.

use noex_gen_server::blocking::{BlockingServer, OnThread};
use noex_gen_server::{At, Dest, GenServer, ServerRef, StopOnDrop};
#[cfg(feature = "entities")]
use noex_placement::entity::{Entity, EntityRef};

/// Sends a cast, waiting for space if the receiver's mailbox is full. The returned value has a
/// method for each of the receiver's `#[cast]` handlers.
///
/// `to` can be a [`ServerRef`], an entity such as `Room::of(7)`, a named server such as
/// `Counter::at("counter")`, or a protocol reference. Each method returns the same future as
/// `to.cast_wait(message)`. That future waits up to 5 s unless you set a `.timeout(…)`. See
/// [`GenServer::cast_wait`] for delivery guarantees and errors.
///
/// # The order of waiting senders
/// The calls and waiting casts of one node get room in the order in which they began to wait. While
/// any of them waits, the mailbox also reserves its last free place, so a flood of ordinary casts
/// can't starve them. The order has these exceptions:
///
/// - If a sender does not take its turn within about 20 ms, for example because its future is not
///   polled, all waiting senders compete once for the next places. So do those that wait while the
///   server restarts with a kept mailbox.
/// - A cast that waits in the handler of a durable server has no turn. It looks for room every
///   5 ms.
///
/// # Examples
/// ```
/// use std::time::Duration;
///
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
/// let _node = Node::start_local().await;
/// let counter = Counter::start(0).mailbox_capacity(10.try_into()?).await?;
/// for _ in 0..1_000 {
///     noex::cast_wait(&counter).add(1).await?;
/// }
/// noex::cast_wait(&counter).add(1).timeout(Duration::MAX).await?;
/// assert_eq!(counter.get().await?, 1_001);
/// # Ok(())
/// # }
/// ```
// A method of the references would hide a handler with its name, or a method of the user's trait.
pub fn cast_wait<D: CastWaitDest>(to: &D) -> D::Casts<'_> {
    D::waiting_casts(to)
}

/// A reference that can be passed to [`cast_wait`]. Its type determines which casts are available.
#[diagnostic::on_unimplemented(
    message = "the type `{Self}` does not say which casts its receiver has",
    note = "use a `ServerRef`, an entity, or the reference of a protocol; for a name \
            or a pid, write `noex::cast_wait(&Counter::at(name))`"
)]
pub trait CastWaitDest {
    /// The type that `cast_wait` returns, which has one method for each of the receiver's casts.
    type Casts<'a>
    where
        Self: 'a;

    #[doc(hidden)]
    fn waiting_casts(to: &Self) -> Self::Casts<'_>;
}

/// A server with casts. Implemented by `#[noex::server]`.
#[doc(hidden)]
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no #[cast] in a block with #[noex::server]",
    note = "if it implements `GenServer` by hand, write `server.cast_wait(message)`"
)]
pub trait HasWaitingCasts {
    /// The type with a method for each cast, which sends it to a `D`.
    type WaitingCasts<D>;

    fn waiting_casts<D>(to: D) -> Self::WaitingCasts<D>;
}

impl<B: BlockingServer + HasWaitingCasts> HasWaitingCasts for OnThread<B> {
    type WaitingCasts<D> = B::WaitingCasts<D>;

    fn waiting_casts<D>(to: D) -> Self::WaitingCasts<D> {
        B::waiting_casts(to)
    }
}

impl<D: CastWaitDest> CastWaitDest for &D {
    type Casts<'a>
        = D::Casts<'a>
    where
        Self: 'a;

    fn waiting_casts(to: &Self) -> Self::Casts<'_> {
        D::waiting_casts(to)
    }
}

impl<S: GenServer + HasWaitingCasts> CastWaitDest for ServerRef<S> {
    type Casts<'a> = S::WaitingCasts<&'a Self>;

    fn waiting_casts(to: &Self) -> Self::Casts<'_> {
        S::waiting_casts(to)
    }
}

impl<S: GenServer + HasWaitingCasts> CastWaitDest for StopOnDrop<S> {
    type Casts<'a> = S::WaitingCasts<&'a ServerRef<S>>;

    fn waiting_casts(to: &Self) -> Self::Casts<'_> {
        S::waiting_casts(&**to)
    }
}

impl<S: GenServer + HasWaitingCasts, D: Dest<S>> CastWaitDest for At<S, D> {
    type Casts<'a>
        = S::WaitingCasts<&'a Self>
    where
        Self: 'a;

    fn waiting_casts(to: &Self) -> Self::Casts<'_> {
        S::waiting_casts(to)
    }
}

#[cfg(feature = "entities")]
impl<E: Entity + HasWaitingCasts> CastWaitDest for EntityRef<E> {
    type Casts<'a> = E::WaitingCasts<&'a Self>;

    fn waiting_casts(to: &Self) -> Self::Casts<'_> {
        E::waiting_casts(to)
    }
}
