//! `Group`: a process group, as seen by the current node, and as a name for new servers.

use std::fmt;

use noex_core::{CallError, LocalNode, NameError, Pid};
use noex_gen_server::Name;

use crate::global::{borrow_registry, current_registry, registry_of};
use crate::proto::Input;
use crate::registry::registry_ended;

/// A named group of processes that can span the cluster, like `pg` in Erlang/OTP.
///
/// A group exists while it has members. A process can be in many groups, and leaves all of them
/// when it exits or its node goes down. Every node keeps the full list of members, so lookups are
/// local. Other nodes learn of a change after a short delay.
///
/// A process that joins a group several times has to leave it the same number of times. It still
/// counts as one member, and receives only one copy of each message sent to the group. (In `pg`,
/// each join counts as a separate membership.)
///
/// A group implements [`IntoIterator`] and yields the pids of its current members, so
/// [`call_many`](noex_gen_server::GenServer::call_many) and
/// [`cast_many`](noex_gen_server::GenServer::cast_many) accept a group.
///
/// All methods use the [`Registry`](crate::Registry) of the current node. See that type's
/// documentation for details.
///
/// To take only the fastest reply, call each pid in `members()`, and race the calls, for
/// example with `select_ok` from `futures-util`. The slower servers may still handle their
/// calls. Check first that the group has members, because `select_ok` panics on an empty list.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// struct Worker(u32);
///
/// #[noex::server]
/// impl Worker {
///     fn init(load: u32) -> Self {
///         Self(load)
///     }
///
///     #[call]
///     fn load(&self) -> u32 {
///         self.0
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let one = Worker::start(3).name(Group("workers")).await?;
/// let two = Worker::start(4).await?;
/// Group("workers").join(&two)?;
/// assert_eq!(Group("workers").members(), [one.pid(), two.pid()]);
/// let loads = Worker::call_many(Group("workers"), WorkerCall::Load).await;
/// assert_eq!(loads.replies, [(one.pid(), 3), (two.pid(), 4)]);
/// Group("workers").leave(&one);
/// assert_eq!(Group("workers").members(), [two.pid()]);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[expect(clippy::exhaustive_structs, reason = "a transparent wrapper")]
pub struct Group<N: AsRef<str>>(pub N);

impl<N: AsRef<str>> Group<N> {
    /// Adds a process on the current node to the group. `member` is a pid or a reference to a
    /// server.
    ///
    /// # Errors
    /// - [`NameError::NoProcess`] if the process is not running on the current node, if there is no
    ///   current node, or if the node has no registry.
    /// - [`NameError::Invalid`] if the group's name is not 1 to 255 bytes long.
    ///
    /// A failed join changes nothing.
    pub fn join(&self, member: impl Into<Pid>) -> Result<(), NameError> {
        let node = LocalNode::current().ok_or(NameError::NoProcess)?;
        join(&node, self.0.as_ref(), member.into())
    }

    /// Undoes one [`join`](Self::join) for a process on the current node. Returns `false` if the
    /// process was not a member.
    pub fn leave(&self, member: impl Into<Pid>) -> bool {
        let node = LocalNode::current();
        let registry = node.and_then(|node| registry_of(&node));
        registry.is_some_and(|registry| registry.leave(self.0.as_ref(), member.into()))
    }

    /// Subscribes `watcher` to the group's changes, and returns the current members.
    ///
    /// The watcher must be a process on the current node. It receives each subsequent change as a
    /// [`GroupEvent`](crate::GroupEvent), until it exits.
    ///
    /// # Errors
    /// Same as [`join`](Self::join).
    ///
    /// # Examples
    /// See [`GroupEvent`](crate::GroupEvent).
    pub fn monitor(&self, watcher: impl Into<Pid>) -> Result<Vec<Pid>, NameError> {
        let node = LocalNode::current().ok_or(NameError::NoProcess)?;
        let registry = registry_of(&node).ok_or(NameError::NoProcess)?;
        registry.monitor_group(self.0.as_ref(), watcher.into())
    }

    /// Stops sending changes to `watcher`.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let watcher = Agent::start(|| 0_u32).await?;
    /// watcher.inspect().suspend(); // leaves the events in the mailbox
    /// Group("workers").monitor(&watcher)?;
    /// Group("workers").join(&watcher)?;
    ///
    /// Group("workers").demonitor(&watcher);
    /// Group("workers").leave(&watcher);
    /// assert_eq!(watcher.inspect().info().ok_or("exited")?.mailbox.len, 1);
    /// # Ok(())
    /// # }
    /// ```
    pub fn demonitor(&self, watcher: impl Into<Pid>) {
        if let Some(registry) = LocalNode::current().and_then(|node| registry_of(&node)) {
            registry.demonitor_group(self.0.as_ref(), watcher.into());
        }
    }

