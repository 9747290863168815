//! `Node`: a node with its cluster, its registry of names, and its `Spawner`, which starts servers
//! for other nodes.

use std::fmt;
use std::future::poll_fn;
use std::panic::resume_unwind;
use std::pin::{Pin, pin};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::Duration;

#[cfg(feature = "cluster")]
use noex_cluster::{BindError, Cluster, ClusterConfig, ConfigError};
use noex_core::log::Escaped;
use noex_core::node::SetDefaultError;
use noex_core::process::EnterGuard;
use noex_core::stop_budget::{
    self, HELD_TIMEOUT, NAMES_TIMEOUT, STOP_HOOK_RESERVE, StopMark, TREE_TIME, TREE_TIME_MIN,
};
use noex_core::{
    EventKind, ExitReason, LocalNode, NodeId, Share, effects, report, runtime, setting, task,
};
use noex_durable::Store;
#[cfg(feature = "cluster")]
use noex_durable::{ClusterName, JoinScope, Joiner};
#[cfg(feature = "store")]
use noex_gen_server::StoreError;
use noex_gen_server::{ServerRef, open_calls};
#[cfg(feature = "observe")]
use noex_observe::Observer;
use noex_placement::{
    MemoryLimit, MemoryLimitError, finish_steps, hand_over_by, hand_over_children, route_children,
    stop_watching_memory, wait_for_steps,
};
use noex_registry::Registry;
use noex_supervisor::{ApplicationServer, RootFailure, Spawner};
use tokio::runtime::Handle;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

#[cfg(not(feature = "cluster"))]
use crate::no_cluster::Cluster;
use crate::store_check::DurableType;

/// Logs a step of a shutdown. Those of a library's private node are of no interest to the program.
macro_rules! log_step {
    ($node:expr, $($line:tt)*) => {
        if $node.local().is_private() {
            noex_core::debug!(node = %$node.id(), $($line)*);
        } else {
            noex_core::info!(node = %$node.id(), $($line)*);
        }
    };
}

/// The least time that a node with the seed `store` has to open its store, before it logs a warning.
#[cfg(feature = "cluster")]
const STORE_SEED_DELAY: Duration = Duration::from_secs(10);

pub(crate) const MEMORY_LIMIT_VARIABLE: &str = "NOEX_MEMORY_LIMIT";

/// How often a stopping node checks whether durable servers still hold casts.
const HELD_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// How often a stopping node logs which entities still run.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

/// A running node, which holds a program's processes along with their names and supervisors. A node
/// can be a member of a cluster.
///
/// `Node` is a cheap handle. The node runs until it is [stopped](Self::stop) or its last handle is
/// dropped. Dropping the last handle is not a graceful shutdown: the node's processes are killed,
/// its connections close, and the other nodes see a crash (`connection_closed`).
///
/// A node is the [current](Self::current) node for all code on the tokio runtime that started it. A
/// program can run several nodes. If they share a runtime, each one is the current node only in its
/// own processes, inside [`within`](Self::within), and while the guard returned by
/// [`enter`](Self::enter) is held. To use a node from other runtimes and threads, call
/// [`set_default`](Self::set_default).
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// struct Greeter;
///
/// #[noex::server]
/// impl Greeter {
///     fn init() -> Self {
///         Self
///     }
///
///     #[call]
///     fn greet(&self, name: String) -> String {
///         format!("Hello {name}")
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let node = Node::start_local().await;
/// assert_eq!(node.id().name(), "local");
///
/// let greeter = Greeter::start(()).await?;
/// assert_eq!(greeter.greet("Ann".into()).await?, "Hello Ann");
/// assert_eq!(node.failure(), None);
///
/// // Only needed if the program has jobs with long steps. Returns immediately here.
/// node.finish_steps(std::time::Duration::from_secs(60)).await;
/// node.stop().await;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Node(Arc<Inner>);

struct Inner {
    local: LocalNode,
    cluster: Cluster,
    registry: Arc<Registry>,
    #[cfg(feature = "observe")]
    observer: tokio::sync::OnceCell<Observer>,
    stopping: Mutex<bool>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.local.unset_default();
        // Kill the processes explicitly, because they would keep the `LocalNode` alive forever.
        self.local.kill_processes();
        stop_watching_memory(&self.local);
        if let Ok(store) = Store::of(&self.local) {
            store.abort();
        }
    }
}

/// A future whose code is compiled with this crate. The code of an `async fn` is compiled with each
/// program that awaits it, together with the code of all servers that it starts.
type Compiled<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Attached to a [`LocalNode`], so that [`Node::current`] finds its [`Node`]. Weak, because a node
/// contains its `LocalNode`, and would otherwise keep itself alive.
struct WeakNode(Weak<Inner>);

