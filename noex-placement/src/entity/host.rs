//! `Host`: the settings with which a node runs entities.

use std::any::type_name;
use std::fmt;
use std::pin::Pin;

use noex_core::process::Contained;
use noex_core::{ExitReason, LocalNode, Pid};
use noex_durable::Store;
use noex_gen_server::durable::{
    BoxFuture, format_of, has_casts, has_history, has_view, is_durable,
};
use noex_gen_server::{ServerRef, Start, StartError};

use super::Entity;
use super::due_work::{start, start_scans};
use super::job_queues::start_queues;
use super::names::host_name;
use super::renamed::warn_if_renamed;
use super::slots::{Durable, Slots, TableRef};
use super::table::Table;
use crate::host::{DistributedSupervisor, start_host};
use crate::plan::Settings;

/// How many slots a stopping node hands over at a time.
const BATCH_SIZE: usize = 32;

/// Lets the current node run entities of type `E`. Created by [`Entity::host`].
///
/// Awaiting a `Host` starts a [`DistributedSupervisor`], which divides the keys between this node
/// and the other nodes that host the type. If the supervisor ends, the entities on this node end
/// too.
///
/// # Examples
/// The argument of `host` is passed to the `init` of each entity, after the key:
/// ```
/// use noex::prelude::*;
///
/// struct Room(String);
///
/// #[noex::server(entity)]
/// impl Room {
///     fn init(name: String, greeting: String) -> Self {
///         Self(format!("{greeting} to the {name}"))
///     }
///
///     #[call]
///     fn greet(&self) -> String {
///         self.0.clone()
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// Room::host("Welcome".into()).limit(10_000).await?;
/// assert_eq!(Room::of("lobby").greet().await?, "Welcome to the lobby");
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// [`StartError::AlreadyStarted`] if the node already hosts the type. [`StartError::Init`] if the
/// node uses another entity type with the same
/// [protocol name](noex_gen_server::GenServer::protocol), or if the type is durable and the node
/// has no store, or one without the tables for its log or view.
#[must_use = "nothing is started unless this is awaited"]
pub struct Host<E: Entity> {
    shared: E::Shared,
    limit: usize,
    min_hosts: usize,
}

impl<E: Entity> Host<E> {
    pub(crate) const fn new(shared: E::Shared) -> Self {
        Self {
            shared,
            limit: usize::MAX,
            min_hosts: 1,
        }
    }

    /// Limits the number of entities of this type on this node. At the limit, calls that would
    /// start a new entity fail with
    /// [`CallError::TooManyEntities`](noex_core::CallError::TooManyEntities). Up to 8 MiB of casts
    /// that were accepted wait for room, and further ones are dropped. Durable entities make room
    /// instead: an idle one is stopped. Entities that move here or restart are always accepted.
    pub const fn limit(mut self, entities: usize) -> Self {
        self.limit = entities;
        self
    }

    /// Delays the start of the first entity in a new cluster until `hosts` nodes host the type, but
    /// by at most 30 s. Without this delay, entities that are not movable may all start on the
    /// first node and stay there.
    pub const fn min_hosts(mut self, hosts: usize) -> Self {
        self.min_hosts = hosts;
        self
    }

    /// Returns a `Start` for the distributed supervisor of this host, to be used with
    /// [`ChildSpec::supervisor`](noex_supervisor::ChildSpec::supervisor).
    pub fn start(self) -> Start<DistributedSupervisor> {
        let Self {
            shared,
            limit,
            min_hosts,
        } = self;
        let settings = Settings {
            notice: None,
            min_hosts,
            rebalances: true,
            batch_size: BATCH_SIZE,
        };
        let name = host_name(E::protocol()).into();
        start_host(name, settings, move |node, host| {
            let slots = start_slots::<E>(node, host, shared, limit)?;
            Ok(Box::new(slots))
        })
    }
}

impl<E: Entity> IntoFuture for Host<E> {
    type Output = Result<ServerRef<DistributedSupervisor>, StartError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async {
            // Check first whether another entity type has the same protocol name. `start` would
            // report that as `AlreadyStarted`, which hides the cause.
            let node = LocalNode::current().ok_or(StartError::NoNode)?;
            table::<E>(&node).map_err(StartError::Init)?;
            started(self.start()).await
        })
    }
}

/// Awaits `start` through this crate's code, so that no program compiles the supervisor again.
#[inline(never)]
fn started(
    start: Start<DistributedSupervisor>,
) -> BoxFuture<'static, Result<ServerRef<DistributedSupervisor>, StartError>> {
    Box::pin(start)
}

impl<E: Entity> fmt::Debug for Host<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Host({})", E::protocol())
    }
}

/// Makes `node` run entities for the supervisor `host`.
fn start_slots<E: Entity>(
    node: &LocalNode,
    host: Pid,
    shared: E::Shared,
    limit: usize,
) -> Result<Slots, ExitReason> {
    let shared = Contained::new(shared);
    let store = if is_durable::<E>() {
        Some(Store::of(node).map_err(ExitReason::error)?)
    } else {
        None
    };

    table::<E>(node)?.set_shared(shared.into_inner());
    if E::protocol() == type_name::<E>() {
        warn_if_renamed(node, E::protocol());
    }

    let table = TableRef::of::<E>(node);
    let mut slots = Slots::new(table.clone(), host, limit);
    if let Some(store) = store
        && let Some(format) = format_of::<E>()
    {
        if has_view::<E>() {
            store.leases().warn_of_encoding(node, E::protocol());
        }
        slots.durable = Some(Durable {
            scans: start_scans(&table, start::<E>, &store, has_casts::<E>(), limit),
            store,
            format,
            has_history: has_history::<E>() || !E::JOB_FUNCTIONS.is_empty(),
        });
    }

    if const { !E::JOB_FUNCTIONS.is_empty() } {
        start_queues(node, host, E::protocol(), E::JOB_FUNCTIONS);
    }
    Ok(slots)
}

fn table<E: Entity>(node: &LocalNode) -> Result<&Table<E>, ExitReason> {
    Table::of(node).map_err(|_other_type| {
        let server = type_name::<E>();
        let protocol = E::protocol();
        ExitReason::error(format_args!(
            "`{server}` and another entity type both have the protocol name `{protocol}`"
        ))
    })
}