    /// Waits until the current node knows of at least `count` members, and returns all known
    /// members. Use [`tokio::time::timeout`] to limit the wait.
    ///
    /// # Errors
    /// Returns [`CallError::NoNode`] outside of a node, and [`CallError::NoProcess`] if the node
    /// has no registry.
    ///
    /// # Cancel safety
    /// Dropping the future has no effect.
    ///
    /// # Examples
    /// `Worker` can be any server.
    /// ```
    /// use noex::prelude::*;
    /// # struct Worker;
    /// # #[noex::server]
    /// # impl Worker {
    /// #     fn init() -> Self { Self }
    /// # }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let _node = Node::start_local().await;
    /// let (found, worker) = tokio::join!(
    ///     Group("workers").wait_for_members(1),
    ///     Worker::start(()).name(Group("workers")),
    /// );
    /// assert_eq!(found?, [worker?.pid()]);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn wait_for_members(self, count: usize) -> Result<Vec<Pid>, CallError> {
        let (_, registry) = current_registry()?;
        let published = registry.published();
        Ok(published.wait_for_members(self.0.as_ref(), count).await)
    }

    /// Waits until all joins, leaves and presence values that the current node has recorded so far
    /// have reached the other nodes.
    ///
    /// The wait completes when every node that is currently up has either received the changes or
    /// gone down. After that, a message sent to the group from any of those nodes is also addressed
    /// to the new members.
    ///
    /// If a node is up but unreachable, this method keeps retrying until that node responds. Use
    /// [`tokio::time::timeout`] to limit the wait. This method returns immediately outside of a
    /// node, or if the current node has stopped.
    ///
    /// # Cancel safety
    /// If the future is dropped, the other nodes still learn of the changes.
    ///
    /// # Examples
    /// Wait for the other nodes before you tell them to use the group:
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let net = noex::testing::cluster(2).await;
    /// let join = async {
    ///     let worker = Agent::start(|| 0_u32).name(Group("workers")).await;
    ///     Group("workers").announced().await;
    ///     worker
    /// };
    /// let worker = net.run_on("a", join).await?;
    ///
    /// net.run_on("b", async {
    ///     assert_eq!(Group("workers").members(), [worker.pid()]);
    ///     assert!(Group("workers").local_members().is_empty());
    /// })
    /// .await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn announced(&self) {
        let Ok((node, registry)) = current_registry() else {
            return;
        };
        // This runs under the registry's lock, so the registry learns of each of these nodes' ends.
        let ask_all = |_connected, request| Input::AnnounceHandover {
            items: Vec::new(),
            asked: node.peers().iter().map(|peer| peer.creation).collect(),
            request,
        };
        tokio::select! {
            biased;
            () = registry.confirmed(ask_all) => {}
            _ = registry_ended(&node) => {}
        }
    }

    /// Returns the members on all nodes, sorted and without duplicates.
    #[must_use]
    pub fn members(&self) -> Vec<Pid> {
        let node = LocalNode::current_sender();
        match node.as_ref().and_then(borrow_registry) {
            Some(registry) => registry.members(self.0.as_ref()),
            None => Vec::new(),
        }
    }

    /// Returns the members on the current node, sorted and without duplicates.
    ///
    /// # Examples
    /// See [`announced`](Self::announced).
    #[must_use]
    pub fn local_members(&self) -> Vec<Pid> {
        let node = LocalNode::current_sender();
        match node.as_ref().and_then(borrow_registry) {
            Some(registry) => registry.local_members(self.0.as_ref()),
            None => Vec::new(),
        }
    }
}

/// Yields the [`members`](Group::members).
impl<N: AsRef<str>> IntoIterator for Group<N> {
    type Item = Pid;
    type IntoIter = std::vec::IntoIter<Pid>;

    fn into_iter(self) -> Self::IntoIter {
        self.members().into_iter()
    }
}

/// Lets a server start as a member of the group. The server joins before its `init` runs.
impl Name for Group<String> {
    fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError> {
        join(node, &self.0, pid)
    }
}

/// Lets a server start as a member of the group. The server joins before its `init` runs.
impl Name for Group<&'static str> {
    fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError> {
        join(node, self.0, pid)
    }
}

impl<N: AsRef<str>> fmt::Display for Group<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.as_ref())
    }
}

fn join(node: &LocalNode, group: &str, pid: Pid) -> Result<(), NameError> {
    let registry = registry_of(node).ok_or(NameError::NoProcess)?;
    registry.join(group, pid)
}