impl Node {
    /// Starts a node without networking in the current tokio runtime.
    ///
    /// A local node has no port, no configuration and no peers. All single-node features work,
    /// including [`Global`](crate::Global) names and groups.
    ///
    /// # Examples
    /// This unit test runs a server with a paused clock, which requires tokio's `test-util`
    /// feature:
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    ///
    /// struct Quota {
    ///     left: u32,
    /// }
    ///
    /// #[noex::server]
    /// impl Quota {
    ///     fn init(cx: &mut Context<Self>) -> Self {
    ///         cx.cast_interval(Duration::from_secs(60), || QuotaCast::Refill);
    ///         Self { left: 1 }
    ///     }
    ///
    ///     #[call]
    ///     fn try_use(&mut self) -> bool {
    ///         let is_allowed = self.left > 0;
    ///         self.left = self.left.saturating_sub(1);
    ///         is_allowed
    ///     }
    ///
    ///     #[cast]
    ///     fn refill(&mut self) {
    ///         self.left = 1;
    ///     }
    /// }
    ///
    /// # /* A doc test does not run test functions, so `main` calls this one.
    /// #[tokio::test(start_paused = true)]
    /// # */
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// async fn a_quota_is_refilled_after_a_minute() {
    ///     let _node = Node::start_local().await;
    ///     let quota = Quota::start(()).await.unwrap();
    ///     assert_eq!(quota.try_use().await, Ok(true));
    ///     assert_eq!(quota.try_use().await, Ok(false));
    ///
    ///     tokio::time::sleep(Duration::from_secs(61)).await; // returns immediately
    ///     assert_eq!(quota.try_use().await, Ok(true));
    /// }
    /// # fn main() { a_quota_is_refilled_after_a_minute() }
    /// ```
    pub async fn start_local() -> Self {
        Self::start_alone(LocalNode::start).await
    }

