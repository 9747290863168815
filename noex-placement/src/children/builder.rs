//! `DistributedSupervisorBuilder`: the settings of a distributed supervisor.

use std::sync::Arc;

use noex_core::{LocalNode, Pid, Wire};
use noex_gen_server::Start;
use noex_supervisor::ChildSpec;
use noex_supervisor::parts::PlacedSpec;

use super::child_servers::Children;
use super::factory::Factory;
use crate::host::{DistributedSupervisor, start_host};
use crate::plan::{MoveNotice, Settings};

/// The settings of a [`DistributedSupervisor`]. Created by
/// [`DistributedSupervisor::builder`].
///
/// # Examples
/// Three workers are spread across the two nodes of a test cluster. When one node crashes, the
/// other node runs all three:
/// ```
/// use std::time::Duration;
///
/// use noex::prelude::*;
/// # struct Worker;
/// # #[noex::server]
/// # impl Worker {
/// #     fn init() -> Self { Self }
/// # }
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let worker = |id: &str| ChildSpec::new(id, || Worker::start(()));
/// let builder = DistributedSupervisor::builder("workers")
///     .child(worker("mailer"))
///     .children([worker("encoder-1"), worker("encoder-2")])
///     .min_hosts(2)
///     .rebalance()
///     .move_after(3);
///
/// let net = noex::testing::cluster(2).await;
/// for name in ["a", "b"] {
///     net.run_on(name, async { builder.clone().start_link().await }).await?;
/// }
/// net.settle().await;
/// net.kill("a");
/// tokio::time::sleep(Duration::from_secs(10)).await;
///
/// let b = net.node("b");
/// let supervisors = DistributedSupervisor::all(b.local());
/// let children = net.run_on("b", async { supervisors["workers"].which_children().await }).await?;
/// assert_eq!(children.len(), 3);
/// assert!(children.iter().all(|child| child.node.as_ref() == Some(b.id())));
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
#[must_use = "nothing is started before `start`"]
#[expect(clippy::struct_excessive_bools, reason = "the options are independent")]
pub struct DistributedSupervisorBuilder {
    pub(super) name: Arc<str>,
    min_hosts: usize,
    pub(super) moves_all: bool,
    pub(super) move_after: Option<u32>,
    pub(super) detects_late_aborts: bool,
    pub(super) is_at_most_once: bool,
    pub(super) runs_in_store_outages: bool,
    pub(crate) workers: Option<Workers>,
    pub(super) children: Vec<PlacedSpec>,
    pub(super) factory: Option<Factory>,
    /// The dynamic supervisor's name. It is set for its hosts and for its coordinator's supervisor.
    pub(super) list_name: Option<Arc<str>>,
}

/// Declares that the children are *workers*: servers of noex itself, which run empty when they are
/// asked to. Users don't know of them, so no log line should name one without need.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Workers {
    pub(crate) notice: MoveNotice,
    /// Logs that a worker of this node has lost its name to another process.
    pub(crate) report_conflict: fn(&LocalNode, Pid),
}

impl DistributedSupervisor {
    /// Returns a builder for a supervisor that has no children yet. `name` must be the same on all
    /// nodes.
    pub fn builder(name: impl Into<Arc<str>>) -> DistributedSupervisorBuilder {
        DistributedSupervisorBuilder {
            name: name.into(),
            min_hosts: 1,
            moves_all: false,
            move_after: None,
            detects_late_aborts: false,
            is_at_most_once: false,
            runs_in_store_outages: false,
            workers: None,
            children: Vec::new(),
            factory: None,
            list_name: None,
        }
    }

    /// Returns a builder for a dynamic supervisor. Use [`DynamicChildren`](crate::DynamicChildren)
    /// to start and terminate the supervisor's children at runtime from any node.
    ///
    /// `describe` receives a child's ID and arguments. It runs on the child's node before each
    /// start, and must not block. If it panics, or the arguments can't be decoded, that start
    /// fails.
    ///
    /// Dynamic children restart and move like fixed children, with two differences:
    ///
    /// - A child that exits and is not restarted is removed. A permanent child that has started at
    ///   least once is kept, even if a later `init` returns `ExitReason::Normal`.
    /// - If a node is lost within 10 s of starting a child, the child may be the cause. If this
    ///   happens twice in a row, the child's next start is delayed by 30 to 60 s. The delay doubles
    ///   each time, up to an hour. If only one node still runs the supervisor, the start is delayed
    ///   by 15 to 30 s after the very first loss. During a delay, calls to the child wait until
    ///   their timeout expires, and then fail with `CallError::Draining`.
    ///
    /// If the node has a store, the list of children is kept there, and all nodes that run the
    /// supervisor need the same store. No other supervisor's name may start with `name/`.
    ///
    /// # Examples
    /// See [`DynamicChildren`](crate::DynamicChildren).
    pub fn dynamic<A: Wire>(
        name: impl Into<Arc<str>>,
        describe: impl Fn(&str, A) -> ChildSpec + Send + Sync + 'static,
    ) -> DistributedSupervisorBuilder {
        let mut builder = Self::builder(name);
        builder.factory = Some(Factory::new(describe));
        builder.list_name = Some(Arc::clone(&builder.name));
        builder
    }
}

