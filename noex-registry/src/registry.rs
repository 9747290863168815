//! `Registry`: the cluster-wide names and groups, as seen by one node.

use std::fmt;
use std::future::Future;
use std::pin::pin;
use std::sync::{Arc, OnceLock};

use noex_core::mailbox::Info;
use noex_core::node::{Ended, ExitHook};
use noex_core::process::shielded;
use noex_core::runtime::timeout;
use noex_core::sorted::SortedSet;
use noex_core::yielding::Slices;
use noex_core::{Creation, LocalNode, NameError, PeerEvent, Pid, Target, WeakNode, task};
use noex_gen_server::{GenServer, StartError};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::ItemRouter;
use crate::driver::Driver;
use crate::proto::{Clocks, Counting, Input, Prospect, is_valid_name};
use crate::published::{Published, PublishedName, Stats, is_listed};
use crate::publishing::ANNOUNCE_TIMEOUT;
use crate::server::{NAME, RegistryServer};
use crate::{ClaimHistory, ItemHolder, ItemObserver};

/// How many entries of a lost node are removed under one lock. That takes about 0.3 ms.
const REMOVAL_BATCH: usize = 256;

/// The cluster-wide names and groups, as seen by one node.
///
/// Lookups are local, and only take a read lock on one shard of the registry. A new registration is
/// checked against this node's copy of the registry, and then sent to all other nodes.
/// [`Global`](crate::Global) and [`Group`](crate::Group) use the registry of the current node.
///
/// # Examples
/// Names:
/// ```
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let node = Node::start_local().await;
/// let registry = node.registry();
/// let printer = Agent::start(|| 0_u32).await?.pid();
///
/// registry.register("printer", printer)?;
/// assert_eq!(registry.whereis("printer"), Some(printer));
/// assert_eq!(registry.names(), [("printer".into(), printer)]);
/// assert_eq!(registry.unregister("printer"), Some(printer));
/// assert_eq!(registry.stats().registrations, 0);
/// # Ok(())
/// # }
/// ```
///
/// Groups:
/// ```
/// use noex::prelude::*;
/// use noex::registry::Registry;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let node = Node::start_local().await;
/// let registry = Registry::of(node.local()).ok_or("no registry")?; // in a server: `cx.node()`
/// let printer = Agent::start(|| 0_u32).await?.pid();
///
/// registry.join("printers", printer)?;
/// assert_eq!(registry.groups(), ["printers".into()]);
/// assert_eq!(registry.members("printers"), registry.local_members("printers"));
///
/// let watcher = Agent::start(|| 0_u32).await?.pid();
/// assert_eq!(registry.monitor_group("printers", watcher)?, [printer]);
/// registry.demonitor_group("printers", watcher);
/// assert!(registry.leave("printers", printer));
/// # Ok(())
/// # }
/// ```
pub struct Registry {
    node: WeakNode,
    creation: Creation,
    /// The holders of names and the members of groups. Written only under the driver's lock.
    published: Published,
    driver: Mutex<Driver>,
    /// Notified when the machine's next timeout changes.
    pub(crate) rescheduled: Notify,
    pub(crate) router: OnceLock<Arc<dyn ItemRouter>>,
}

impl Registry {
    /// The local name of the registry's process.
    #[doc(hidden)]
    pub const SERVER_NAME: &str = NAME;

    /// Starts the registry of `node`, a server with the local name `noex.registry`.
    ///
    /// If the registry was started before and its process has ended, the new process continues with
    /// the same names and groups.
    ///
    /// # Errors
    /// Returns [`StartError::AlreadyStarted`] if the registry is running.
    #[doc(hidden)]
    pub async fn start(node: &LocalNode) -> Result<Arc<Self>, StartError> {
        let registry = Self::of(node).unwrap_or_else(|| Arc::new(Self::new(node)));
        RegistryServer::start(Arc::clone(&registry))
            .name(NAME)
            .on(node)
            .await?;
        Ok(registry)
    }

    /// Returns the registry of `node`, or `None` if no registry has been started on that node.
    #[must_use]
    pub fn of(node: &LocalNode) -> Option<Arc<Self>> {
        node.extension()
    }

    /// Says that this node looks for no cluster, so that running alone does not lower its rank in
    /// name conflicts. Call this before [`initial_sync`](Self::initial_sync).
    #[doc(hidden)]
    pub fn set_first(&self) {
        self.driver.lock().set_first();
    }