    /// Like [`start_local`](Self::start_local), but intended for libraries that use noex
    /// internally.
    ///
    /// A private node is the current node only in its own processes, inside
    /// [`within`](Self::within), and while the guard returned by [`enter`](Self::enter) is held.
    /// The program's own node therefore remains the runtime's current node.
    ///
    /// You can leave out `within` inside that node's servers, and for calls through a `ServerRef`.
    /// Names are looked up on the sender's node, so a callback of the program that a private node's
    /// server runs doesn't find the program's names and entities. Remember `Node::current()` in
    /// your constructor, and if there is such a node, run the callback `within` it.
    ///
    /// A node costs far more than a task: it starts a thread briefly, and keeps about eight tasks
    /// and 90 kB. If a program creates many handles, start the node once in a client or a builder,
    /// and start each server with `.on(&node)`.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let program = Node::start_local().await;
    /// let library = Node::start_private().await;
    /// library.within(async { Agent::start(|| 0_u32).name("cache").await }).await?;
    /// assert!(library.local().whereis("cache").is_some());
    /// assert!(program.local().whereis("cache").is_none());
    ///
    /// let _entered = library.enter();
    /// let current = Node::current().ok_or("no current node")?;
    /// assert!(current.local().whereis("cache").is_some());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn start_private() -> Self {
        Self::start_alone(LocalNode::start_private).await
    }

    /// Like [`start_local`](Self::start_local), for synchronous code. The node's servers run on
    /// `runtime`, which needs its timers enabled.
    ///
    /// This function does not wait for the runtime, so you can also call it in one of the runtime's
    /// own tasks. A current-thread runtime only runs the servers while it is in `block_on`.
    ///
    /// Outside of `runtime`, the node only becomes the current node through
    /// [`set_default`](Self::set_default), [`within`](Self::within) or [`enter`](Self::enter).
    ///
    /// # Panics
    /// Panics if the operating system can't start a thread.
    ///
    /// # Examples
    /// See [`set_default`](Self::set_default).
    #[must_use = "the node stops when it is dropped"]
    pub fn start_local_on(runtime: &Handle) -> Self {
        Self::start_now(runtime, Box::pin(Self::start_local()))
    }

    /// Like [`start_local_on`](Self::start_local_on), for a [private](Self::start_private) node.
    ///
    /// # Panics
    /// Panics if the operating system can't start a thread.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    /// use tokio::runtime::Handle;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let library = Node::start_private_on(&Handle::current());
    /// assert!(Node::current().is_none());
    /// library.within(async { Agent::start(|| 0_u32).name("cache").await }).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use = "the node stops when it is dropped"]
    pub fn start_private_on(runtime: &Handle) -> Self {
        Self::start_now(runtime, Box::pin(Self::start_private()))
    }

    fn start_now(runtime: &Handle, mut starting: Compiled<'_, Self>) -> Self {
        let start = || {
            let _inside = runtime.enter();
            match starting
                .as_mut()
                .poll(&mut Context::from_waker(Waker::noop()))
            {
                Poll::Ready(node) => node,
                Poll::Pending => unreachable!("the `init` of a node's own servers does not wait"),
            }
        };
        // On the caller's thread, a start can be pending: its task may have used up tokio's budget,
        // or be deep in nested starts. A new thread has no such state.
        thread::scope(|scope| scope.spawn(start).join())
            .unwrap_or_else(|panic| resume_unwind(panic))
    }

    async fn start_alone(start: fn(NodeId) -> LocalNode) -> Self {
        let id = NodeId::new("local", "localhost", 1).expect("this id is valid");
        let local = start(id);
        let registry = task::within(&local, start_servers(&local)).await;
        Self::new(local.clone(), registry, Cluster::alone(&local))
    }

    /// Starts a node in the current tokio runtime. The node then begins joining its cluster.
    ///
    /// <span class="stab portability">Requires the `cluster` feature (on by default)</span>
    ///
    /// Use [`Cluster::running`] to wait until the node has joined and has learned the names and
    /// groups registered on the other nodes. If the [advertised address](ClusterConfig::advertise)
    /// depends on the seeds, `start` first resolves the seeds, which can take a few seconds.
    ///
    /// Regardless of `config`, the node reads its initial [share of the entity
    /// keys](Self::set_share) from `NOEX_SHARE`, and its initial [memory
    /// limit](Self::set_memory_limit) from `NOEX_MEMORY_LIMIT`.
    ///
    /// # Errors
    /// Returns a [`BindError`] if the configuration, `NOEX_SHARE` or `NOEX_MEMORY_LIMIT` is
    /// invalid, or if the port can't be bound.
    ///
    /// # Examples
    /// See [`Cluster`].
    #[cfg(feature = "cluster")]
    pub async fn start(config: ClusterConfig) -> Result<Self, BindError> {
        let share = Share::from_env().map_err(ConfigError::Share)?;
        let memory_limit = memory_limit_from_env().map_err(|(value, error)| ConfigError::Form {
            place: MEMORY_LIMIT_VARIABLE.into(),
            value,
            rule: error.rule(),
        })?;
        let bound = Cluster::bind_after_lookup(config, store_addrs()).await?;
        let local = LocalNode::start(bound.node_id().clone());
        local.extend(Arc::new(ClusterName(bound.cluster_name().into())));
        let registry = start_servers(&local).await;
        registry.set_counted(bound.counts_in_partition());
        if bound.is_first() {
            registry.set_first();
        }
        let scope = if bound.has_store_seed() {
            Some(JoinScope::All)
        } else if bound.is_first() {
            Some(JoinScope::SameServers)
        } else {
            None
        };
        let join_timeout = bound.join_timeout();
        let cluster = bound.start_with_sync(&local, Arc::clone(&registry).initial_sync());
        let node = Self::new(local, registry, cluster);
        node.set_share(share);
        node.set_memory_limit(memory_limit);
        if let Some(scope) = scope {
            join_by_store(&node, scope, join_timeout);
        }
        Ok(node)
    }

    pub(crate) fn new(local: LocalNode, registry: Arc<Registry>, cluster: Cluster) -> Self {
        let inner = Arc::new(Inner {
            local,
            cluster,
            registry,
            #[cfg(feature = "observe")]
            observer: tokio::sync::OnceCell::new(),
            stopping: Mutex::new(false),
        });
        let weak = WeakNode(Arc::downgrade(&inner));
        inner.local.extend(Arc::new(weak));
        inner.local.extend(Arc::new(noex_durable::OUTSIDE_CAUSES));
        inner.local.extend(Arc::new(noex_placement::EXIT_CAUSES));
        if cfg!(feature = "observe") {
            inner.local.extend(Arc::new(DurableType::catalog()));
        }
        let weak = Arc::downgrade(&inner);
        inner.local.vitals().on_failure(move || {
            if let Some(inner) = weak.upgrade() {
                crate::failure::stop_failed(Self(inner));
            }
        });
        Self(inner)
    }

    /// Returns the node that the running code belongs to, if there is one.
    ///
    /// noex uses the first node that it finds in this list:
    ///
    /// 1. The innermost of these: the node of the running server, of `noex::spawn`, of `within`, or
    ///    of `enter`.
    /// 2. The node of the tokio runtime. If the runtime has several nodes, the lookup fails, unless
    ///    the runtime is that of `#[noex::main]`, which uses its own node.
    /// 3. The default node.
    ///
    /// # Examples
    /// See [`start_private`](Self::start_private).
    #[must_use]
    pub fn current() -> Option<Self> {
        let weak = LocalNode::current()?.extension::<WeakNode>()?;
        weak.0.upgrade().map(Self)
    }

    /// Makes this node the program's *default node*, which serves all code that finds no other
    /// node: other tokio runtimes, such as the workers of actix-web, other executors, and plain
    /// threads. Servers still run on the node's own runtime.
    ///
    /// A runtime that has a node keeps using that node, and one with several nodes still has no
    /// current node. The node stays the default until it stops or its last handle is dropped.
    ///
    /// Call this method in `main` only. The tests of a crate share one OS process, and so would
    /// share the default node.
    ///
    /// noex's futures and streams work on any executor, because they use the timers of the node's
    /// runtime if the caller has no tokio runtime. There are two exceptions. `Node::start`,
    /// `start_local` and `start_private` must be awaited on the runtime that will run the node.
    /// Outside tokio, the methods of a `Store` panic unless there is a current node.
    ///
    /// # Errors
    /// Returns a [`SetDefaultError`] if another running node is the default, or if this node is
    /// private, belongs to a test cluster, or has stopped. Repeating the call is not an error.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    /// # struct Counter(u64);
    /// # #[noex::server]
    /// # impl Counter {
    /// #     fn init(start: u64) -> Self { Self(start) }
    /// #     #[call] fn get(&self) -> u64 { self.0 }
    /// # }
    ///
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let runtime = tokio::runtime::Runtime::new()?;
    /// let node = Node::start_local_on(runtime.handle());
    /// node.set_default()?;
    ///
    /// let other = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    /// other.block_on(async { Counter::start(7).name("counter").await })?;
    /// assert_eq!(noex::blocking::call(Counter::at("counter"), CounterCall::Get), Ok(7));
    /// # Ok(())
    /// # }
    /// ```
    pub fn set_default(&self) -> Result<(), SetDefaultError> {
        self.0.local.set_default()
    }

    /// Makes this node the thread's current node until the guard is dropped.
    ///
    /// Use `enter` in synchronous code that needs a private node, or one of several nodes. In async
    /// code, use [`within`](Self::within): a guard that is held across an `.await` also applies to
    /// the other tasks of the thread. If the program has only one node, call
    /// [`set_default`](Self::set_default) instead.
    ///
    /// Guards can be dropped in any order. The newest remaining guard determines the current node.
    /// A server always runs on its own node, whatever the thread has entered.
    ///
    /// # Examples
    /// See [`start_private`](Self::start_private).
    #[must_use = "the node is current while the guard lives"]
    pub fn enter(&self) -> EnterGuard {
        self.0.local.enter()
    }

    /// Runs `future` with this node as the current node. Unlike holding the guard returned by
    /// [`enter`](Self::enter), this does not affect other tasks while the future is pending.
    ///
    /// A task spawned with `tokio::spawn` does not inherit the current node. Use
    /// [`spawn`](crate::spawn) instead.
    ///
    /// If you call `within` from the handler of a durable server that belongs to a different node,
    /// casts made inside `future` are sent without waiting for that handler's commit.
    ///
    /// # Examples
    /// See [`start_private`](Self::start_private).
    pub async fn within<F: IntoFuture>(&self, future: F) -> F::Output {
        let is_other = LocalNode::current().is_some_and(|node| node.pid() != self.local().pid());
        let mut future = pin!(task::within(self.local(), async { future.await }));
        if is_other {
            // A cast that waited for the caller's commit would be looked up on the caller's node.
            return poll_fn(|cx| effects::immediately(|| future.as_mut().poll(cx))).await;
        }
        future.await
    }

    /// Returns this node's ID.
    ///
    /// # Examples
    /// See [`Node`].
    #[must_use]
    pub fn id(&self) -> &NodeId {
        self.0.local.id()
    }

    /// Returns the part of this node that runs its processes.
    #[must_use]
    pub fn local(&self) -> &LocalNode {
        &self.0.local
    }

    /// Returns this node's handle to the cluster.
    ///
    /// <span class="stab portability">Requires the `cluster` feature (on by default)</span>
    ///
    /// # Examples
    /// See [`Cluster`].
    #[cfg(feature = "cluster")]
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.0.cluster
    }

    /// Returns the registry of cluster-wide names and groups.
    ///
    /// # Examples
    /// See [`Registry`].
    #[must_use]
    pub fn registry(&self) -> &Registry {
        &self.0.registry
    }

    /// Returns this node's observer, which provides the node's health checks and metrics. The
    /// observer starts the first time you call this method. From then on, calls to servers are
    /// counted, and problems such as slow handlers are logged.
    ///
    /// <span class="stab portability">Requires the `observe` feature</span>
    ///
    /// # Panics
    /// Panics if the node already has an observer that was started with [`Observer::start`], or if
    /// the operating system can't start a thread.
    ///
    /// # Examples
    /// See [the `observe` module](crate::observe).
    #[cfg(feature = "observe")]
    pub async fn observer(&self) -> Observer {
        let start = || start_observer(self);
        self.0
            .observer
            .get_or_try_init(start)
            .await
            .expect("the node has no other observer")
            .clone()
    }

    /// Opens the [store](crate::store) for this node's durable servers, creating the store's file
    /// or tables if necessary. Call this before you start a durable server or a distributed
    /// supervisor.
    ///
    /// `url` has the form `file:data.redb` or `postgres://user:password@host/database`. The second
    /// form requires the `postgres` feature. The store is closed when the node [stops](Self::stop).
    ///
    /// If the node's seeds include `store`, this method also waits up to `join_timeout` for the
    /// node to join the other nodes that use the same store.
    ///
    /// <span class="stab portability">Requires the `store` or `postgres` feature</span>
    ///
    /// # Errors
    /// - [`StoreError::Invalid`] if the URL is not valid, or if the node already has a store.
    /// - [`StoreError::Unavailable`] if the file is in use or can't be written, or if the database
    ///   does not accept the connection. This method does not retry. The only case in which it
    ///   waits is when [two database servers could each be the
    ///   primary](crate::guide::postgresql_failover).
    /// - [`StoreError::Damaged`] if a corrupt page is found while reading the file at startup.
    ///
    /// # Examples
    /// See [the `store` module](crate::store).
    #[cfg(feature = "store")]
    pub async fn open_store(&self, url: &str) -> Result<Store, StoreError> {
        if Store::of(self).is_ok() {
            return Err(StoreError::Invalid("this node already has a store".into()));
        }
        open_store(self.local(), url).await
    }

    /// Limits this node to a fraction of the entity keys, called its [`Share`]. Use this to drain
    /// the node, or to make it the canary for a release. [`Share::OFF`] removes the limit.
    ///
    /// This method returns immediately. Entities then move between nodes, taking their state and
    /// mailbox with them. Entities that are not movable stay where they are until they stop.
    ///
    /// Setting a share of any size also makes the node hand over its job queues to other nodes,
    /// along with any children of distributed supervisors that rebalancing is allowed to move.
    /// However, if some work can't run on any node without a share, this node still runs it.
    ///
    /// The share is not persisted. At startup, a cluster node reads its share from `NOEX_SHARE`.
    ///
    /// # Examples
    /// See [`set_memory_limit`](Self::set_memory_limit).
    pub fn set_share(&self, share: Share) {
        noex_placement::set_share(self.local(), share);
    }

    /// Returns this node's [share of the entity keys](Self::set_share).
    ///
    /// # Examples
    /// See [`set_memory_limit`](Self::set_memory_limit).
    #[must_use]
    pub fn share(&self) -> Share {
        noex_placement::share_of(self.local())
    }

    /// Keeps this program's memory usage below `limit`, as far as that is possible by limiting the
    /// number of running durable entities.
    ///
    /// When memory usage is near the limit, a durable entity can only start after an idle entity
    /// has stopped. Messages to the new entity wait until then. If a call times out before there is
    /// room for the entity, the call fails with
    /// [`CallError::TooManyEntities`](crate::CallError::TooManyEntities), and its handler has not
    /// run. The memory limit never stops or rejects an entity that has clients or that is not
    /// durable.
    ///
    /// The default is [`MemoryLimit::AUTO`], under which no message waits and no call fails.
    ///
    /// A node started by [`start`](Self::start) or [`#[noex::main]`](macro@crate::main) reads its
    /// initial limit from `NOEX_MEMORY_LIMIT`. Memory usage is only measured on Linux. The limit
    /// has no effect on other systems, or in tests with a paused clock.
    ///
    /// # Examples
    /// ```
    /// use noex::{MemoryLimit, Node, Share};
    ///
    /// # #[tokio::main(flavor = "current_thread")] async fn main() {
    /// let node = Node::start_local().await;
    /// node.set_memory_limit(MemoryLimit::percent(80.0));
    /// assert_eq!(node.memory_limit(), MemoryLimit::percent(80.0));
    ///
    /// // You can also limit the node to a share of the entity keys.
    /// assert_eq!(node.share(), Share::OFF);
    /// node.set_share(Share::percent(5.0));
    /// assert_eq!(node.share(), Share::percent(5.0));
    /// # }
    /// ```
    pub fn set_memory_limit(&self, limit: MemoryLimit) {
        noex_placement::set_memory_limit(self.local(), limit);
    }

    /// Returns the [memory limit](Self::set_memory_limit) of this node.
    ///
    /// # Examples
    /// See [`set_memory_limit`](Self::set_memory_limit).
    #[must_use]
    pub fn memory_limit(&self) -> MemoryLimit {
        noex_placement::memory_limit_of(self.local())
    }

    /// Returns the reason why this node failed, or `None` if it has not failed. A node fails when
    /// one of noex's essential internal tasks dies.
    ///
    /// A failed node [stops](Self::stop) itself, so that other nodes take over its entity keys.
    /// `/livez` and `/readyz` return 503, and [`shutdown_signal`](crate::shutdown_signal)
    /// completes. Under [`#[noex::main]`](macro@crate::main), the program exits with code 1. A
    /// program that doesn't use the macro should await `stop`, and then either exit or start a new
    /// node.
    ///
    /// # Examples
    /// See [`Node`].
    #[must_use]
    pub fn failure(&self) -> Option<ExitReason> {
        Some(self.local().vitals().failure()?.reason.clone())
    }

    /// Waits until the node has joined its cluster, or runs alone.
    pub(crate) async fn running(&self) {
        self.0.cluster.running().await;
    }

    /// Changes the status to `stopping`, which readiness checks read. The node still serves calls.
    pub(crate) fn prepare_stop(&self) {
        noex_gen_server::connections::Counts::of(self.local()).note_shutdown();
        self.0.cluster.prepare_stop();
    }

    /// Lets running jobs finish their current step before you [stop](Self::stop) the node. If you
    /// only call `stop`, a step is interrupted after about 9 s.
    ///
    /// Once you call this method, this node no longer starts jobs, so new jobs start on other
    /// nodes. Each running job continues until it has stored the result of its next step, and then
    /// resumes on another node.
    ///
    /// Returns once no job attempt is running on this node, or once `limit` has elapsed. You should
    /// then stop the node. Under [`#[noex::main]`](macro@crate::main), set `NOEX_JOB_STOP_TIMEOUT`
    /// instead of calling this method.
    ///
    /// # Examples
    /// See [`Node`].
    pub async fn finish_steps(&self, limit: Duration) {
        noex_core::info!(node = %self.id(), ?limit, "waiting for the running steps of jobs");
        let finishing = pin!(async { timeout(limit, finish_steps(self.local())).await });
        if runtime::lend_to(self.local(), finishing).await.is_err() {
            report!(
                warn,
                self.local(),
                EventKind::UncleanStop,
                ?limit,
                "steps of jobs not finished in time: the stop continues, and may interrupt them"
            );
        }
    }

    /// Stops the node gracefully, and tells the other nodes that it is leaving.
    ///
    /// The program keeps running. To make it exit, call
    /// [`request_shutdown`](crate::request_shutdown).
    ///
    /// The node moves its entities, jobs and [distributed children](crate::DistributedSupervisor) to
    /// other nodes. It then refuses new calls from other nodes with
    /// [`CallError::Draining`](crate::CallError::Draining), and lets the calls in flight finish. The
    /// [application](crate::run_application) stops next, and then the other servers, newest first.
    /// Each server handles its queued messages, and runs `terminate`.
    ///
    /// The shutdown takes at most 20 s, or 24 s if other work has delayed an application's tree. A
    /// server is killed earlier if it makes no progress for 5 s.
    ///
    /// If a call to a [`Global`](crate::Global) name is rejected during the shutdown, the call
    /// waits until another node takes over the name.
    ///
    /// If `stop` is called concurrently, the later calls wait for the first to finish.
    ///
    /// # Hung servers and children
    /// Servers that hang in their handlers at the same time share the 5 s. A `terminate` that hangs
    /// looks like a slow one, so each gets its own 5 s at first. Once a tree has lost 10 s to hung
    /// servers, a further `terminate` gets 0.1 s if a server of its type has hung, and otherwise at
    /// most half of the time left.
    ///
    /// Owned children stop before their parent's exit is announced. If the parent is killed at a
    /// time limit, they get one more second together. A linked child stops after its parent, in the
    /// time that the other servers leave. It is killed 4 s before the deadline. If the node has a
    /// store to close, the child is killed 8 s before the deadline, but gets at least a third of
    /// the time that is left until 3 s before it.
    ///
    /// # Cancel safety
    /// Dropping the future does not undo completed steps. Call `stop` again to resume the shutdown.
    pub async fn stop(&self) {
        self.log_that_program_continues();
        stop(self, Instant::now()).await;
    }

    /// Like [`stop`](Self::stop), with a deadline that counts from the time `asked`.
    pub(crate) async fn stop_since(&self, asked: Instant) {
        stop(self, asked).await;
    }

    /// Gives up the store, leaves the cluster and kills all processes, without a handover.
    pub(crate) async fn abort(&self) {
        if let Ok(store) = Store::of(self) {
            store.abort();
        }
        Cluster::stop(&self.0.cluster).await;
        self.local().unset_default();
        self.local().kill_processes();
    }

    /// Logs before the steps, because they may end the process that has called `stop`.
    fn log_that_program_continues(&self) {
        // Only the node of `#[noex::main]` has this extension.
        if self.local().extension::<RootFailure>().is_some() {
            noex_core::info!(
                node = %self.id(),
                "`Node::stop` called: the program continues without its node; to end the program, \
                 call `noex::request_shutdown`"
            );
        }
    }

    /// Waits until no call of [`stop`](Self::stop) is in progress.
    pub(crate) async fn until_not_stopping(&self) {
        if self.0.stopping.try_lock().is_err() {
            drop(self.0.stopping.lock().await);
        }
    }

    async fn stop_in_steps(&self, asked: Instant) {
        let mut stopped = self.0.stopping.lock().await;
        if *stopped {
            return;
        }
        let Inner {
            local,
            cluster,
            registry,
            ..
        } = &*self.0;

        log_step!(
            self,
            calls = local.calls_in_flight(),
            "stopping node: handing over its names"
        );
        self.prepare_stop();
        local.begin_stop(asked);
        Spawner::withdraw(local);
        noex_placement::interrupt_starts(local);
        let earlier_kills = local.overdue_kills();
        let is_handed_over = hand_over_by(local).await;
        tokio::select! {
            biased;
            () = wait_for_steps(local) => {}
            () = local.until_stop_time(StopMark::Handover) => {}
        }
        if timeout(NAMES_TIMEOUT, registry.drain()).await.is_err() {
            // Nothing is lost, and a node that stays silent is reported as down.
            noex_core::info!(
                node = %self.id(),
                "name handover not confirmed by all nodes: calls from the others may be refused"
            );
        }

        log_step!(self, "refusing new calls, waiting for calls in flight");
        local.drain();
        let patience = local.stop_budget().patience();
        let calls_timeout = stop_budget::calls_timeout(time_left(local), patience);
        let application = ApplicationServer::of(local);
        let quiet = async {
            if let Some(application) = &application {
                prepare_application(application).await;
            }
            local.drained().await;
        };
        let last_moves = async {
            if !is_handed_over {
                hand_over_children(local, calls_timeout).await;
            }
        };
        let (waited, ()) = tokio::join!(timeout(calls_timeout, quiet), last_moves);
        if waited.is_err() {
            let calls = local.calls_in_flight();
            report!(
                warn, local, EventKind::UncleanStop, node = %self.id(), calls,
                "calls still in flight: stopping the servers anyway; unanswered calls will fail"
            );
        }

        log_step!(self, "releasing names and stopping servers");
        registry.unregister_all();
        if let Some(application) = application {
            stop_application(local, &application).await;
        }

        stop_processes(local).await;
        stop_watching_memory(local);
        if let Ok(store) = Store::of(local) {
            let limit = stop_budget::store_timeout(time_left(local), patience);
            store.close(limit).await;
        }

        let killed = local.overdue_kills() - earlier_kills;
        log_step!(self, killed, "servers stopped: leaving the cluster");
        pass_on_events(self);
        cluster.stop().await;
        // Until here, a task that publishes must find the node, which reports the gap.
        local.leave_runtime();
        local.flush_log();
        log_step!(self, "node stopped");
        *stopped = true;
    }
}

