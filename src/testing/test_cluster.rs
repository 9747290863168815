//! `TestCluster`: the nodes of one test, their network and their store.

use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use noex_cluster::testing::Network;
use noex_core::sorted::SortedMap;
use noex_core::testing::{Rest, WallClock, run_on, set_rest};
use noex_core::{LocalNode, NodeId, Pid};
use noex_durable::ClusterName;
use noex_durable::backend::Backend;
use tokio::time::{Instant, sleep};

use super::rest_guard::{OwnStore, RestGuard};
use crate::Node;
use crate::node::start_servers;
use crate::registry::Registry;
use crate::simulated_store::{Interceptor, SimulatedStore};
use crate::store::{Store, StoreError};

/// The seed of [`cluster`].
const SEED_DEFAULT: u64 = 1;

/// No node has this name, so its clock has no offset.
const NO_NODE: &str = "";

/// How long [`TestCluster::settle`] waits at most, how often it checks the nodes, and how long they
/// must stay unchanged.
const SETTLE_TIMEOUT: Duration = Duration::from_mins(10);
const SETTLE_INTERVAL: Duration = Duration::from_millis(50);
const REST_TIME: Duration = Duration::from_millis(500);

/// The names and groups that a node knows, with their processes.
type Known = Vec<(Arc<str>, Vec<Pid>)>;

/// Starts a single node named "a" with an in-memory store. This node is the test's current node as
/// long as you keep the returned cluster and don't add another node, so the test doesn't need
/// [`run_on`](TestCluster::run_on).
///
/// <span class="stab portability">Requires the `testing` feature</span>
///
/// # Examples
/// This test checks that a supervisor restarts a server. In a test file, mark the function with
/// `#[tokio::test(start_paused = true)]`. See [the guide](crate::guide::testing_in_depth) for more
/// examples.
/// ```
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = noex::testing::node().await;
/// let counter = ChildSpec::new("counter", || Agent::start(|| 0_u32).name("counter"));
/// Supervisor::builder().child(counter).start().await?;
///
/// Agent::update("counter", |count: &mut u32| *count += 1).await?;
/// Agent::cast("counter", |_: &mut u32| panic!("overflow"))?;
/// assert_eq!(Agent::get("counter", |count: &u32| *count).await?, 0);
/// # Ok(())
/// # }
/// ```
#[must_use = "the node ends when this is dropped: write `let _node = …`"]
pub async fn node() -> TestCluster {
    let net = TestCluster::new(SEED_DEFAULT);
    net.start_with_store("a").await;
    net
}

/// Starts a cluster of `size` nodes that are already connected to each other. The nodes are named
/// "a", "b", "c" and so on.
///
/// <span class="stab portability">Requires the `testing` feature</span>
pub async fn cluster(size: usize) -> TestCluster {
    cluster_with_seed(size, SEED_DEFAULT).await
}

/// Like [`cluster`], but takes a seed for the random delays. The same seed always gives the same
/// delays.
///
/// <span class="stab portability">Requires the `testing` feature</span>
///
/// To find bugs that depend on the order of events, run a test with many seeds. Print each seed, so
/// that you can reproduce a failure.
pub async fn cluster_with_seed(size: usize, seed: u64) -> TestCluster {
    let net = TestCluster::new(seed);
    for index in 0..size {
        net.start(&name(index)).await;
    }
    net.settle().await;
    net
}

