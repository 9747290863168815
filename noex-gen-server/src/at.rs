//! `At`: an address that also carries the type of its server.

use std::sync::Arc;
use std::{fmt, marker::PhantomData};

use noex_core::flow::Order;
use noex_core::id::KeyedId;
use noex_core::process::Process;
use noex_core::{CallError, Pid, ReplyTo};

use crate::detailed::Addressee;
use crate::{Address, Call, CastError, CastWait, Dest, GenServer, HolderChange, Request, Stop};

/// An address, such as a pid or a name, that also carries the type of its server. Created by
/// [`GenServer::at`].
///
/// The address is looked up for each call, so a call by name goes to whichever process is
/// registered under that name at the time.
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
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// Counter::start(40).name("counter").await?;
/// let counter = Counter::at("counter");
/// counter.add(2)?;
/// assert_eq!(counter.get().await?, 42);
///
/// // The same address reaches the next server with this name.
/// counter.stop().await?;
/// Counter::start(0).name("counter").await?;
/// counter.cast(CounterCast::Add { by: 1 })?;
/// counter.cast_wait(CounterCast::Add { by: 2 }).await?;
/// assert_eq!(counter.call(CounterCall::Get).await?, 3);
/// # Ok(())
/// # }
/// ```
pub struct At<S, D> {
    to: D,
    server: PhantomData<fn() -> S>,
}

impl<S: GenServer, D: Dest<S>> At<S, D> {
    pub(crate) const fn new(to: D) -> Self {
        Self {
            to,
            server: PhantomData,
        }
    }

    pub(crate) const fn address(&self) -> &D {
        &self.to
    }

    /// Calls the server; see [`GenServer::call`].
    pub fn call<R, F>(&self, make: F) -> Call<S, R, &Self, F>
    where
        R: Send + 'static,
        F: FnOnce(ReplyTo<R>) -> S::Call,
    {
        S::call(self, make)
    }

    /// Sends a cast to the server; see [`GenServer::cast`].
    ///
    /// # Errors
    /// Returns [`CastError`] if the message was not queued.
    pub fn cast(&self, message: S::Cast) -> Result<(), CastError<S::Cast>> {
        S::cast(self, message)
    }

    /// Sends a cast, waiting for room if the mailbox is full; see [`GenServer::cast_wait`].
    pub fn cast_wait(&self, message: S::Cast) -> CastWait<S, &Self> {
        S::cast_wait(self, message)
    }

    /// Stops the server; see [`GenServer::stop`].
    pub fn stop(&self) -> Stop<S, &Self> {
        S::stop(self)
    }
}

impl<S: GenServer, D: Dest<S>> Dest<S> for At<S, D> {
    fn resolve(&self) -> Result<Address<S>, CallError> {
        self.to.resolve()
    }

    fn route(&self) -> Result<Address<S>, CallError> {
        self.to.route()
    }

    fn route_encoded(&self) -> Result<Address<S>, CallError> {
        self.to.route_encoded()
    }

    fn is_process(&self) -> bool {
        self.to.is_process()
    }

    fn as_local(&self) -> Option<&Arc<Process<Request<S>>>> {
        self.to.as_local()
    }

    fn as_entity(&self) -> Option<&KeyedId> {
        self.to.as_entity()
    }

    fn addressee(&self) -> Addressee {
        self.to.addressee()
    }

    fn can_move(&self) -> bool {
        self.to.can_move()
    }

    fn order(&self) -> Order {
        self.to.order()
    }

    fn to_boxed(&self) -> Option<Box<dyn Dest<S> + Send + Sync>> {
        self.to.to_boxed()
    }

    fn holder_change(&self, error: &CallError, refused_by: Option<Pid>) -> Option<HolderChange> {
        self.to.holder_change(error, refused_by)
    }
}

impl<S, D: Clone> Clone for At<S, D> {
    fn clone(&self) -> Self {
        Self {
            to: self.to.clone(),
            server: PhantomData,
        }
    }
}

impl<S, D: Copy> Copy for At<S, D> {}

impl<S, D: fmt::Debug> fmt::Debug for At<S, D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("At").field(&self.to).finish()
    }
}
