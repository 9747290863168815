//! `Host`: the settings with which a node runs entities.

use std::fmt;
use std::num::NonZeroUsize;
use std::pin::Pin;

use noex_core::mailbox::CAPACITY_DEFAULT;
use noex_core::{ExitReason, LocalNode, Pid};
use noex_durable::{JobFunction, Store};
use noex_gen_server::durable::{
    BoxFuture, LoadState, ServerType, format_of, has_casts, has_history, has_view, is_durable,
    load_state, server_type_of,
};
use noex_gen_server::{ServerRef, Start, StartError, placed_types};

use super::Entity;
use super::erasure::kind_of;
use super::renamed::warn_if_renamed;
use crate::entity::address::host_name;
use crate::entity::due_work::start_scans;
use crate::entity::jobs::start_queues;
use crate::entity::moves::{Durable, Slots};
use crate::entity::table::{Kind, Shared, Table, TableRef};
use crate::host::{DistributedSupervisor, start_host};
use crate::plan::Settings;

/// How many slots a stopping node hands over at a time.
const BATCH_SIZE: usize = 32;

/// Lets the current node run entities of type `E`. Created by [`Entity::host`].
///
/// Awaiting a `Host` starts a [`DistributedSupervisor`], which shards the keys across this node and
/// the other nodes that host the type. If the supervisor exits, the entities on this node stop too.
///
/// A node can keep track of 16,384 other nodes, and an entity type can spread over 1,024 hosts.
/// Clusters of 1,000 nodes have only been simulated. In practice, the number of running
/// entities is limited by memory, and the number of stored entities by disk space.
///
/// # Examples
/// Each entity's `init` receives the key, followed by the value that was passed to `host`:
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
/// - [`StartError::AlreadyStarted`] if the node already hosts the type.
/// - [`StartError::Init`] if the node uses another entity type with the same
///   [protocol name](noex_gen_server::GenServer::protocol).
/// - [`StartError::Init`] if the type is durable, and either the node has no store, or the store
///   lacks the tables for the type's log or view.
/// - [`StartError::Init`] if the type is durable, and its key or its fields have changed in a way
///   that would misread the stored states. The error names the fields and the fix.
#[must_use = "nothing is started unless this is awaited"]
pub struct Host<E: Entity> {
    shared: E::Shared,
    mailbox_capacity: NonZeroUsize,
    limit: usize,
    min_hosts: usize,
}

impl<E: Entity> Host<E> {
    pub(crate) const fn new(shared: E::Shared) -> Self {
        Self {
            shared,
            mailbox_capacity: CAPACITY_DEFAULT,
            limit: usize::MAX,
            min_hosts: 1,
        }
    }

    /// Limits the number of entities of this type on this node.
    ///
    /// Once the limit is reached, calls that would start a new entity fail with
    /// [`CallError::TooManyEntities`](noex_core::CallError::TooManyEntities). Casts that were
    /// already accepted are buffered until there is room for the entity. The buffer holds up to
    /// 8 MiB, and any further casts are dropped.
    ///
    /// If the entity type is durable, the node instead makes room by stopping an idle entity that
    /// has not been used recently.
    ///
    /// Entities that move to this node or restart are always accepted, even at the limit.
    ///
    /// Durable entities that were used only once are stopped first, so a crawler doesn't evict the
    /// popular ones. An entity with a plain timer, a task or a stream is only stopped as a last
    /// resort, and one with connected clients never is.
    ///
    /// # Entities that hang
    /// An entity can't be stopped while its handler hangs. So 10 % of the limit is reserved for
    /// entities that calls start, unless the limit is 1 or 2. While hung entities use less than the
    /// other 90 %, the timers and alarms of other entities fire at most about 10 s late. After
    /// that, the node logs a warning, and starts no more entities for timers and alarms. The timers
    /// of running entities still fire.
    ///
    /// If the limit is above 10 and hung timer handlers fill the node, entities with due alarms can
    /// still use 5 % of the limit, and vice versa.
    pub const fn limit(mut self, entities: usize) -> Self {
        self.limit = entities;
        self
    }

    /// Sets the mailbox capacity of each entity on this node. The default is 65,536 messages.
    ///
    /// If a mailbox is full, a cast fails with [`Full`](noex_gen_server::CastError::Full), and a
    /// call or `cast_wait` waits. In addition, each remote node can queue up to the same number of
    /// messages.
    ///
    /// If casts can arrive faster than an entity handles them, set the capacity to about the number
    /// of messages that the entity handles per second. Calls to the entity then wait no longer than
    /// about a second.
    ///
    /// Two kinds of messages can exceed the capacity:
    ///
    /// - casts from a durable server, because they are sent after its commit, when they have
    ///   already returned `Ok`;
    /// - calls with an ID or with `if_exists`, if they come from the entity's own node.
    ///
    /// When an entity's mailbox is full, a call waits on the caller's node, and fails with `Full`
    /// if there is no room by its deadline.
    pub const fn mailbox_capacity(mut self, messages: NonZeroUsize) -> Self {
        self.mailbox_capacity = messages;
        self
    }