impl DistributedSupervisorBuilder {
    /// Adds a child. Each node only runs the children that were added to its own supervisor. To run
    /// a child only on some nodes, add it only on those nodes.
    pub fn child(mut self, child: ChildSpec) -> Self {
        self.children.push(PlacedSpec::new(child));
        self
    }

    /// Adds children.
    pub fn children(mut self, children: impl IntoIterator<Item = ChildSpec>) -> Self {
        self.children
            .extend(children.into_iter().map(PlacedSpec::new));
        self
    }

    /// Delays starting the children until `hosts` nodes run this supervisor. The delay is at most
    /// 30 s.
    ///
    /// Running children stay where they are when nodes join. Without this setting, the first node
    /// of a new cluster can therefore end up with most of the children.
    pub const fn min_hosts(mut self, hosts: usize) -> Self {
        self.min_hosts = hosts;
        self
    }

    /// Enables rebalancing for all children. Children move to nodes that have fewer children, once
    /// those nodes have been running for 10 s.
    ///
    /// Without `rebalance`, only children with a
    /// [movable state](noex_gen_server::GenServer::STATE_CODEC) are moved. With `rebalance`, other
    /// children are moved too: they are stopped, and started again on the new node. Meanwhile,
    /// calls to them wait. Use this only for children that can afford to lose their in-memory
    /// state.
    pub const fn rebalance(mut self) -> Self {
        self.moves_all = true;
        self
    }

    /// Moves a child to another node after it fails `failures` times in a row on this node. By
    /// default, a child is always restarted on its node.
    ///
    /// A crash counts as a failure, and so does a start that fails or times out. The count resets
    /// once the child has run for 5 s. Passing 0 has the same effect as passing 1.
    ///
    /// A child that is a supervisor moves as soon as it gives up. While it still retries a failing
    /// worker, it stays on its node, so that its other workers keep running.
    ///
    /// The child moves when its next restart is due, and takes its mailbox with it. Each node whose
    /// supervisor includes the child is tried in turn. If there is no other node, the child
    /// restarts on this node.
    ///
    /// After a failing child has moved away, its previous node remembers the child's failure count
    /// and backoff for ten minutes. During that time, rebalancing does not move any children to
    /// that node.
    ///
    /// A store outage doesn't count as a failure. Calls that reach a failing `init` return its
    /// error. On a node without this option, the child keeps restarting instead of moving on.
    ///
    /// A worker that takes longer than a second to fail is retried forever, so its tree stays. A
    /// tree fails to start if one of its workers does. Suppose that one worker connects to a
    /// database in `init`, and that database is down. Once the supervisor has given up, or its node
    /// has stopped or crashed, the whole tree can be down until the outage ends. To keep the
    /// healthy workers running, connect in a handler that retries, instead of in `init`.
    pub const fn move_after(mut self, failures: u32) -> Self {
        self.move_after = Some(failures);
        self
    }

    /// Keeps the children that are not durable running while their node can't reach PostgreSQL.
    ///
    /// By default, all children pause within 3 s of a database outage, even those that never use
    /// the store. Their node can't tell the outage from a network partition, in which other nodes
    /// take the children over. **With this option, a child can run twice** for as long as its node
    /// is cut off from both the database and the other nodes. That old copy also keeps running
    /// after `terminate_child` has returned.
    ///
    /// - Durable servers still pause, whether they are children or workers of a child.
    /// - A child still needs the store to start, restart or move, and a dynamic supervisor still
    ///   keeps its list there.
    /// - A child still exits, and starts again, if its node finds that it has lost its lease. That
    ///   happens if the node reconnects to the database more than 3 s after another node, or if the
    ///   database loses commits in a failover.
    ///
    /// The option applies to the children on this node. It has no effect without PostgreSQL.
    ///
    /// A worker below a `Supervisor` that is the distributed child does restart during an outage.
    pub const fn keep_running_in_store_outages(mut self) -> Self {
        self.runs_in_store_outages = true;
        self
    }

