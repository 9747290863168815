//! `Cluster`: the membership of a node in a cluster.

use std::net::{IpAddr, TcpListener};
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::process::shielded;
use noex_core::runtime;
use noex_core::stop_budget::CLUSTER_TIMEOUT;
use noex_core::task::spawn_on;
use noex_core::{CallError, Creation, LocalNode, NodeDownReason, NodeId, Peer, WeakNode, report};
use parking_lot::RwLock;
use tokio::runtime::Handle;

use crate::address;
use crate::address::BindError;
use crate::config::{Advertise, ClusterConfig, ConfigError, SecretRules, ValidConfig};
use crate::event::{ClusterEvent, Events, Subscription};
use crate::net::{
    Command, Identity, InitialSync, Limits, SecretWatch, Thread, ThreadParts, log_guessed_host,
    log_start, log_status,
};
use crate::node_info::{NodeInfo, SessionStats, Snapshot, Stats};
use crate::node_info_server::{self, NodeInfoServer};
use crate::proto::membership::Status;
use crate::proto::paths::PathFault;
use crate::router::ClusterRouter;
use crate::secret::{Secret, StaticKey};
use crate::seed_routes::SeedRoutes;
use crate::view::View;

/// How long a node waits at most for seeds that have no addresses yet, before it chooses its own
/// address. It answers no health checks meanwhile.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(10);

/// A bound port, and the node id that results from it.
///
/// A node's id contains its port, so the port is bound before the node is started.
#[derive(Debug)]
pub struct BoundCluster {
    config: ValidConfig,
    listener: TcpListener,
    node_id: NodeId,
    /// Whether the host in the id may be in a network that the other nodes don't share.
    is_host_guessed: bool,
}

/// A handle to a node's membership in a cluster. Cheap to clone.
///
/// <span class="stab portability">Requires the `cluster` feature (on by default)</span>
///
/// [`stop`](Self::stop) leaves the cluster gracefully. If the last handle is dropped without a call
/// to `stop`, all connections close, and the other nodes treat this node as crashed.
///
/// # Examples
/// This example runs two nodes in one program. Node `b` uses the address of node `a` as its seed:
/// ```
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "multi_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let a = Node::start(ClusterConfig::new("a").port(0)).await?;
/// let b = Node::start(ClusterConfig::new("b").port(0).seed(a.id().to_string())).await?;
/// b.cluster().running().await;
/// assert_eq!(b.cluster().connected_nodes(), [a.id().clone()]);
///
/// // Disconnect from `a`, and then connect again. Both calls only start the change.
/// let mut events = b.cluster().subscribe();
/// b.cluster().disconnect(a.id());
/// while let Some(event) = events.next().await {
///     match event? {
///         ClusterEvent::NodeDown { id, .. } => b.cluster().reconnect(&id),
///         ClusterEvent::NodeUp(_) => break,
///         _ => {}
///     }
/// }
/// assert_eq!(b.cluster().connected_nodes(), [a.id().clone()]);
///
/// a.stop().await;
/// while let Some(event) = events.next().await {
///     if let ClusterEvent::NodeDown { id, reason } = event? {
///         assert_eq!(&id, a.id());
///         assert_eq!(reason.to_string(), "graceful_shutdown");
///         break;
///     }
/// }
/// b.stop().await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Cluster(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    node_id: NodeId,
    node: WeakNode,
    view: Arc<View>,
    runtime: Handle,
    started_at: Instant,
    /// `None` if the node is alone.
    thread: Option<Thread>,
    /// `None` if the node is alone, or in a simulated network.
    network: Option<Network>,
}

/// The parts that connect a node with others.
#[derive(Debug)]
struct Network {
    identity: Arc<Identity>,
    secret_rules: SecretRules,
    _secret_watch: Option<Subscription>,
    _node_info_server: NodeInfoServer,
}

impl BoundCluster {
    /// The id to start the node with.
    #[must_use]
    pub const fn node_id(&self) -> &NodeId {
        &self.node_id
    }

    /// The name of the cluster.
    #[doc(hidden)]
    #[must_use]
    pub fn cluster_name(&self) -> &str {
        &self.config.cluster_name
    }

    /// Whether the node has neither seeds nor a discovery.
    #[doc(hidden)]
    #[must_use]
    pub fn is_first(&self) -> bool {
        self.config.seeds.is_empty() && self.config.discoveries.is_empty()
    }