/// Returns the limit in `NOEX_MEMORY_LIMIT`. An error has the value.
pub(crate) fn memory_limit_from_env() -> Result<MemoryLimit, (String, MemoryLimitError)> {
    match setting::variable(MEMORY_LIMIT_VARIABLE) {
        Ok(Some(text)) => text.parse().map_err(|error| (text, error)),
        Ok(None) => Ok(MemoryLimit::AUTO),
        Err(_not_text) => Err((String::new(), MemoryLimitError::Malformed)),
    }
}

/// Starts the servers that each node needs, the registry and the spawner. Returns the registry.
#[inline(never)]
pub(crate) fn start_servers(node: &LocalNode) -> Compiled<'_, Arc<Registry>> {
    Box::pin(async move {
        let registry = Registry::start(node).await;
        route_children(node);
        Spawner::start(node)
            .await
            .expect("a new node has no other spawner");
        registry.expect("a new node has no other registry")
    })
}

/// Lets the store of `node`, once it is open, introduce the nodes in it to the cluster.
#[cfg(feature = "cluster")]
fn join_by_store(node: &Node, scope: JoinScope, join_timeout: Duration) {
    let weak = Arc::downgrade(&node.0);
    let joiner = Joiner::new(scope, join_timeout, move |id, creation| {
        if let Some(node) = weak.upgrade() {
            node.cluster.introduce(id, creation);
        }
    });
    node.local().extend(Arc::new(joiner));

    if scope != JoinScope::All {
        return;
    }
    let weak = Arc::downgrade(&node.0);
    // A panic only loses log lines.
    drop(task::spawn(node.local(), async move {
        sleep(join_timeout.max(STORE_SEED_DELAY)).await;
        if let Some(node) = weak.upgrade()
            && !Store::of(&node.local).is_ok_and(|store| store.backend().is_shared())
        {
            report!(
                warn,
                node.local,
                EventKind::BadSetting,
                "the seed `store` finds no nodes without PostgreSQL; set NOEX_STORE to its URL"
            );
        }
    }));
}