    /// Delays the restarts of a dynamic child that repeatedly aborts its node more than 10 s after
    /// starting. A stack overflow or running out of memory can cause such an abort. By default,
    /// such a child crashes one node after another.
    ///
    /// For each child, noex counts the nodes that were lost while running it. The count resets once
    /// the child has run on one node for 15 minutes. If a child's count is at least three and is
    /// higher than that of every other child on the lost node, the child's next start is delayed
    /// and `noex status` reports it. The first delay is 30 to 60 s. The delay doubles each time
    /// another node is lost, up to an hour. Expect about ten crashes in the first hour.
    ///
    /// A healthy child can be delayed too if nodes keep crashing for another reason. The same can
    /// happen if only one node still runs the supervisor, and the child's count is at least two and
    /// tied for the highest. Set this option on every node that runs the supervisor.
    ///
    /// noex spreads the children of each lost node over the other hosts, until only one child has
    /// been on all the lost nodes. That takes at least three crashes, so run at least three hosts,
    /// and have something restart them.
    pub const fn detect_late_aborts(mut self) -> Self {
        self.detects_late_aborts = true;
        self
    }

    /// Runs each [temporary](noex_supervisor::Restart::Temporary) dynamic child at most once. That
    /// includes tasks, which are temporary by default. Other children are not affected.
    ///
    /// By default, `Temporary` only prevents a restart when the child itself exits. If its node is
    /// lost or stops, the child starts again on another node. With this option, the child never
    /// moves, and is removed when its node goes away. Only `restart_child` starts it again.
    ///
    /// - `start_child` fails if the child's node stops or is lost while the child is starting. It
    ///   also fails if every node that runs the supervisor has a share configured (see
    ///   `Node::set_share`). After such an error, the child may have run.
    /// - During a network partition, nodes that can't reach the child remove it instead of starting
    ///   it again. Without a store, the child keeps running, and is listed again when the partition
    ///   heals. It is stopped then if either side has terminated it or reused its ID, or if a node
    ///   can't tell, because its list was full or it had delayed the child. On the other side,
    ///   `terminate_child` takes effect but returns `NotFound`. A new child with the reused ID is
    ///   stopped too, unless it wins the conflict over the name, as it does on the larger side.
    /// - A node that doesn't have this option set starts the child again. Only rely on the option
    ///   once it is set on every node that runs the supervisor.
    ///
    /// # Examples
    /// An import that must not be repeated if its node crashes:
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    /// # async fn import(_file: String) { std::future::pending::<()>().await }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let builder = DistributedSupervisor::dynamic("imports", |id, file: String| {
    ///     ChildSpec::task(id, move || import(file.clone()))
    /// });
    /// let builder = builder.at_most_once();
    /// let imports = DynamicChildren::<String>::of("imports");
    ///
    /// let net = noex::testing::cluster(2).await;
    /// net.run_on("a", async { builder.clone().start().await }).await?;
    /// net.run_on("a", imports.start_child("june", "june.csv".into())).await?;
    /// net.run_on("b", async { builder.clone().start().await }).await?;
    /// tokio::time::sleep(Duration::from_secs(20)).await;
    ///
    /// net.kill("a");
    /// tokio::time::sleep(Duration::from_secs(10)).await;
    /// assert_eq!(net.run_on("b", imports.count_children()).await?, 0);
    /// # Ok(())
    /// # }
    /// ```
    pub const fn at_most_once(mut self) -> Self {
        self.is_at_most_once = true;
        self
    }

    /// Starts the supervisor on the current node. Does not wait for the children to start.
    ///
    /// Until a child runs for the first time, calls to it fail with `CallError::NoProcess`. To wait
    /// for a child, call `wait_for_holder` on its `Global` name.
    ///
    /// # Errors
    /// - [`StartError::AlreadyStarted`](noex_gen_server::StartError::AlreadyStarted) if the node
    ///   already has a supervisor with this name.
    /// - [`StartError::Init`](noex_gen_server::StartError::Init) if two children have the same ID,
    ///   if a dynamic supervisor was given fixed children, if a fixed supervisor was given an
    ///   option for dynamic children, or if the node has no registry.
    pub fn start(self) -> Start<DistributedSupervisor> {
        let has_movable = self.children.iter().any(|child| child.movable().is_some());
        let settings = Settings {
            min_hosts: self.min_hosts,
            rebalances: self.moves_all || has_movable || self.factory.is_some(),
            batch_size: usize::MAX,
            notice: self.workers.map(|workers| workers.notice),
            // With more hosts than workers, one host would otherwise keep all of them.
            load_min: usize::from(self.workers.is_some()),
            has_slots: false,
        };
        let movable = self.children.iter().filter_map(|child| child.movable());
        let durable_types = movable.filter_map(|child| child.server_type).collect();
        let name = Arc::clone(&self.name);
        start_host(name, settings, durable_types, move |node, host| {
            Ok(Box::new(Children::new(node, host, self)?))
        })
    }

    /// Like [`start`](Self::start), but links the supervisor to the calling process.
    ///
    /// # Errors
    /// Fails with the same errors as [`start`](Self::start).
    pub fn start_link(self) -> Start<DistributedSupervisor> {
        self.start().link()
    }
}