    /// Whether the node counts when the sides of a network partition are compared.
    #[doc(hidden)]
    #[must_use]
    pub const fn counts_in_partition(&self) -> bool {
        self.config.counts_in_partition
    }

    /// Whether `store` is among the seeds.
    #[doc(hidden)]
    #[must_use]
    pub const fn has_store_seed(&self) -> bool {
        self.config.has_store_seed
    }

    /// How long the node tries to join its cluster before it runs anyway.
    #[doc(hidden)]
    #[must_use]
    pub const fn join_timeout(&self) -> Duration {
        self.config.join_timeout
    }

    /// Joins `node` to the cluster.
    ///
    /// Messages to and from other nodes are handled on the current tokio runtime, and callbacks run
    /// there too. Everything else runs on a thread of its own.
    ///
    /// # Panics
    /// If this is called outside a tokio runtime, or if the operating system can't start a thread.
    #[must_use]
    pub fn start(self, node: &LocalNode) -> Cluster {
        self.start_with_sync(node, std::future::ready(()))
    }

    /// Like [`start`](Self::start), but a node that joins other nodes is not
    /// [running](Status::Running) before `initial_sync` has completed, or `join_timeout` has
    /// passed.
    ///
    /// The future is first polled when the node has a session with another one, and dropped when
    /// the node is running.
    ///
    /// # Panics
    /// Like [`start`](Self::start).
    #[must_use]
    pub fn start_with_sync(
        self,
        node: &LocalNode,
        initial_sync: impl Future<Output = ()> + Send + 'static,
    ) -> Cluster {
        let Self {
            config,
            listener,
            node_id,
            is_host_guessed,
        } = self;
        let runtime = Handle::current();
        log_start(&node_id, &listener, &config);
        if is_host_guessed {
            log_guessed_host(node);
        }

        let limits = Limits {
            message_size_max: config.message_size_max,
            queue_size_max: config.send_queue_size_max,
            memory_budget: config.memory_budget,
            silence_max: config.heartbeat_interval * config.miss_threshold,
        };
        let router = Arc::new(ClusterRouter::new(node.creation(), limits));
        node.attach(Arc::clone(&router) as Arc<_>);
        let view = Arc::new(View::new(router));

        let identity = Arc::new(Identity {
            local: node.clone(),
            node: node_id,
            creation: node.creation(),
            incarnation: Identity::first_incarnation(),
            static_key: StaticKey::generate(),
            keys: RwLock::new(Arc::new(config.keys.clone())),
            cluster_name: config.cluster_name.clone(),
            versions: config.versions,
            heartbeat_interval: config.heartbeat_interval,
        });

        // Read the clock before the thread starts, so that the uptime includes all the time that
        // joining takes.
        let started_at = now();

        let secret_rules = config.secret_rules.clone();
        let secret_watch = config.secret_file.clone().map(|path| {
            let rules = secret_rules.clone();
            let identity = Arc::downgrade(&identity);
            let watch = SecretWatch::new(path, rules, &config.keys, identity);
            let run = move || watch.clone().run();
            let watching = node.vitals().restarting("secret file", run);
            Subscription::new(spawn_on(&runtime, watching))
        });

        let thread = Thread::start(ThreadParts {
            config,
            listener,
            identity: Arc::clone(&identity),
            node: node.clone(),
            view: Arc::clone(&view),
            runtime: runtime.clone(),
            initial_sync: InitialSync::new(initial_sync),
        });
        let network = Network {
            identity,
            secret_rules,
            _secret_watch: secret_watch,
            _node_info_server: NodeInfoServer::start(node),
        };
        Cluster::new(node, view, runtime, started_at, Some(thread), Some(network))
    }
}

// The public constant repeats the value, because its documentation would show the hidden path.
const _: () = assert!(Cluster::STOP_TIMEOUT.as_millis() == CLUSTER_TIMEOUT.as_millis());

impl Cluster {
    /// The maximum time that [`stop`](Self::stop) can take (3 s). The cluster's thread normally
    /// exits sooner. That thread waits up to 0.5 s for connections that are still being opened, and
    /// then takes up to 2 s to leave the cluster.
    pub const STOP_TIMEOUT: Duration = Duration::from_secs(3);

    /// Returns the cluster of a node without a network. The node is running, and there are no other
    /// nodes.
    ///
    /// # Panics
    /// If this is called outside a tokio runtime.
    #[doc(hidden)]
    #[must_use]
    pub fn alone(node: &LocalNode) -> Self {
        let view = Self::view_without_network(node);
        view.enter(Status::Running);
        Self::new(node, view, Handle::current(), now(), None, None)
    }

