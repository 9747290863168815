//! `HasEvents`: a server that waits for events in its own state, beside its mailbox.
//!
//! For events, `GenServer` has neither an associated type, which could have no default, nor a
//! method, which could hide one of the user's. The constant `OWN_EVENTS` holds the function that
//! spawns the server instead. That function instantiates the message loop with another `Events`
//! type (`run/events.rs`), so other servers contain none of its code.
//!
//! The event type is a parameter of `HasEvents<E>`, because a public server with a private
//! associated type would not compile.
//!
//! There is no callback for acknowledgements. A task of `cx.spawn` already starts after the commit,
//! can await a broker's client, and delays a move until it has finished. A callback would run the
//! user's code in the task that writes for all servers. A cast to the server itself would fill its
//! mailbox, because up to 32 events pass for each message.
//!
//! There is no guard that closes the mailbox either. A handler that awaits the sources has the same
//! effect, and needs no rules for what a stop or a timer does behind a closed guard.

use std::fmt;

use crate::hosting::entity::StartWithEvents;
use crate::run::events::{Events, Own};
use crate::run::server_loop::{Spawn, spawn_for};
use crate::run::storage::{Boxed, Inline, has_large_events};
use crate::{Context, Flow, GenServer};

/// A server that waits for events of type `E` in its own state, such as the bytes of a socket or
/// the results of a `JoinSet`, while it keeps handling messages.
///
/// With `#[noex::server]`, mark a method with `#[next(then = handler)]` instead. By hand, implement
/// this trait, and turn it on with [`GenServer::OWN_EVENTS`].
///
/// Events come before queued messages, but neither can starve the other: a message is handled after
/// at most 32 events, and after a slow event, messages get up to as much time as it took. Once the
/// server is asked to stop, it gets at most one more event. See `noex::guide::own_events`.
///
/// An entity, or a durable or movable server, keeps its sources in `#[serde(skip)]` fields, and
/// opens them in a continuation after each start. In a durable server, an event's handler commits
/// like a cast's.
///
/// Whatever `next_event` changes in a durable server is stored before the next message is handled,
/// so each message encodes the state once more. Whatever it sends is held until its wait ends, so
/// send from the handler. The server takes no events while too many of its effects wait for the
/// store.
///
/// After a failure in an event, a durable entity or a distributed child restarts with a backoff,
/// which handled events don't reset. A message starts an entity sooner, and comes before its first
/// event, so a cast can skip a bad record. While a move waits for late replies, events keep
/// running, because they may bring the answers.
///
/// Blocking servers and state machines have no events of this kind.
///
/// To skip the queued messages and still run `terminate`, wait for a stop signal of your own,
/// such as a `CancellationToken`, in the first branch of a `biased` `select!`. Return
/// `Flow::Stop` from its handler. The queued calls then fail with the exit reason, and the
/// queued casts are dropped with a warning. The signal is an event, so it waits while messages
/// have their turn. It also cuts a graceful stop short, unless another event has come since
/// that stop was requested.
///
/// In a durable server, many events share one write to the store. Neither running tasks nor a
/// slow receiver of durable messages hold events back. If acknowledgements can fall behind,
/// limit the unacknowledged records at the source.
///
/// # Events and messages
/// An event needs no serde, and no allocation unless one of the two futures is very large. In most
/// other ways, it is like a message:
///
/// - A suspended server gets no events, and an exit signal ends a server that waits for one.
/// - An event restarts the idle timeout, and a panic in either method ends the server.
/// - `process_info` shows an event as the last message, and `explore` shows it in the timeline.
///
/// The counts of the mailbox, and the rates in `noex top`, leave events out. So does a pool, whose
/// `next_free` can choose a worker that is still handling an event.
///
/// # Examples
/// ```
/// use noex::gen_server::{HasEvents, OwnEvents};
/// use noex::prelude::*;
/// use tokio::sync::mpsc;
///
/// struct Total {
///     numbers: mpsc::Receiver<u64>,
///     sum: u64,
/// }
///
/// impl GenServer for Total {
///     type Args = mpsc::Receiver<u64>;
///     type Call = ReplyTo<u64>;
///     type Cast = ();
///
///     const OWN_EVENTS: Option<OwnEvents<Self>> = Some(OwnEvents::of::<Option<u64>>());
///
///     async fn init(numbers: Self::Args, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
///         Ok(Self { numbers, sum: 0 })
///     }
///
///     async fn handle_call(&mut self, reply: ReplyTo<u64>, _cx: &mut Context<Self>) -> Flow {
///         reply.send(self.sum);
///         Flow::Continue
///     }
/// }
///
/// impl HasEvents<Option<u64>> for Total {
///     async fn next_event(&mut self) -> Option<u64> {
///         self.numbers.recv().await
///     }
///
///     async fn handle_event(&mut self, number: Option<u64>, _cx: &mut Context<Self>) -> Flow {
///         let Some(number) = number else {
///             return Flow::Stop(ExitReason::Normal);
///         };
///         self.sum += number;
///         Flow::Continue
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let (tx, numbers) = mpsc::channel(8);
/// let total = Total::start(numbers).await?;
/// tx.send(42).await?;
/// assert_eq!(total.call(|reply| reply).await?, 42);
///
/// drop(tx);
/// assert_eq!(total.ended().await, ExitReason::Normal);
/// # Ok(())
/// # }
/// ```
pub trait HasEvents<E>: GenServer {
    /// Whether queued messages come before events. An event then waits for up to 32 messages. With
    /// the macro, write `#[next(then = handler, mailbox_first)]`.
    const MAILBOX_FIRST: bool = false;

    /// Waits for the next event. The server calls this method whenever it is ready for a message.
    ///
    /// # Cancel safety
    /// The future is dropped whenever a message comes first, so it must be cancel-safe, like a
    /// branch of `tokio::select!`. Keep anything that must survive in `self`. A durable server
    /// stores such changes before it handles that message.
    fn next_event(&mut self) -> impl Future<Output = E> + Send;

    /// Handles an event. Like any other handler, it runs to its end before the next one begins.
    fn handle_event(
        &mut self,
        event: E,
        cx: &mut Context<Self>,
    ) -> impl Future<Output = Flow> + Send;
}

/// The value of [`GenServer::OWN_EVENTS`], which selects an implementation of [`HasEvents`].
///
/// # Examples
/// See [`HasEvents`].
pub struct OwnEvents<S: GenServer> {
    pub(crate) spawn: Spawn<S>,
    pub(crate) start_entity: StartWithEvents<S>,
}

impl<S: GenServer> OwnEvents<S> {
    /// Selects the events of type `E`.
    #[must_use]
    pub const fn of<E: Send + 'static>() -> Self
    where
        S: HasEvents<E>,
    {
        if has_large_events::<S, E>() {
            Self::with::<Own<E, Boxed>>()
        } else {
            Self::with::<Own<E, Inline>>()
        }
    }

    const fn with<E: Events<S>>() -> Self {
        Self {
            spawn: spawn_for::<S, E>(),
            start_entity: StartWithEvents::of::<E>(),
        }
    }
}

impl<S: GenServer> fmt::Debug for OwnEvents<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OwnEvents")
    }
}