#[cfg(feature = "observe")]
#[inline(never)]
fn start_observer(node: &Node) -> Compiled<'_, Result<Observer, crate::StartError>> {
    Box::pin(Observer::start(node.local(), node.cluster().clone()))
}

/// Lets the neighbours report the last events of this node, which no scrape may have seen.
#[cfg(feature = "observe")]
fn pass_on_events(node: &Node) {
    if let Some(observer) = node.0.observer.get() {
        observer.pass_on_events();
    }
}

#[cfg(not(feature = "observe"))]
const fn pass_on_events(_node: &Node) {}

/// Looks up the database in `NOEX_STORE`. A node needs its own address before it opens its store.
#[cfg(all(feature = "cluster", feature = "store"))]
#[inline(never)]
fn store_addrs() -> Compiled<'static, Vec<std::net::IpAddr>> {
    Box::pin(async {
        match setting::variable("NOEX_STORE") {
            Ok(Some(url)) => noex_store::host_addrs(&url).await,
            // Opening the store reports the error.
            Ok(None) | Err(_) => Vec::new(),
        }
    })
}

#[cfg(all(feature = "cluster", not(feature = "store")))]
fn store_addrs() -> std::future::Ready<Vec<std::net::IpAddr>> {
    std::future::ready(Vec::new())
}