    /// In a new cluster, delays starting the first entity until `hosts` nodes host the type. The
    /// delay is at most 30 s. Without this setting, entities that are not movable may all start on
    /// the first node and stay there.
    pub const fn min_hosts(mut self, hosts: usize) -> Self {
        self.min_hosts = hosts;
        self
    }

    /// Returns a `Start` for the distributed supervisor that runs the entities, for use with
    /// [`ChildSpec::supervisor`](noex_supervisor::ChildSpec::supervisor).
    pub fn start(self) -> Start<DistributedSupervisor> {
        self.erase().start()
    }

    fn erase(self) -> AnyHost {
        AnyHost {
            kind: kind_of::<E>(),
            format: const { format_of::<E>() },
            server_type: const { server_type_of::<E>() },
            load_state: if const { is_durable::<E>() } {
                Some(load_state::<E>)
            } else {
                None
            },
            has_casts: has_casts::<E>(),
            has_view: const { has_view::<E>() },
            has_history: const { has_history::<E>() },
            job_functions: E::JOB_FUNCTIONS,
            start_queues: if const { E::JOB_FUNCTIONS.is_empty() } {
                None
            } else {
                Some(start_queues)
            },
            limit: self.limit,
            min_hosts: self.min_hosts,
            shared: Shared::new(self.shared, self.mailbox_capacity),
        }
    }
}

impl<E: Entity> IntoFuture for Host<E> {
    type Output = Result<ServerRef<DistributedSupervisor>, StartError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        self.erase().started()
    }
}

impl<E: Entity> fmt::Debug for Host<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Host({})", E::protocol())
    }
}

/// A [`Host`], independent of the type of its entities.
struct AnyHost {
    kind: &'static Kind,
    /// The format number of the state, if the type is durable.
    format: Option<u32>,
    server_type: Option<fn() -> ServerType>,
    load_state: Option<LoadState>,
    has_casts: bool,
    has_view: bool,
    has_history: bool,
    job_functions: &'static [JobFunction],
    /// `None` for a type without jobs, so that a program without jobs does not link their code.
    start_queues: Option<StartQueues>,
    limit: usize,
    min_hosts: usize,
    shared: Shared,
}

type StartQueues = fn(&LocalNode, Pid, &'static str, &'static [JobFunction]);

impl AnyHost {
    fn start(self) -> Start<DistributedSupervisor> {
        let settings = Settings {
            notice: None,
            load_min: 0,
            has_slots: true,
            min_hosts: self.min_hosts,
            rebalances: true,
            batch_size: BATCH_SIZE,
        };
        let name = host_name((self.kind.protocol)()).into();
        let durable_types = Vec::from_iter(self.server_type);
        start_host(name, settings, durable_types, move |node, host| {
            Ok(Box::new(self.start_slots(node, host)?))
        })
    }

    /// Awaits `start` through this crate's code, so that no program compiles the supervisor again.
    #[inline(never)]
    fn started(self) -> BoxFuture<'static, Result<ServerRef<DistributedSupervisor>, StartError>> {
        Box::pin(async {
            // Check first whether another entity type has the same protocol name. `start` would
            // report that as `AlreadyStarted`, which hides the cause.
            let node = LocalNode::current().ok_or(StartError::NoNode)?;
            table(self.kind, &node).map_err(StartError::Init)?;
            let host = self.start().await?;
            // No supervisor restarts a host that is started in this way.
            node.vitals().guard_process("host", host.pid());
            Ok(host)
        })
    }

    /// Makes `node` run entities for the supervisor `host`.
    fn start_slots(self, node: &LocalNode, host: Pid) -> Result<Slots, ExitReason> {
        let protocol = (self.kind.protocol)();
        let store = match self.format {
            Some(_) => Some(Store::of(node).map_err(ExitReason::error)?),
            None => None,
        };

        table(self.kind, node)?.seats.set_shared(self.shared);
        placed_types::add(node, (self.kind.type_name)());
        if protocol == (self.kind.type_name)() {
            warn_if_renamed(node, protocol);
        }

        let table = TableRef::of(self.kind, node);
        let mut slots = Slots::new(table.clone(), host, self.limit);
        if let Some(store) = store
            && let Some(format) = self.format
            && let Some(load_state) = self.load_state
        {
            if self.has_view {
                store.leases().warn_of_encoding(node, protocol);
            }
            slots.durable = Some(Durable {
                scans: start_scans(&table, &store, self.has_casts, self.limit),
                store,
                format,
                load_state,
                has_history: self.has_history || !self.job_functions.is_empty(),
            });
        }

        if let Some(start_queues) = self.start_queues {
            start_queues(node, host, protocol, self.job_functions);
        }
        Ok(slots)
    }
}

fn table<'a>(kind: &'static Kind, node: &'a LocalNode) -> Result<&'a Table, ExitReason> {
    Table::of(kind, node).map_err(|_other_type| {
        let server = (kind.type_name)();
        let protocol = (kind.protocol)();
        ExitReason::error(format_args!(
            "`{server}` and another entity type both have the protocol name `{protocol}`"
        ))
    })
}
