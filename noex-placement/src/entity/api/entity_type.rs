//! `Entity`: a server type with one server for each key.

use std::hash::Hash;
use std::time::Duration;

use noex_core::Wire;
use noex_durable::JobFunction;
use noex_gen_server::durable::is_durable;
use noex_gen_server::{Context, GenServer};

use super::erasure::kind_of;
use super::{EntityRef, Host};
use crate::entity::address::AsKey;
use crate::entity::table::Table;

/// A server type with one server per key, also known as a virtual or sharded actor. This trait is
/// implemented by `#[noex::server(entity)]`.
///
/// <span class="stab portability">Requires the `entities` feature (on by default)</span>
///
/// The first message for a key starts that key's server on one of the nodes that [host](Self::host)
/// the type. If the server exits, the next message starts it again, even if that message was
/// already queued. During a network partition, each side can have a server for the same key.
///
/// If an entity's state is [movable](GenServer::STATE_CODEC), the entity can move to another node
/// with its state when a node joins or stops gracefully. If a node crashes, the states of its
/// entities are lost, and each entity starts again on its next use. A durable state survives both
/// moves and crashes.
///
/// # Starts and restarts
/// A published value doesn't start an entity, so a stopped entity misses that value.
/// `.if_exists()` still wakes a stopped durable entity, which exists in the store. For a cast,
/// write `noex::cast_wait(&wallet).deposit(5).if_exists().await`, and for a durable message,
/// `store.deliver(Wallet::of(7), |to| to.if_exists().deposit(5))`.
///
/// A durable entity with a plain timer, a task, a stream, a `#[next]` method or connected
/// clients is restarted automatically if a move or a panic interrupts that work. It can also be
/// restarted if it panics just after such work has finished.
///
/// | after | the entity restarts |
/// |---|---|
/// | a move | immediately, on the new node |
/// | a call or cast that panics or fails, or a commit that the store rejects | within a few seconds, however often a client causes this |
/// | a failed start, a kill, or a failure in the entity's own timers, streams, events or `cx.cast_when` tasks | after a backoff that doubles from 0.1 s |
/// | a lost lease, or a store outage | after the same backoff, at most 30 s, however often this happens |
/// | `stop()`, an idle stop, a stop to make room, or `delete_state` | only when it gets a message |
/// | a node crash, the shutdown of a node that is cut off from the others, or the shutdown of all nodes | only when it gets a message, so give it a recurring timer |
///
/// The backoff never delays a message, except for 0.1 s after a failed event that left messages
/// in the mailbox.
///
/// After ten failures in a row, noex stops restarting the entity, and logs
/// `entity_not_restarted`. The count resets once the entity has run for 30 s. Kills, rejected
/// commits and failures in a cast from the same node have a separate count, which also resets
/// when a message starts the entity.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// struct Room(Vec<String>);
///
/// #[noex::server(entity)]
/// impl Room {
///     fn init(_name: String) -> Self {
///         Self(Vec::new())
///     }
///
///     #[call]
///     fn enter(&mut self, guest: String) -> usize {
///         self.0.push(guest);
///         self.0.len()
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// Room::host(()).await?;
/// assert_eq!(Room::of("lobby").enter("Ann".into()).await?, 1);
/// assert_eq!(Room::of("lobby").enter("Bob".into()).await?, 2);
/// assert_eq!(Room::of("garden").enter("Eve".into()).await?, 1);
/// # Ok(())
/// # }
/// ```
pub trait Entity: GenServer {
    /// The type that identifies an entity. Keys are compared in their encoded form, which can be up
    /// to 1,024 bytes long.
    ///
    /// If encoding and then decoding a key does not produce an equal value, messages to that key
    /// fail with [`CallError::Codec`](noex_core::CallError::Codec).
    ///
    /// # Unusual keys
    /// - A field that `skip_serializing_if` leaves out works. If the encoding would be ambiguous,
    ///   noex includes the field names.
    /// - A `HashMap` or a `HashSet` works in any order. With a hasher that is not random, use a
    ///   `BTreeMap` or a `BTreeSet` instead.
    /// - `0.0` and `-0.0`, or two NaNs, are one key if `Eq` says so, and two keys otherwise.
    /// - `Some(None)` and `Some(())` are rejected, because they are encoded like `None`.
    /// - A `#[serde(skip)]` field that `Eq` compares is rejected, unless it has its default value.
    /// - A variant of an untagged enum is rejected if it looks like an earlier variant.
    ///
    /// To decode the key of an entry from `Store::states`, call `entry.key::<MyKey>()`. If serde
    /// can skip a field of `MyKey` that is not the last one, call `entry.key.decode::<MyKey>()`
    /// instead.
    type Key: Wire + Eq + Hash;

    /// A value that is shared by all entities of this type on a node, such as a database connection
    /// pool.
    type Shared: Clone + Send + Sync + 'static;

    /// How long an entity can go without handling a message before it is stopped and its state is
    /// dropped. If this is `Some`, an entity can change its own timeout with
    /// [`Context::set_idle_timeout`].
    ///
    /// The default is ten minutes for durable entities, because their state stays in the store, and
    /// `None` for all other entities.
    const IDLE_TIMEOUT: Option<Duration> = if is_durable::<Self>() {
        Some(Duration::from_mins(10))
    } else {
        None
    };

    /// The functions with `#[job]`.
    #[doc(hidden)]
    const JOB_FUNCTIONS: &'static [JobFunction] = &[];

    /// Builds the arguments for [`init`](GenServer::init) from the entity's key and the shared
    /// value. See [`shared`](Self::shared) for an example.
    fn init_args(key: Self::Key, shared: Self::Shared) -> Self::Args;

    /// Lets the current node run entities of this type. The returned `Host` must be awaited.
    fn host(shared: Self::Shared) -> Host<Self> {
        Host::new(shared)
    }

    /// Returns the address of the entity with this key. The address can be used on any node of the
    /// cluster.
    #[must_use]
    fn of(key: impl AsKey<Self::Key>) -> EntityRef<Self> {
        EntityRef::new(&key)
    }

    /// Returns the value that was passed to [`host`](Self::host) on this node. A movable entity
    /// should call this function instead of keeping the value in its state.
    ///
    /// # Panics
    /// Panics if the node does not host this type.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// struct Price;
    ///
    /// #[noex::server(entity)]
    /// impl Price {
    ///     fn init(_product: String, _tax_percent: u64) -> Self {
    ///         Self
    ///     }
    ///
    ///     #[call]
    ///     fn with_tax(&self, cents: u64, cx: &mut Context<Self>) -> u64 {
    ///         cents + cents * Self::shared(cx) / 100
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// Price::host(21).await?;
    /// assert_eq!(Price::of("tea").with_tax(100).await?, 121);
    ///
    /// // `init` receives the same value, after the key.
    /// assert_eq!(Price::init_args("tea".into(), 21), (String::from("tea"), 21));
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    fn shared(cx: &Context<Self>) -> Self::Shared {
        let shared = Table::shared_on(kind_of::<Self>(), cx.node());
        shared.expect("this node hosts the entity type").value()
    }
}