#[cfg(feature = "store")]
#[inline(never)]
fn open_store<'a>(node: &'a LocalNode, url: &'a str) -> Compiled<'a, Result<Store, StoreError>> {
    let opening = Box::pin(async move {
        let backend = runtime::inside(node.runtime(), Box::pin(noex_store::open(url))).await?;
        Store::open(node, backend).await
    });
    Box::pin(runtime::lend_to(node, opening))
}

#[inline(never)]
fn stop(node: &Node, asked: Instant) -> Compiled<'_, ()> {
    let steps: Compiled<'_, ()> = Box::pin(async move {
        tokio::select! {
            biased;
            () = node.stop_in_steps(asked) => {}
            () = node.local().watch_entity_progress() => {}
            () = log_running_entities(node.local()) => {}
        }
    });
    // A test may stop one node from another one. The steps must not go through the network then.
    if noex_core::process::is_across_test_network(|| node.local()) {
        return Box::pin(task::within(node.local(), steps));
    }
    Box::pin(runtime::lend_to(node.local(), steps))
}

/// Logs at intervals which entities still run on a node that stops. Never completes.
async fn log_running_entities(node: &LocalNode) {
    loop {
        sleep(PROGRESS_INTERVAL).await;
        let advice = if Store::of(node).is_ok_and(|store| store.is_stalled(PROGRESS_INTERVAL / 2)) {
            "the store is slow or unavailable, and durable entities wait for it"
        } else {
            "if this lasts, look at their `init` and their handlers"
        };
        for table in node.all_tables() {
            let mut first_key = None;
            table.for_each(&mut |_, key, _| {
                first_key.get_or_insert_with(|| key.clone());
            });
            if let Some(key) = first_key {
                let key = format!("{key:?}");
                noex_core::info!(
                    entity = table.name(), count = table.running(), key = %Escaped(&key),
                    "still stopping: entities have not ended yet; {advice}"
                );
            }
        }
    }
}

