//! `EntityRef`: the address of an entity.

use std::any::Any;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use noex_core::id::KeyedId;
use noex_core::{CallError, EventKind, LocalNode, Pid, ReplyTo, Target, report};
use noex_gen_server::detailed::Addressee;
use noex_gen_server::durable::{Destination, Durable, Recipient, WakeUp};
use noex_gen_server::entity::{EntityDest, locate, protocol_of, retry, table_target};
use noex_gen_server::holding_address::Unplaced;
use noex_gen_server::{Address, Call, CastError, CastWait, Dest, HolderChange, ServerRef, Stop};

use super::Entity;
use super::erasure::kind_of;
use crate::entity::address::{AsKey, key};
use crate::entity::table::{EntityProcess, Found, Kind, Table};
use crate::key_slot::slots_in_use;

/// The timeout of [`EntityRef::locate`]. It equals the default timeout of a call.
const LOCATE_TIMEOUT: Duration = Duration::from_secs(5);

/// The address of an entity. It provides the typed methods of the entity's server. Created by
/// [`Entity::of`]. The address stays valid when the entity stops, restarts or moves to another
/// node.
///
/// <span class="stab portability">Requires the `entities` feature (on by default)</span>
///
/// # Examples
/// `Room` is the entity from the [`Entity`] example.
/// ```
/// use noex::prelude::*;
/// # struct Room(Vec<String>);
/// # #[noex::server(entity)]
/// # impl Room {
/// #     fn init(_name: String) -> Self { Self(Vec::new()) }
/// #     #[call] fn enter(&mut self, guest: String) -> usize {
/// #         self.0.push(guest);
/// #         self.0.len()
/// #     }
/// # }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// Room::host(()).await?;
/// let lobby: EntityRef<Room> = Room::of("lobby");
/// assert_eq!(lobby.enter("Ann".into()).await?, 1);
/// lobby.stop().await?;
/// // The next message starts the room again, with a new state.
/// assert_eq!(lobby.enter("Bob".into()).await?, 1);
///
/// // Unlike the address, a located process does not survive a stop.
/// let process = lobby.locate().await?;
/// lobby.stop().await?;
/// assert_eq!(process.enter("Eve".into()).await, Err(CallError::NoProcess));
/// # Ok(())
/// # }
/// ```
///
/// # Delivery
/// At most once. For ordering and message loss, see `noex::guide::guarantees`. While
/// the entity is moving or has no node, messages wait: calls until their deadline, and casts
/// indefinitely. If 8 MiB of messages are waiting, further messages fail with [`CallError::Full`].
pub struct EntityRef<E> {
    id: Id,
    entity: PhantomData<fn() -> E>,
}

impl<E: Entity> EntityRef<E> {
    #[inline]
    pub(crate) fn new(key: &impl AsKey<E::Key>) -> Self {
        Self {
            id: Id(key::id_of(protocol_of::<E>(), key)),
            entity: PhantomData,
        }
    }

    /// Calls the entity; see [`GenServer::call`](noex_gen_server::GenServer::call).
    ///
    /// # Examples
    /// See [`ServerRef::call`], which works in the same way.
    pub fn call<R, F>(&self, make: F) -> Call<E, R, &Self, F>
    where
        R: Send + 'static,
        F: FnOnce(ReplyTo<R>) -> E::Call,
    {
        E::call(self, make)
    }

    /// Sends a cast to the entity; see [`GenServer::cast`](noex_gen_server::GenServer::cast).
    ///
    /// # Errors
    /// Returns [`CastError`] if the message was not queued.
    ///
    /// # Examples
    /// See [`ServerRef::call`], which works in the same way.
    pub fn cast(&self, message: E::Cast) -> Result<(), CastError<E::Cast>> {
        E::cast(self, message)
    }

    /// Sends a cast, and waits while the mailbox is full; see
    /// [`GenServer::cast_wait`](noex_gen_server::GenServer::cast_wait).
    ///
    /// # Examples
    /// See [`ServerRef::call`], which works in the same way.
    pub fn cast_wait(&self, message: E::Cast) -> CastWait<E, &Self> {
        E::cast_wait(self, message)
    }

    /// Stops the entity after it has handled all earlier messages. Its state is dropped, unless the
    /// entity is durable.
    ///
    /// Like any message, the stop request first starts the entity if it is not running. If `init`
    /// is still running shortly before the timeout expires, the entity is stopped anyway, and is
    /// then restarted to handle the earlier messages.
    pub fn stop(&self) -> Stop<E, &Self> {
        E::stop(self)
    }

    /// Returns a reference to the entity's current process, for example so that you can monitor it.
    /// Starts the entity if it is not running. The returned process exits when the entity moves to
    /// another node.
    ///
    /// # Errors
    /// Fails with the same errors as a call.
    pub async fn locate(&self) -> Result<ServerRef<E>, CallError> {
        let pid = self.id.locate(kind_of::<E>()).await?;
        Ok(ServerRef::from_pid(pid))
    }
}

impl<E: Entity> Dest<E> for EntityRef<E> {
    fn resolve(&self) -> Result<Address<E>, CallError> {
        address_of(self.id.resolve(kind_of::<E>()))
    }

    fn route_encoded(&self) -> Result<Address<E>, CallError> {
        address_of(self.id.route_encoded(kind_of::<E>()))
    }

    fn as_entity(&self) -> Option<&KeyedId> {
        self.id.0.as_ref().ok()
    }

    fn addressee(&self) -> Addressee {
        self.id.addressee(kind_of::<E>())
    }

    fn can_move(&self) -> bool {
        true
    }

    fn to_boxed(&self) -> Option<Box<dyn Dest<E> + Send + Sync>> {
        Some(Box::new(self.clone()))
    }