    /// Announces whether this node counts when the sides of a network partition are compared. Call
    /// this once, before the node opens its store.
    #[doc(hidden)]
    pub fn set_counted(&self, counts: bool) {
        if let Some(node) = self.node.upgrade() {
            let group = Counting::group(counts).into();
            let pid = node.pid();
            self.handle(&node, Input::Join { group, pid });
        }
    }

    /// Returns what this node has announced with [`set_counted`](Self::set_counted).
    #[doc(hidden)]
    #[must_use]
    pub fn counting(&self) -> Counting {
        self.driver.lock().counting()
    }

    /// Returns the first `limit` names of this node's processes that no host can move.
    #[doc(hidden)]
    #[must_use]
    pub fn singletons(&self, limit: usize) -> Vec<Arc<str>> {
        let driver = self.driver.lock();
        driver.machine().singletons().take(limit).collect()
    }

    /// Returns `true` if the other `node` is up, and its names and groups have arrived.
    #[doc(hidden)]
    #[must_use]
    pub fn knows_entries_of(&self, node: Creation) -> bool {
        self.driver.lock().machine().knows_entries_of(node)
    }

    /// Waits until this node knows all names and groups of the cluster that it joins.
    ///
    /// Call this before the node is connected, and poll the future once the node has found its
    /// cluster. The node counts as starting until the future completes or is dropped. Until then,
    /// other starting nodes do not assume that this node knows all names and groups.
    #[doc(hidden)]
    pub fn initial_sync(self: Arc<Self>) -> impl Future<Output = ()> + Send + 'static {
        self.handle_now(Input::BeginInitialSync);
        let starting = InitialSyncGuard(self);
        async move {
            let InitialSyncGuard(registry) = &starting;
            let synced = registry.driver.lock().synced();
            if let Some(node) = registry.node.upgrade()
                && let Some(server) = node.whereis(NAME)
            {
                // Posted, so that it arrives after the events for the nodes that were found.
                node.post(server, Info::Other(Box::new(Input::Connected)));
            }
            shielded(synced.notified()).await;
        }
    }

    /// Registers a cluster-wide name for a process on this node. The name is released when the
    /// process exits or the node stops. Each node removes the registration before it notifies a
    /// monitor, a linked process or a caller that the process has exited. A node that has nobody to
    /// notify removes the registration when it receives the registry update.
    ///
    /// If the name belongs to a process on a node that is known to be down, the new registration
    /// replaces the old one.
    ///
    /// # Errors
    /// Returns [`NameError::Taken`] if another process owns the name, [`NameError::NoProcess`] if
    /// `pid` is not running on this node, and [`NameError::Invalid`] if the name is not 1 to 255
    /// bytes long. A failed call has no effect.
    ///
    /// # Delivery
    /// Returns as soon as this node has checked that the name is free. If another node registers
    /// the same name at the same moment, all nodes agree on which registration wins, and the losing
    /// process exits with [`ExitReason::NameConflict`](noex_core::ExitReason::NameConflict).
    pub fn register(&self, name: &str, pid: Pid) -> Result<(), NameError> {
        let node = self.node_of(name, pid)?;
        let mut driver = self.driver.lock();
        // Remove the holder's entries if its node is down. The registry's process may not have
        // handled that event yet.
        while let Some(owner) = driver.holder(name).map(|holder| holder.creation())
            && node.node_of(owner).is_none()
        {
            self.handle_locked(&mut driver, &node, Input::NodeDown { node: owner });
        }
        let name = name.into();
        match self.handle_locked(&mut driver, &node, Input::Register { name, pid }) {
            Some(holder) => Err(NameError::Taken(holder)),
            None => Ok(()),
        }
    }

    /// Releases a name and returns the process that was registered under it. That process can be on
    /// any node, and it keeps running.
    ///
    /// This method can't release the `supervisor/child` name that a distributed supervisor gives to
    /// its child.
    ///
    /// # Delivery
    /// If the process is on another node, a request to release the name is delivered to that node
    /// at most once. The process loses the name when the request arrives.
    pub fn unregister(&self, name: &str) -> Option<Pid> {
        let node = self.node.upgrade()?;
        let mut driver = self.driver.lock();
        let holder = driver.holder(name);
        let name = name.into();
        self.handle_locked(&mut driver, &node, Input::Unregister { name });
        holder
    }

    /// Begins to hand over the names of this node's processes, before the node stops.
    ///
    /// Processes of other nodes can then take these names. Until a name is taken, calls to it from
    /// other nodes wait, at most until their deadlines. Processes of this node can still find each
    /// other by name. They are removed from all groups and can't join any.
    ///
    /// Completes when all nodes that have a session with this node have confirmed the handover, and
    /// no longer send it calls by these names. The caller should apply a timeout.
    ///
    /// # Cancel safety
    /// If the future is dropped, the names are still handed over.
    #[doc(hidden)]
    pub async fn drain(&self) {
        self.confirmed(|asked, request| Input::Drain { asked, request })
            .await;
    }

    /// Releases all names of this node's processes, and removes these processes from all groups.
    /// The names of a distributed supervisor's children are only released when the supervisor ends.
    #[doc(hidden)]
    pub fn unregister_all(&self) {
        self.handle_now(Input::ReleaseAll);
    }

    /// Waits until other nodes have the values that this node has published. Later ones become
    /// gaps. The caller should apply a timeout.
    #[doc(hidden)]
    pub async fn finish_publishing(&self) {
        if let Some(node) = self.node.upgrade() {
            self.published.relay.finish(&node).await;
        }
    }

    /// Adds a process on this node to a group. The process remains a member until it leaves or
    /// exits. A process that joins several times counts as a single member, but has to leave the
    /// same number of times.
    ///
    /// # Errors
    /// Returns [`NameError::NoProcess`] if `pid` is not running on this node, and
    /// [`NameError::Invalid`] if the group's name is not 1 to 255 bytes long. A failed call has no
    /// effect.
    ///
    /// # Delivery
    /// The new member is visible on this node immediately, and on other nodes when they receive the
    /// update. If this node is shutting down and is already handing its cluster-wide names over to
    /// other nodes, the call succeeds but adds no member.
    pub fn join(&self, group: &str, pid: Pid) -> Result<(), NameError> {
        let node = self.node_of(group, pid)?;
        let group = group.into();
        self.handle(&node, Input::Join { group, pid });
        Ok(())
    }

    /// Undoes one [`join`](Self::join) for a process on this node. Returns `false` if the process
    /// was not a member.
    pub fn leave(&self, group: &str, pid: Pid) -> bool {
        let Some(node) = self.node.upgrade() else {
            return false;
        };
        let mut driver = self.driver.lock();
        let was_member = pid.creation() == self.creation && self.published.is_member(group, pid);
        if was_member {
            let group = group.into();
            self.handle_locked(&mut driver, &node, Input::Leave { group, pid });
        }
        was_member
    }

    /// Returns the current members of a group, and subscribes `watcher`, a process on this node, to
    /// the group's changes. Each subsequent change is sent to the watcher as a
    /// [`GroupEvent`](crate::GroupEvent), until the watcher exits.
    ///
    /// Calling this method again for the same watcher returns the current members, but the watcher
    /// still receives each change only once.
    ///
    /// # Errors
    /// Returns [`NameError::NoProcess`] if `watcher` is not running on this node, and
    /// [`NameError::Invalid`] if the group's name is not 1 to 255 bytes long. A failed call has no
    /// effect.
    pub fn monitor_group(&self, group: &str, watcher: Pid) -> Result<Vec<Pid>, NameError> {
        let node = self.node_of(group, watcher)?;
        let mut driver = self.driver.lock();
        let input = Input::WatchGroup {
            group: group.into(),
            watcher,
        };
        self.handle_locked(&mut driver, &node, input);
        Ok(self.published.members(group))
    }

    /// Stops sending a group's changes to `watcher`. Events that are already in the watcher's
    /// mailbox are not removed.
    pub fn demonitor_group(&self, group: &str, watcher: Pid) {
        let group = group.into();
        self.handle_now(Input::UnwatchGroup { group, watcher });
    }

    /// Registers `observer` for the items whose names start with `prefix`. The observer is called
    /// with the current holders and after each change, and gets the names without the prefix.
    ///
    /// The observer is called before this node confirms a change to other nodes, and before this
    /// node renews the permit that lets the servers of its items handle messages.
    #[doc(hidden)]
    pub fn observe_items(&self, prefix: String, observer: Arc<dyn ItemObserver>) {
        if let Some(node) = self.node.upgrade() {
            self.driver.lock().observe_items(&node, prefix, observer);
        }
    }

    /// Returns the holder of a name, and whether another holder is expected.
    pub(crate) fn find(&self, name: &str) -> PublishedName {
        self.published.find(name)
    }

    /// Waits until a running process other than `except` owns the name.
    #[doc(hidden)]
    pub async fn wait_for_holder(&self, name: &str, except: Option<Pid>) -> Pid {
        let is_running = |holder: &Pid| {
            let node = self.node.upgrade();
            holder.creation() != self.creation || node.is_some_and(|node| node.is_alive(*holder))
        };
        let is_other = |holder: &Pid| Some(*holder) != except && is_running(holder);
        let find = || self.whereis(name).filter(is_other);
        self.published.wait_for_name(name, find).await
    }

    /// Waits until a process other than `except` owns the name, or until the name belongs to an
    /// item whose server will not be restarted.
    #[doc(hidden)]
    pub async fn holder_change(&self, name: &str, except: Option<Pid>) {
        tokio::select! {
            biased;
            _ = self.wait_for_holder(name, except) => {}
            () = self.published.finished(name) => {}
        }
    }

    /// Returns `true` if calls to a name must fail, because its next holder backs off.
    #[doc(hidden)]
    #[must_use]
    pub fn refuses_calls(&self, name: &str) -> bool {
        self.find(name).refuses_calls
    }

    /// Returns the prospect of the standby that has made the reservation `own`, if any.
    pub(crate) fn prospect(&self, name: &str, own: Option<ClaimHistory>) -> Prospect {
        self.driver.lock().machine().prospect(name, own)
    }

    /// Reserves a name for a standby. Returns `None` if the name is taken.
    pub(crate) fn reserve(&self, name: &Arc<str>) -> Option<ClaimHistory> {
        let node = self.node.upgrade()?;
        let mut driver = self.driver.lock();
        if driver.machine().reservation(name).is_some() {
            // It belongs to another standby of this node.
            return None;
        }
        let input = Input::Reserve {
            name: Arc::clone(name),
        };
        self.handle_locked(&mut driver, &node, input);
        driver.machine().reservation(name)
    }

    pub(crate) const fn published(&self) -> &Published {
        &self.published
    }

    pub(crate) fn node(&self) -> Option<LocalNode> {
        self.node.upgrade()
    }

    /// Returns the process that owns a name. While the owner's node is shutting down and handing
    /// the name over, this method returns `None` on other nodes.
    #[must_use]
    pub fn whereis(&self, name: &str) -> Option<Pid> {
        self.published.holder(name)
    }

    /// Returns all names with their holders, sorted.
    #[must_use]
    pub fn names(&self) -> Vec<(Arc<str>, Pid)> {
        self.published.names()
    }

    /// Returns one of the names of a process on this node.
    #[doc(hidden)]
    #[must_use]
    pub fn name_of(&self, pid: Pid) -> Option<Arc<str>> {
        self.driver.lock().machine().name_of(pid)
    }

    /// Returns the members of a group on all nodes, sorted and without duplicates.
    #[must_use]
    pub fn members(&self, group: &str) -> Vec<Pid> {
        self.published.members(group)
    }

    /// Returns the members of a group on this node, sorted and without duplicates.
    #[must_use]
    pub fn local_members(&self, group: &str) -> Vec<Pid> {
        self.published.members_of(group, self.creation)
    }

    /// Returns all groups that have members, sorted. The list excludes the `noex.spawner:*` groups,
    /// which nodes use to announce their registered server types.
    #[must_use]
    pub fn groups(&self) -> Vec<Arc<str>> {
        let mut groups = self.all_groups();
        groups.retain(|group| is_listed(group));
        groups
    }

    /// Like [`groups`](Self::groups), but leaves out none.
    #[doc(hidden)]
    #[must_use]
    pub fn all_groups(&self) -> Vec<Arc<str>> {
        self.published.groups()
    }

    /// Returns the number of names and groups.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.published.stats(self.creation)
    }

    pub(crate) fn new(node: &LocalNode) -> Self {
        Self {
            node: node.downgrade(),
            creation: node.creation(),
            published: Published::new(node),
            driver: Mutex::new(Driver::new(node)),
            rescheduled: Notify::new(),
            router: OnceLock::new(),
        }
    }

    /// Checks that the name is valid and that the process runs on this node, and returns the node.
    fn node_of(&self, name: &str, pid: Pid) -> Result<LocalNode, NameError> {
        if !is_valid_name(name) {
            return Err(NameError::Invalid);
        }
        let node = self.node.upgrade().ok_or(NameError::NoProcess)?;
        if !node.is_alive(pid) {
            return Err(NameError::NoProcess);
        }
        Ok(node)
    }

    /// Called when the registry's process, `server`, starts.
    pub(crate) fn server_started(self: &Arc<Self>, node: &LocalNode, server: Pid) {
        node.install_exit_hook(Arc::clone(self) as _);
        let peers = node.monitor_nodes(server);
        let up: Vec<Creation> = peers.iter().map(|peer| peer.creation).collect();
        let mut driver = self.driver.lock();
        for peer in peers {
            driver.handle_peer(node, &PeerEvent::Up(peer));
        }
        for input in driver.initial_inputs(node, &up) {
            self.handle_locked(&mut driver, node, input);
        }
    }

    /// Handles an input, unless the node has ended.
    pub(crate) fn handle_now(&self, input: Input) {
        if let Some(node) = self.node.upgrade() {
            self.handle(&node, input);
        }
    }

    pub(crate) fn handle(&self, node: &LocalNode, input: Input) {
        self.handle_locked(&mut self.driver.lock(), node, input);
    }

    /// Removes most entries of a large node that is `down`, and lets other tasks run in between. The
    /// `NodeDown` that follows removes the rest.
    pub(crate) async fn remove_in_slices(&self, node: &LocalNode, down: Creation) {
        // Seeded tests must see the entries go in the order of a single `NodeDown`.
        if task::is_clock_paused() {
            return;
        }
        let mut slices = Slices::new(Instant::now());
        let mut after = None;
        loop {
            {
                let mut driver = self.driver.lock();
                let machine = driver.machine();
                let (keys, next) =
                    machine.keys_to_remove_early(down, after.as_ref(), REMOVAL_BATCH);
                if next.is_none() {
                    return;
                }
                after = next;
                self.handle_locked(&mut driver, node, Input::RemoveEarly { node: down, keys });
                // Threads that wait for the lock would otherwise not get it between two batches.
                MutexGuard::unlock_fair(driver);
            }
            slices.yield_if_over().await;
        }
    }

    /// Handles the clocks in a cast from the node `from`, before the cast itself.
    pub(crate) fn handle_clocks(&self, node: &LocalNode, from: Creation, clocks: Clocks) {
        self.driver.lock().handle_clocks(node, from, clocks);
    }

    /// Handles an input, and waits until all nodes that have a session with this node have
    /// confirmed it. The closure `input` gets the set of these nodes and a request number, and
    /// returns the input to handle.
    pub(crate) async fn confirmed(&self, input: impl FnOnce(SortedSet<Creation>, u64) -> Input) {
        let Some(node) = self.node.upgrade() else {
            return;
        };
        let asked = node.router().connected().into_iter().collect();
        // With one lock, the machine gets the requests in the order of their numbers.
        let (request, confirmed) = {
            let mut driver = self.driver.lock();
            let (request, confirmed) = driver.request_confirmation();
            self.handle_locked(&mut driver, &node, input(asked, request));
            (request, confirmed)
        };
        drop(node);
        let _guard = RequestGuard(self, request);
        shielded(confirmed.notified()).await;
    }

    /// Waits until the nodes that have a session with this node know its members, but only briefly.
    /// A node that has let such a wait time out is not waited for until it has answered.
    pub(crate) async fn announce_members(&self) {
        self.announce_briefly(None).await;
    }

    /// Waits briefly until the node `also`, and those that have a session with this node, know its
    /// names and members.
    #[doc(hidden)]
    pub async fn announce_briefly(&self, also: Option<Creation>) {
        let number = OnceLock::new();
        let mut confirmed = pin!(self.confirmed(|mut asked, request| {
            asked.extend(also.filter(|node| *node != self.creation));
            number.get_or_init(|| request);
            Input::AnnounceMembers { asked, request }
        }));
        if timeout(ANNOUNCE_TIMEOUT, &mut confirmed).await.is_err()
            && let Some(&request) = number.get()
        {
            self.handle_now(Input::RequestOverdue { request });
        }
    }

    /// Registers a process on this node as the server of an item that this node owns.
    pub(crate) fn run_item(&self, item: &Arc<str>, pid: Pid) -> Result<(), NameError> {
        let node = self.node_of(item, pid)?;
        let item = Arc::clone(item);
        match self.handle_locked(&mut self.driver.lock(), &node, Input::RunItem { item, pid }) {
            Some(holder) => Err(NameError::Taken(holder)),
            None => Ok(()),
        }
    }

    /// Returns the items that start with `prefix` and have a holder.
    #[doc(hidden)]
    pub fn item_holders(&self, prefix: &str) -> Vec<(Arc<str>, ItemHolder)> {
        self.driver.lock().machine().item_holders(prefix)
    }

    /// Returns the holder of an item.
    #[doc(hidden)]
    pub fn item_holder(&self, item: &str) -> Option<ItemHolder> {
        self.driver.lock().machine().item_holder(item)
    }

    /// Retires an item, and returns the names that this has retired.
    pub(crate) fn retire_item(&self, node: &LocalNode, item: Arc<str>, host: Pid) -> Vec<Arc<str>> {
        let mut driver = self.driver.lock();
        let names = driver.machine().names_to_retire(&item);
        self.handle_locked(&mut driver, node, Input::RetireItem { item, host });
        names
    }

    pub(crate) fn has_retired(&self, name: &str) -> bool {
        self.driver.lock().machine().has_retired(name)
    }

    pub(crate) fn local_claim(&self, name: &str) -> Option<ClaimHistory> {
        self.driver.lock().machine().local_claim(name)
    }

    /// Handles an input that makes claims, and returns for each item whether this node has one.
    pub(crate) fn claim(&self, input: Input, items: &[Arc<str>]) -> Vec<bool> {
        let mut driver = self.driver.lock();
        if let Some(node) = self.node.upgrade() {
            self.handle_locked(&mut driver, &node, input);
        }
        let has_claim = |item: &Arc<str>| driver.machine().has_claim(item);
        items.iter().map(has_claim).collect()
    }

    /// Records that another node is up or down, which affects the rank of this node in name
    /// conflicts.
    pub(crate) fn handle_peer(&self, node: &LocalNode, event: &PeerEvent) {
        self.driver.lock().handle_peer(node, event);
    }

    pub(crate) fn handle_timeout(&self, node: &LocalNode) {
        self.driver.lock().handle_timeout(node, &self.published);
        self.rescheduled.notify_one();
    }

    /// Gives all listeners a gap if this node has rejoined its cluster.
    pub(crate) fn report_rejoin(&self, node: &LocalNode) {
        if self.driver.lock().take_rejoin() {
            self.published.relay.handle_rejoin(node);
        }
    }

    pub(crate) fn timeout(&self) -> Instant {
        self.driver.lock().timeout()
    }

    /// Handles an input while the driver is locked. If the input is a registration that is refused,
    /// returns the process that owns the name.
    fn handle_locked(
        &self,
        driver: &mut MutexGuard<'_, Driver>,
        node: &LocalNode,
        input: Input,
    ) -> Option<Pid> {
        let before = driver.timeout();
        let refused_by = driver.handle_input(input, node, &self.published);
        if driver.timeout() != before {
            self.rescheduled.notify_one();
        }
        refused_by
    }
}