/// Returns the time until the remaining processes are killed.
fn time_left(node: &LocalNode) -> Duration {
    node.stop_time_left(StopMark::Servers)
}

/// Runs `work`, but not beyond `mark`.
async fn until(node: &LocalNode, mark: StopMark, work: impl Future<Output = ()>) {
    tokio::select! {
        biased;
        () = work => {}
        () = node.until_stop_time(mark) => {}
    }
}

/// The application limits the time of its tree. This only keeps its hooks from using up that of the
/// other servers.
async fn stop_application(node: &LocalNode, application: &ServerRef<ApplicationServer>) {
    let began = Instant::now();
    let missing = TREE_TIME.saturating_sub(node.stop_time_left(StopMark::Trees));
    let lend = |time| node.plan_stop(node.stop_budget().with_late_tree(time));
    lend(missing);

    let stop = application.stop().reason(ExitReason::Shutdown);
    let overdue = until(node, StopMark::Servers, async {
        tokio::join!(node.until_stop_time(StopMark::Trees), sleep(TREE_TIME_MIN));
        sleep(STOP_HOOK_RESERVE).await;
    });
    let stopped = tokio::select! {
        biased;
        stopped = stop.timeout(Duration::MAX).into_future() => stopped,
        () = overdue => Err(crate::CallError::Timeout),
    };
    // Servers that hang don't get what the tree has left.
    lend(missing.min(began.elapsed()));
    if let Err(error) = stopped {
        report!(
            warn, node, EventKind::UncleanStop, node = %node.id(), %error,
            "application did not stop gracefully: stopping the remaining processes"
        );
    }
}