    /// Returns the cluster of a node in a simulated network.
    #[cfg(feature = "testing")]
    pub(crate) fn in_test_network(node: &LocalNode, view: Arc<View>, thread: Thread) -> Self {
        Self::new(node, view, Handle::current(), now(), Some(thread), None)
    }

    /// Makes this node ignore the flow control windows that `peer` has granted it. Used to test how
    /// `peer` handles a node that sends too much.
    #[cfg(feature = "testing")]
    #[doc(hidden)]
    pub fn grant_itself_credit(&self, peer: Creation) {
        if let Ok(queue) = self.0.view.router.queue_of(peer) {
            queue.resize_windows(usize::MAX);
        }
    }

    fn view_without_network(node: &LocalNode) -> Arc<View> {
        let limits = Limits {
            message_size_max: 0,
            queue_size_max: 0,
            memory_budget: 0,
            silence_max: Duration::MAX,
        };
        let router = ClusterRouter::new(node.creation(), limits);
        Arc::new(View::new(Arc::new(router)))
    }

    fn new(
        node: &LocalNode,
        view: Arc<View>,
        runtime: Handle,
        started_at: Instant,
        thread: Option<Thread>,
        network: Option<Network>,
    ) -> Self {
        Self(Arc::new(Inner {
            node_id: node.id().clone(),
            node: node.downgrade(),
            view,
            runtime,
            started_at,
            thread,
            network,
        }))
    }

    /// Checks the configuration, binds the port and determines the node's id.
    ///
    /// This looks up no seeds. So unlike in `Node::start`, only the seeds that are IP addresses
    /// affect the [advertised address](ClusterConfig::advertise).
    ///
    /// # Errors
    /// [`BindError`] if the configuration is not valid or the port can't be bound.
    #[doc(hidden)]
    pub fn bind(config: ClusterConfig) -> Result<BoundCluster, BindError> {
        let config = address::validate(config)?;
        let seeds = SeedRoutes::without_lookup(&config);
        Self::bind_for(config, &seeds)
    }

    /// Like [`bind`](Self::bind), but looks up the seeds first if the advertised address depends on
    /// them. Up to half of `join_timeout` is spent on that. `other_hosts` is only awaited if there
    /// is neither a route to a seed nor a default route.
    ///
    /// # Errors
    /// Like [`bind`](Self::bind).
    #[doc(hidden)]
    pub async fn bind_after_lookup(
        config: ClusterConfig,
        other_hosts: impl Future<Output = Vec<IpAddr>>,
    ) -> Result<BoundCluster, BindError> {
        let mut config = address::validate(config)?;
        if config.advertise.is_some() || address::pod_host().is_some() {
            return Self::bind_for(config, &SeedRoutes::default());
        }
        let began = now();
        let patience = LOOKUP_TIME_MAX.min(config.join_timeout / 2);
        let mut seeds = SeedRoutes::look_up(&config, patience).await;
        seeds.fall_back_on(other_hosts, &config.listen).await;
        config.join_timeout -= patience.min(now().duration_since(began));
        Self::bind_for(config, &seeds)
    }

    fn bind_for(config: ValidConfig, seeds: &SeedRoutes) -> Result<BoundCluster, BindError> {
        let listener = address::listen(&config)?;
        let port = match listener.local_addr() {
            Ok(address) => address.port(),
            Err(_) => config.port,
        };
        let (host, port) = match config.advertise.clone() {
            Some(Advertise { host, port: given }) => (host, given.unwrap_or(port)),
            None => (address::own_host(&config.listen, seeds), port),
        };
        if !config.behind_proxy {
            address::check_advertised(&listener, &host);
        }
        let node_id = NodeId::new(&config.name, &host, port)?;
        Ok(BoundCluster {
            config,
            listener,
            node_id,
            is_host_guessed: seeds.is_undecided,
        })
    }

    /// Returns the status of this node.
    ///
    /// # Examples
    /// See [`snapshot`](Self::snapshot).
    #[must_use]
    pub fn status(&self) -> Status {
        self.0.view.status()
    }

    /// Returns the ID of this node.
    ///
    /// # Examples
    /// See [`snapshot`](Self::snapshot).
    #[must_use]
    pub fn local_node_id(&self) -> &NodeId {
        &self.0.node_id
    }