    fn holder_change(&self, _error: &CallError, refused_by: Option<Pid>) -> Option<HolderChange> {
        Some(retry(refused_by))
    }
}

impl<E> EntityDest for EntityRef<E> {}

impl<E: Entity + Durable> Recipient for EntityRef<E> {
    type Server = E;

    fn destination(&self) -> Result<Destination, CallError> {
        self.id.destination(kind_of::<E>())
    }
}

impl<E> Clone for EntityRef<E> {
    fn clone(&self) -> Self {
        Self {
            id: self.id.clone(),
            entity: PhantomData,
        }
    }
}

impl<E> PartialEq for EntityRef<E> {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl<E> Eq for EntityRef<E> {}

impl<E> fmt::Debug for EntityRef<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.id.fmt(f)
    }
}

/// The ID of an entity. If its key can't be encoded or is too large, this is the error with which
/// every message fails.
#[derive(Clone, PartialEq)]
struct Id(Result<KeyedId, CallError>);

/// An [`Address`], independent of the type of its entity.
enum Route {
    Local(EntityProcess),
    Remote { node: LocalNode, target: Target },
    Unplaced(Unplaced),
}

impl Route {
    #[inline]
    fn through_table(node: LocalNode, id: &KeyedId) -> Self {
        let target = table_target(&node, id);
        Self::Remote { node, target }
    }
}

#[cfg_attr(not(debug_assertions), inline(always))]
fn address_of<E: Entity>(route: Result<Route, CallError>) -> Result<Address<E>, CallError> {
    match route {
        Ok(Route::Local(process)) => match (process as Arc<dyn Any + Send + Sync>).downcast() {
            Ok(process) => Ok(Address::Local(process)),
            Err(_) => unreachable!("a table has one entity type"),
        },
        Ok(Route::Remote { node, target }) => Ok(Address::Remote { node, target }),
        Ok(Route::Unplaced(unplaced)) => Ok(Address::Unplaced(unplaced)),
        Err(error) => Err(error),
    }
}

impl Id {
    #[inline]
    fn get(&self) -> Result<&KeyedId, CallError> {
        let id = self.0.as_ref().map_err(Clone::clone)?;
        // Checked in a debug build only, so that benchmarks with the feature `testing` don't pay.
        debug_assert!(
            id.slot < slots_in_use(),
            "this address was made outside of `explore`: call `of` within its closures"
        );
        Ok(id)
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn resolve(&self, kind: &'static Kind) -> Result<Route, CallError> {
        if let Ok(id) = &self.0
            && let Some(process) = Table::direct_process(kind, id)
        {
            return Ok(Route::Local(process));
        }
        self.start_or_route(kind)
    }

    fn start_or_route(&self, kind: &'static Kind) -> Result<Route, CallError> {
        let Some(node) = LocalNode::current_sender() else {
            return Err(CallError::NoNode);
        };
        let id = self.get()?;
        warn_of_private_host(&node, id.protocol);
        let table = Table::with_protocol(kind, &node, id.protocol)?;
        match table.local_process(&node, id) {
            Ok(process) => Ok(Route::Local(process)),
            Err(Found::Elsewhere) => Ok(Route::through_table(node, id)),
            Err(Found::NotYet) => {
                let is_host = table.seats.common.is_host.load(Ordering::Relaxed);
                Ok(Route::Unplaced(table.erased().unplaced(&node, id, is_host)))
            }
            Err(Found::Error(error)) => Err(error),
        }
    }

    fn route_encoded(&self, kind: &'static Kind) -> Result<Route, CallError> {
        let node = LocalNode::current_sender().ok_or(CallError::NoNode)?;
        let id = self.get()?;
        warn_of_private_host(&node, id.protocol);
        let table = Table::with_protocol(kind, &node, id.protocol)?;
        match table.running_process(&node, id) {
            Some(process) => Ok(Route::Local(process)),
            None => Ok(Route::through_table(node, id)),
        }
    }

    fn addressee(&self, kind: &'static Kind) -> Addressee {
        let Ok(id) = &self.0 else {
            return Addressee::default();
        };
        let holder = if let Some(node) = LocalNode::current()
            && let Ok(table) = Table::with_protocol(kind, &node, id.protocol)
        {
            table.seats.common.holder(id.slot)
        } else {
            None
        };
        Addressee::on_run(&id.key, holder)
    }

    fn destination(&self, kind: &'static Kind) -> Result<Destination, CallError> {
        let id = self.get()?;
        Ok(Destination {
            protocol: (kind.protocol)(),
            key: id.key.clone(),
            wake_up: WakeUp::Entity(kind.entity_slot(id.slot)),
        })
    }

    async fn locate(&self, kind: &'static Kind) -> Result<Pid, CallError> {
        if matches!(self.resolve(kind)?, Route::Local(process) if process.is_current()) {
            return Err(CallError::CallingSelf);
        }
        locate(self.get()?, None, LOCATE_TIMEOUT).await
    }
}

/// Warns at the first message to a type that `node` does not host, if a private node has the type.
fn warn_of_private_host(node: &LocalNode, protocol: u64) {
    if node.existing_entity_table(protocol).is_some() {
        return;
    }
    for private in LocalNode::private_nodes() {
        if private.creation() != node.creation()
            && let Some(table) = private.existing_entity_table(protocol)
        {
            report!(
                warn,
                node,
                EventKind::WrongNode,
                entity = table.name(),
                "message to an entity is sent outside of the private node that has its type: use \
                 `node.within`, and `noex::spawn` instead of `tokio::spawn`"
            );
        }
    }
}

impl fmt::Debug for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Ok(id) => write!(f, "EntityRef({:?})", id.key),
            Err(error) => write!(f, "EntityRef({error})"),
        }
    }
}