/// Stops the remaining processes. The registry ends last, because the tables need it.
async fn stop_processes(node: &LocalNode) {
    let patience = node.stop_budget().patience();
    let has_store = Store::of(node).is_ok();
    let kept = node.whereis(Registry::SERVER_NAME);
    node.stop_servers_except(kept).await;
    // Linked children may still need the entities, so they come first if there is time.
    let orphans = node.wait_for_orphans(patience, Duration::MAX);
    until(node, StopMark::Orphans, orphans).await;
    // A call that comes back from an entity that has moved needs the tables.
    until(node, StopMark::Orphans, open_calls::answered(node)).await;
    close_tables(node).await;

    let limit = stop_budget::publishing_timeout(time_left(node));
    if let Some(registry) = Registry::of(node)
        && kept.is_some()
        && timeout(limit, registry.finish_publishing()).await.is_err()
    {
        report!(
            warn,
            node,
            EventKind::UncleanStop,
            "another node has not confirmed the last published values: its readers can miss them"
        );
    }

    let limit = stop_budget::last_orphans_timeout(time_left(node), has_store);
    node.wait_for_orphans(patience, limit).await;

    // Other nodes skip the calls of a node that has left.
    let limit = stop_budget::last_orphans_timeout(time_left(node), has_store);
    open_calls::finish(node, limit).await;

    let limit = stop_budget::registry_timeout(time_left(node));
    node.stop_processes_except(None, patience, limit).await;
    node.flush_log();
}

/// Passes the remaining entities and the waiting messages to other nodes, and drops the rest.
async fn close_tables(node: &LocalNode) {
    let close = async || {
        let closing = node
            .all_tables()
            .map(|table| task::within(node, table.close(node)));
        closing.collect::<JoinSet<()>>().join_all().await;
    };
    let close_twice = async {
        close().await;
        let deadline = Instant::now() + HELD_TIMEOUT;
        while noex_gen_server::durable::has_held_casts(node) && Instant::now() < deadline {
            sleep(HELD_CHECK_INTERVAL).await;
        }
        // An entity of one type may have sent its last messages to those of another type.
        close().await;
    };

    until(node, StopMark::Tables, close_twice).await;
    node.all_tables().for_each(|table| table.abandon(node));
}

async fn prepare_application(application: &ServerRef<ApplicationServer>) {
    if let Err(error) = ApplicationServer::prepare_stop(application).await {
        report!(
            warn, EventKind::UncleanStop,
            %error, "prep_stop of the application did not finish: stopping anyway"
        );
    }
}

impl AsRef<LocalNode> for Node {
    fn as_ref(&self) -> &LocalNode {
        self.local()
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Node({})", self.id())
    }
}