/// The nodes in a test, and the simulated network between them.
///
/// <span class="stab portability">Requires the `testing` feature</span>
///
/// Methods that take a node name panic if no node with that name is running. The exceptions are
/// [`start`](Self::start) and [`set_clock_offset`](Self::set_clock_offset).
///
/// # Examples
/// See the [module documentation](super) for an example that tests a server.
/// ```
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() {
/// let net = noex::testing::cluster(3).await;
/// net.kill("c");
/// net.settle().await;
/// assert_eq!(net.node("a").cluster().connected_nodes(), [net.node("b").id().clone()]);
/// # }
/// ```
#[derive(Debug)]
pub struct TestCluster {
    network: Arc<Network>,
    nodes: Mutex<SortedMap<String, Node>>,
    pub(super) store: SimulatedStore,
    pub(super) rest: Rest,
    _rest_guard: RestGuard,
}

impl TestCluster {
    fn new(seed: u64) -> Self {
        let rest = Rest::default();
        let network = Arc::new(Network::new(seed));
        let store = SimulatedStore::new(seed, rest.clone(), network.clock(NO_NODE));
        Self {
            _rest_guard: RestGuard::start(rest.clone(), &network, store.clone()),
            network,
            nodes: Mutex::default(),
            store,
            rest,
        }
    }

    /// Runs `future` with the node called `name` as the [current](Node::current) node.
    ///
    /// While the node is frozen, the future waits.
    ///
    /// # Panics
    /// Panics if the node is killed before the future has completed.
    pub async fn run_on<F: IntoFuture>(&self, name: &str, future: F) -> F::Output {
        run_on(self.node(name).local(), future.into_future()).await
    }

    /// Returns the running node with the given name.
    ///
    /// # Panics
    /// Panics if no node with this name is running.
    #[must_use]
    pub fn node(&self, name: &str) -> Node {
        let node = self.nodes().get(name).cloned();
        node.unwrap_or_else(|| panic!("no node with the name `{name}` is running"))
    }

    /// Returns `true` if a dynamic child waits for its start, because its last node was lost.
    pub(super) fn has_delayed_children(&self) -> bool {
        let nodes = Vec::from_iter(self.nodes().values().cloned());
        nodes
            .iter()
            .any(|node| !noex_placement::delayed_children(node.as_ref()).is_empty())
    }

    /// Starts another node, and waits until it has learned the names and groups registered in the
    /// cluster.
    ///
    /// # Panics
    /// Panics if a node with this name is already running, or if the name is not valid.
    pub async fn start(&self, name: &str) -> Node {
        let is_running = self.nodes().contains_key(name);
        assert!(!is_running, "a node with the name `{name}` is running");
        let id = NodeId::new(name, "localhost", 4369).unwrap_or_else(|error| panic!("{error}"));
        let local = self.network().start(id);
        set_rest(&local, &self.rest);
        let registry = start_servers(&local).await;
        if self.nodes().is_empty() {
            registry.set_first();
        }
        let initial_sync = Arc::clone(&registry).initial_sync();
        let cluster = self.network.join(&local, initial_sync).await;
        let node = Node::new(local, registry, cluster);
        self.nodes().insert(name.to_owned(), node.clone());
        node
    }

    /// Stops a node gracefully, with [`Node::stop`].
    pub async fn stop(&self, name: &str) {
        self.rest.interrupt();
        self.take(name).stop().await;
    }

    /// Stops a node gracefully, and starts a new one with the same name. None of the old node's
    /// processes carry over to the new node.
    pub async fn restart(&self, name: &str) -> Node {
        self.stop(name).await;
        self.start(name).await
    }

    /// Terminates a node immediately, like `kill -9`. The node runs no more code, and any messages
    /// still in its queues are lost. The other nodes see its connections close. Use
    /// [`start`](Self::start) to start the node again.
    ///
    /// The node's futures and server states are dropped the next time the test awaits. This
    /// releases any resources that they hold, such as a permit acquired from a mock. No `terminate`
    /// callback runs, and messages sent from destructors never reach another node or the store.
    pub fn kill(&self, name: &str) {
        self.network().kill(self.take(name).local());
    }

    /// Like [`kill`](Self::kill), but terminates the node as if its machine had lost power. The
    /// node's connections are not closed, so the other nodes only notice that it has stopped
    /// responding.
    pub fn power_off(&self, name: &str) {
        self.network().power_off(self.take(name).local());
    }

    /// Pauses all of a node's code for `time`, as if you had run `kill -STOP` and later
    /// `kill -CONT`, or suspended its virtual machine. When the node resumes, its clock has jumped
    /// forward. Messages sent to the node are held until it resumes, as are any messages still in
    /// the node's own queues.
    pub fn freeze(&self, name: &str, time: Duration) {
        self.network().freeze(self.node(name).local(), time);
    }

    /// Cuts the connection between two nodes, in both directions.
    pub fn cut(&self, one: &str, other: &str) {
        self.cut_one_way(one, other);
        self.cut_one_way(other, one);
    }

    /// Blocks messages from one node to another. Messages in the opposite direction still arrive
    /// until the nodes notice the fault and close their connection.
    pub fn cut_one_way(&self, from: &str, to: &str) {
        self.network().cut(self.node(from).id(), self.node(to).id());
    }

    /// Creates a network partition by cutting all connections between the nodes in `part` and the
    /// other nodes.
    pub fn split(&self, part: &[&str]) {
        let names: Vec<String> = self.nodes().keys().cloned().collect();
        for other in names.iter().filter(|name| !part.contains(&name.as_str())) {
            for name in part {
                self.cut(name, other);
            }
        }
    }

    /// Restores all connections that were cut, including those to the store.
    pub fn heal(&self) {
        self.network().heal();
        self.store().database().cut_off.clear();
    }

    /// Connects a node to this cluster's [store](crate::store). The store is kept in memory,
    /// outlives all nodes, and behaves like PostgreSQL.
    ///
    /// # Errors
    /// Returns a [`StoreError`] if the node already has a store, or if the store does not respond.
    pub async fn open_store(&self, name: &str) -> Result<Store, StoreError> {
        let node = self.node(name);
        // Without a cluster name, the store would treat the node as one that has no network.
        if node.local().extension::<ClusterName>().is_none() {
            node.local().extend(Arc::new(ClusterName("noex".into())));
        }
        let backend = self.store.connect(name, self.network.clock(name));
        let store = Store::open(node.local(), backend).await?;
        node.local().extend(Arc::new(OwnStore(self.store.clone())));
        Ok(store)
    }

    /// Copies the store, as a backup does, and returns a connection to the copy.
    #[doc(hidden)]
    #[must_use]
    pub fn copy_store(&self) -> Arc<dyn Backend> {
        self.store.copy(self.clock()).connect(NO_NODE, self.clock())
    }

    /// Cuts the connection between a node and the store.
    pub fn cut_store(&self, name: &str) {
        self.store()
            .database()
            .cut_off
            .insert(self.node(name).id().name().into());
    }

    /// Sets the fraction of store requests that fail, from 0.0 to 1.0. A failed request still takes
    /// effect, up to 5 s later.
    pub fn set_store_failure_rate(&self, rate: f64) {
        self.store().database().failure_rate = rate;
    }

    /// Simulates a failover to a replica that is behind the primary by `lag`. Writes made during
    /// that period are lost, and in-flight requests fail. `lag` is capped at 10 s.
    pub fn fail_over_store(&self, lag: Duration) {
        self.store().database().fail_over(lag);
    }

    /// Makes each row that the store writes take this `time`. A node writes one batch at a time, and
    /// a batch fails after 5 s.
    #[doc(hidden)]
    pub fn set_store_write_time(&self, time: Duration) {
        self.store().database().speed.written_row = time;
    }

    /// Like [`set_store_write_time`](Self::set_store_write_time), for each row that is read. A load
    /// reads two.
    #[doc(hidden)]
    pub fn set_store_read_time(&self, time: Duration) {
        self.store().database().speed.read_row = time;
    }

    /// Makes each request to the store take longer by `time`.
    #[doc(hidden)]
    pub fn set_store_round_trip(&self, time: Duration) {
        self.store().database().speed.round_trip = time;
    }

    /// Gives each node that opens the store later this many extra connections, on which batches of
    /// commits and loads overtake each other.
    #[doc(hidden)]
    pub fn set_extra_store_connections(&self, count: usize) {
        self.store().database().extra_connections = count;
    }

    /// Counts the requests that nodes have sent on extra connections.
    #[doc(hidden)]
    #[must_use]
    pub fn extra_store_requests(&self) -> u64 {
        self.store().database().extra_requests
    }

    /// Lets no commit begin for this `time` from now. Reads and leases keep working.
    #[doc(hidden)]
    pub fn stall_commits(&self, time: Duration) {
        self.store().database().speed.stalled_until = Some(Instant::now() + time);
    }

    /// Shows all later commits to `interceptor`.
    #[doc(hidden)]
    pub fn intercept_commits(&self, interceptor: impl Interceptor) {
        self.store().database().interceptor = Some(Box::new(interceptor));
    }

    /// Waits until the cluster has settled. The cluster is settled once all of the following have
    /// been true, without any change, for half a second:
    ///
    /// - No node is frozen.
    /// - Each node knows which other nodes it can reach.
    /// - Nodes that can reach each other agree on the registered names and groups.
    ///
    /// # Panics
    /// Panics if the cluster has not settled after ten minutes.
    pub async fn settle(&self) {
        let began = Instant::now();
        let mut changed_at = began;
        let mut last_known = None;
        while last_known.is_none() || changed_at.elapsed() < REST_TIME {
            assert!(
                began.elapsed() < SETTLE_TIMEOUT,
                "the cluster did not settle: {self:?}"
            );
            sleep(SETTLE_INTERVAL).await;
            let known = self.common_knowledge();
            if known != last_known {
                changed_at = Instant::now();
                last_known = known;
            }
        }
    }

    /// Sets the network latency. From now on, each message is delayed by a random duration within
    /// the given range.
    pub fn set_delay(&self, delay: RangeInclusive<Duration>) {
        self.network().set_delay(delay);
    }

    /// Sets how long a node can be unresponsive before the other nodes consider it down.
    pub fn set_detection_time(&self, time: Duration) {
        self.network().set_detection_time(time);
    }

    /// Sets the number of neighbours that each node chooses to connect to, as
    /// [`ClusterConfig::observers`](crate::cluster::ClusterConfig::observers) does in a real
    /// cluster. Default: 8.
    ///
    /// A node is always connected to about twice that many nodes, and connects to any other node on
    /// demand. A low `count` makes a small cluster behave like a large one. This method does not
    /// close existing connections, so create an empty cluster with `cluster(0)`, call this method,
    /// and then start the nodes.
    ///
    /// # Panics
    /// Panics if `count` is 0.
    pub fn set_observers(&self, count: usize) {
        assert!(count > 0, "a node needs at least one observer");
        self.network().set_neighbour_count(count);
    }

    /// Simulates clock skew by setting how far ahead the wall clock of the node called `name` runs.
    ///
    /// The offset applies from now on, including to nodes that start later under the same name. The
    /// node does not have to be running. A node uses its wall clock to order conflicting claims to
    /// a name, to decide when its alarms and durable timers are due, and to decide when to purge
    /// receipts. Unlike PostgreSQL, the test store does not correct for clock skew. Non-durable
    /// timers and timeouts do not depend on the wall clock.
    ///
    /// After the clock jumps forward, the node's entities pause for about half a second, as they
    /// would on a real node. Retries that are scheduled while a clock is ahead are corrected within
    /// 15 s once no node's clock is ahead any more.
    pub fn set_clock_offset(&self, name: &str, ahead: Duration) {
        self.network().set_clock_offset(name, ahead);
    }

    /// Makes the store correct the clocks of all nodes, as PostgreSQL does. Its own clock is that of
    /// the node `name`, which need not be running. Panics if it is called twice.
    #[doc(hidden)]
    pub fn set_store_clock(&self, name: &str) {
        let was_set = self.store().clock.set(self.network.clock(name)).is_err();
        assert!(!was_set, "the store already has a clock");
    }

    pub(super) async fn start_with_store(&self, name: &str) {
        self.start(name).await;
        let opened = self.open_store(name).await;
        opened.expect("the simulated store answers a new node");
    }

    /// Returns the wall clock that has no offset.
    pub(super) fn clock(&self) -> WallClock {
        self.network.clock(NO_NODE)
    }

    pub(super) fn kill_all(&self) {
        let nodes = std::mem::take(&mut *self.nodes());
        for node in nodes.values() {
            self.network().kill(node.local());
        }
    }

    /// Returns the names and groups that the nodes know, for each part of the cluster. A part
    /// consists of nodes that can reach each other. Returns `None` if the nodes of a part do not
    /// agree, or do not know yet which others they can reach.
    fn common_knowledge(&self) -> Option<Vec<Known>> {
        let common = |part: Vec<LocalNode>| {
            let mut known = part.iter().map(names_and_groups);
            let first = known.next()?;
            if known.all(|other| other == first) {
                Some(first)
            } else {
                None
            }
        };
        let parts = self.network.settled_parts()?;
        parts.into_iter().map(common).collect()
    }

    /// Returns the network in order to change it, which ends a rest.
    fn network(&self) -> &Network {
        self.rest.interrupt();
        &self.network
    }

    /// Returns the store in order to change it, which ends a rest.
    fn store(&self) -> &SimulatedStore {
        self.rest.interrupt();
        &self.store
    }

    fn nodes(&self) -> MutexGuard<'_, SortedMap<String, Node>> {
        self.nodes
            .lock()
            .expect("no code panics while it holds the lock")
    }

    fn take(&self, name: &str) -> Node {
        let node = self.node(name);
        self.nodes().remove(name);
        node
    }
}

fn names_and_groups(node: &LocalNode) -> Known {
    let Some(registry) = Registry::of(node) else {
        return Vec::new();
    };
    let names = registry
        .names()
        .into_iter()
        .map(|(name, pid)| (name, vec![pid]));
    let groups = registry.all_groups().into_iter().map(|group| {
        let members = registry.members(&group);
        (group, members)
    });
    names.chain(groups).collect()
}

/// The names "a" to "z", then "a1" to "z1" and so on.
fn name(index: usize) -> String {
    let letter = ('a'..='z').nth(index % 26).unwrap_or_default();
    match index / 26 {
        0 => letter.into(),
        round => format!("{letter}{round}"),
    }
}