impl ExitHook for Registry {
    fn process_ended(&self, node: &LocalNode, pid: Pid) {
        if self.published.is_watched(pid) {
            self.handle(node, Input::ProcessEnded { pid });
        }
    }

    fn version(&self) -> u64 {
        self.driver.lock().machine().local_version()
    }

    fn remote_process_ended(&self, node: &LocalNode, pid: Pid, version: u64) {
        self.handle(node, Input::RemoteProcessEnded { pid, version });
    }
}

/// Waits until the registry's process has ended, which is the last one of a node that stops.
pub(crate) fn registry_ended(node: &LocalNode) -> Ended {
    node.ended(Target::Named {
        node: node.creation(),
        name: NAME.into(),
    })
}

/// A guard that cancels the request with this number, unless it was confirmed.
struct RequestGuard<'a>(&'a Registry, u64);

impl Drop for RequestGuard<'_> {
    fn drop(&mut self) {
        let Self(registry, request) = *self;
        let is_pending = registry.driver.lock().remove_request(request);
        if is_pending {
            registry.handle_now(Input::CancelRequest { request });
        }
    }
}

/// A guard that keeps the node marked as starting. Dropping it marks the node as running.
struct InitialSyncGuard(Arc<Registry>);

impl Drop for InitialSyncGuard {
    fn drop(&mut self) {
        self.0.handle_now(Input::EndInitialSync);
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Registry({:?} of {})", self.published, self.creation)
    }
}