    /// Returns the time since this node started joining its cluster.
    ///
    /// # Examples
    /// See [`snapshot`](Self::snapshot).
    #[must_use]
    pub fn uptime(&self) -> Duration {
        now().duration_since(self.0.started_at)
    }

    /// Returns the other known nodes, including those that have gone down or left. A node is
    /// forgotten after it has been down for 24 hours.
    ///
    /// # Examples
    /// See [`snapshot`](Self::snapshot).
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeInfo> {
        self.0.view.nodes()
    }

    /// Returns the other nodes that are up.
    #[must_use]
    pub fn connected_nodes(&self) -> Vec<NodeId> {
        let snapshot = self.snapshot();
        snapshot
            .connected_nodes()
            .map(|node| node.id.clone())
            .collect()
    }

    /// Returns this node's current view of the cluster. This method is cheap, and sends nothing to
    /// other nodes.
    ///
    /// # Examples
    /// This example collects the data for a status page. It uses a three-node test cluster in which
    /// one node has crashed:
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let net = noex::testing::cluster(3).await;
    /// net.kill("c");
    /// net.settle().await;
    ///
    /// let a = net.node("a");
    /// let cluster = a.cluster();
    /// assert_eq!(cluster.status(), Status::Running);
    /// assert_eq!(cluster.local_node_id(), a.id());
    /// assert_eq!(cluster.nodes().len(), 2); // includes the node that is down
    /// assert_eq!(cluster.sessions().len(), 1);
    /// println!("up for {:?}: {:?}", cluster.uptime(), cluster.stats());
    ///
    /// let snapshot = cluster.snapshot();
    /// let other = snapshot.connected_nodes().next().ok_or("no other node is up")?;
    /// assert_eq!(other.id.name(), "b");
    /// println!("b runs {} processes", cluster.node_info(&other.id).await?.process_count);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        Snapshot {
            status: self.status(),
            local_node_id: self.local_node_id().clone(),
            uptime: self.uptime(),
            nodes: self.nodes(),
        }
    }

    /// Asks another node in the cluster for its current statistics.
    ///
    /// This method connects to the other node if necessary. The response also updates the
    /// information returned by [`nodes`](Self::nodes).
    ///
    /// # Errors
    /// - [`CallError::NoConnection`] if the node is not up or can't be reached, or if `id` is this
    ///   node itself.
    /// - [`CallError::Timeout`] if the node does not answer within 5 s.
    ///
    /// # Cancel safety
    /// If the future is dropped, the response is discarded. There is no other effect.
    ///
    /// # Examples
    /// See [`snapshot`](Self::snapshot).
    pub async fn node_info(&self, id: &NodeId) -> Result<NodeInfo, CallError> {
        let gone = || CallError::NoConnection { sent: false };
        let peer = self.0.view.peer(id).ok_or_else(gone)?;
        let node = self.0.node.upgrade().ok_or_else(gone)?;
        let stats = node_info_server::request_stats(&node, peer.creation).await?;
        self.0.view.update_stats(&peer, stats, Duration::ZERO);
        self.0.view.node(id).ok_or_else(gone)
    }

    /// Returns this node's statistics, such as the number of open connections and known cluster
    /// members.
    ///
    /// # Examples
    /// See [`snapshot`](Self::snapshot).
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.0.view.stats()
    }

    /// Returns traffic statistics for each open session. A session is a connection to another node.
    ///
    /// # Examples
    /// See [`snapshot`](Self::snapshot).
    #[must_use]
    pub fn sessions(&self) -> Vec<SessionStats> {
        self.0
            .node
            .upgrade()
            .into_iter()
            .flat_map(|node| node.peers())
            .filter_map(|peer| self.0.view.router.session_stats(peer))
            .collect()
    }

    /// Returns the nodes that are up, but that this node can't reach, sorted by ID.
    #[doc(hidden)]
    #[must_use]
    pub fn broken_paths(&self) -> Vec<(NodeId, PathFault)> {
        self.0.view.broken_paths()
    }

    /// Subscribes to cluster events. The stream does not include earlier events.
    ///
    /// # Examples
    /// See [`Cluster`].
    #[must_use]
    pub fn subscribe(&self) -> Events {
        self.0.view.subscribe()
    }

    /// Calls `callback` for each node that comes up, until the subscription is dropped.
    ///
    /// Keep the returned subscription in a variable, or call `detach`. `let _ =` drops it
    /// immediately.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() {
    /// let net = noex::testing::cluster(1).await;
    /// let a = net.node("a");
    /// let (tx, mut rx) = tokio::sync::mpsc::unbounded_channel();
    ///
    /// // Each callback stays registered for as long as its subscription is kept.
    /// let log = tx.clone();
    /// let _up = a.cluster().on_node_up(move |node| _ = log.send(format!("+{}", node.id.name())));
    /// let log = tx.clone();
    /// let _down = a.cluster().on_node_down(move |id, _| _ = log.send(format!("-{}", id.name())));
    /// let _status = a.cluster().on_status_change(move |status| _ = tx.send(status.to_string()));
    ///
    /// net.start("b").await;
    /// assert_eq!(rx.recv().await.unwrap(), "+b");
    /// net.kill("b");
    /// assert_eq!(rx.recv().await.unwrap(), "-b");
    /// a.cluster().prepare_stop();
    /// assert_eq!(rx.recv().await.unwrap(), "stopping");
    /// # }
    /// ```
    pub fn on_node_up(&self, mut callback: impl FnMut(NodeInfo) + Send + 'static) -> Subscription {
        self.on_event(move |event| {
            if let ClusterEvent::NodeUp(node) = event {
                callback(node);
            }
        })
    }

    /// Calls `callback` for each node that goes down, until the subscription is dropped.
    ///
    /// # Examples
    /// See [`on_node_up`](Self::on_node_up).
    pub fn on_node_down(
        &self,
        mut callback: impl FnMut(NodeId, NodeDownReason) + Send + 'static,
    ) -> Subscription {
        self.on_event(move |event| {
            if let ClusterEvent::NodeDown { id, reason } = event {
                callback(id, reason);
            }
        })
    }

    /// Calls `callback` each time this node's status changes, until the subscription is dropped.
    ///
    /// Under `#[noex::main]`, the node is already [running](Status::Running) when `main` starts, so
    /// the callback is not called for the change to `Running`.
    ///
    /// # Examples
    /// See [`on_node_up`](Self::on_node_up).
    pub fn on_status_change(
        &self,
        mut callback: impl FnMut(Status) + Send + 'static,
    ) -> Subscription {
        self.on_event(move |event| {
            if let ClusterEvent::StatusChanged(status) = event {
                callback(status);
            }
        })
    }

    /// Waits until the node has joined a cluster, or has started running alone because it did not
    /// find a cluster before the join timeout.
    ///
    /// Returns immediately if the node has left its cluster.
    pub async fn running(&self) {
        let mut status = self.0.view.watch_status();
        // This can't fail: the sender belongs to the view, which lives as long as this handle.
        let _status = shielded(status.wait_for(|status| *status != Status::Starting)).await;
    }

    /// Sets the node's [status](Self::status) to [`Status::Stopping`] in preparation for shutdown.
    ///
    /// The node stays in its cluster until [`stop`](Self::stop) is called.
    ///
    /// # Examples
    /// See [`on_node_up`](Self::on_node_up).
    pub fn prepare_stop(&self) {
        // The stop of a library's private node is of no interest to the program.
        let is_private = self.0.node.upgrade().is_some_and(|node| node.is_private());
        if self.0.view.enter(Status::Stopping) && !is_private {
            log_status(&self.0.node_id, Status::Stopping);
        }
    }

    /// Replaces the secrets for all new connections.
    ///
    /// When this node connects to another node, it tries `current` first. The `previous` secrets
    /// are also accepted. Existing connections are not affected: even if a node joined with a
    /// secret that is no longer accepted, that node stays in the cluster until it is
    /// [disconnected](Self::disconnect) or restarted.
    ///
    /// To change the secret of a running cluster, first give each node the new secret as `current`
    /// and the old secret as `previous`. Once every node has both secrets, call this method again
    /// on each node with only the new secret. If the secrets come from a
    /// [file](ClusterConfig::secret_file), the node picks up changes to that file automatically.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] if the secrets are invalid. In that case, the node keeps its old
    /// secrets.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "multi_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let old = Secret::generate();
    /// let config = ClusterConfig::new("a").port(0).listen("127.0.0.1");
    /// let node = Node::start(config.secret(old.clone())).await?;
    /// node.cluster().set_secrets(&Secret::generate(), &[old])?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn set_secrets(&self, current: &Secret, previous: &[Secret]) -> Result<(), ConfigError> {
        if let Some(network) = &self.0.network {
            let keys = network.secret_rules.keyring(Some(current), previous)?;
            network.identity.replace_keys(keys);
        }
        Ok(())
    }

    /// Connects to a cluster member that this node is not currently connected to, without waiting
    /// for the next automatic retry.
    ///
    /// This also works for a node that has left the cluster. If this method and
    /// [`disconnect`](Self::disconnect) are called in quick succession for the same node, the last
    /// call wins.
    ///
    /// # Examples
    /// See [`Cluster`].
    pub fn reconnect(&self, node: &NodeId) {
        self.command(Command::Reconnect(node.clone()));
    }

    /// Returns the runtime of the cluster's own thread, for health checks.
    #[doc(hidden)]
    #[must_use]
    pub fn thread_runtime(&self) -> Option<&Handle> {
        self.0.thread.as_ref()?.runtime()
    }

    /// Dials the run `creation` of the node `id` once, to join its cluster. `id` comes from a store,
    /// and is ignored if it is not safe to dial.
    #[doc(hidden)]
    pub fn introduce(&self, id: &str, creation: Creation) {
        let Some(network) = &self.0.network else {
            return;
        };
        let has_secret = network.identity.keys().secure;
        if let Some(id) = network.secret_rules.node_to_dial(id, has_secret)
            && id != self.0.node_id
        {
            self.command(Command::Introduce(Peer::new(id, creation)));
        }
    }

    /// Closes the connection to another node in the cluster.
    ///
    /// Each of the two nodes then treats the other as if it had left the cluster, until one of them
    /// [reconnects](Self::reconnect).
    ///
    /// # Examples
    /// See [`Cluster`].
    pub fn disconnect(&self, node: &NodeId) {
        self.command(Command::Disconnect(node.clone()));
    }

    /// Leaves the cluster gracefully.
    ///
    /// This method sends any queued messages, notifies the other nodes, and stops the cluster's
    /// thread. It returns within [`STOP_TIMEOUT`](Self::STOP_TIMEOUT), even if none of the other
    /// nodes responds.
    ///
    /// # Cancel safety
    /// The node starts leaving the cluster when the future is first polled. Dropping the future
    /// after that does not interrupt the shutdown.
    pub async fn stop(&self) {
        let Some(thread) = &self.0.thread else {
            return self.0.view.end();
        };
        thread.command(Command::Leave);
        let ended = {
            let _timers = runtime::is_missing().then(|| self.0.runtime.enter());
            tokio::time::timeout(Self::STOP_TIMEOUT, thread.ended())
        };
        if ended.await.is_err() {
            report!(
                error, EventKind::UncleanStop, node = %self.0.node_id,
                "cluster thread did not end in time: other nodes may report this node as failed"
            );
        }
    }

    fn command(&self, command: Command) {
        if let Some(thread) = &self.0.thread {
            thread.command(command);
        }
    }

    fn on_event(&self, callback: impl FnMut(ClusterEvent) + Send + 'static) -> Subscription {
        let node = self.0.node_id.clone();
        Subscription::to(self.subscribe(), node, &self.0.runtime, callback)
    }
}

fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use noex_core::{ExitReason, Pid, Router as _, Signal, Target};

    use super::*;

    #[test]
    fn contract_c60_a_leave_continues_when_its_future_is_dropped() {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        noex_testkit::retry_after_stall_on(runtime.worker_threads(1), async || {
            let bound = Cluster::bind(ClusterConfig::new("a").listen("127.0.0.1").port(0)).unwrap();
            let node = LocalNode::start(bound.node_id().clone());
            let cluster = bound.start(&node);
            // The membership machine does not know this node, so it never opens a session.
            let stranger = Creation::from_bits(7);
            let router = &cluster.0.view.router;
            router.up(stranger);
            let reason = ExitReason::Normal;
            let to = Target::Process(Pid::new(stranger, 1));
            router.route(&to, Signal::Stop { reason }).unwrap();
            {
                let mut stopping = Box::pin(cluster.stop());
                let polled = std::future::poll_fn(|cx| Poll::Ready(stopping.as_mut().poll(cx)));
                assert!(polled.await.is_pending());
            }
            let thread = cluster.0.thread.as_ref().unwrap();
            let ended = tokio::time::timeout(Cluster::STOP_TIMEOUT, thread.ended());
            noex_testkit::assert_in_time!(
                ended.await.is_ok(),
                "the cluster thread is still running"
            );
            assert_eq!(cluster.status(), Status::Stopped);
        });
    }
}
