//! `LocalNode`: a running node, which sends signals to processes on any node.

use std::any::{Any, TypeId};
use std::fmt;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use dashmap::DashMap;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::end_counter::EndCounter;
use super::exit_hook::ExitHook;
use super::handles::{NodeHandle, ThreadHandles};
use super::keyed_table::KeyedTables;
use super::lease::Lease;
use super::observe::Observers;
use super::peers::PeerTable;
use super::permanent_extensions::PermanentExtensions;
use super::remote::dropped_casts::DroppedCasts;
use super::remote::peer_quotas::PeerQuotas;
use super::remote::remote_relations::RemoteRelations;
use super::remote::routers::Routers;
use super::runtimes;
use super::serial_hasher::BySerial;
use super::shutdown::hang_watch::HangWatch;
use super::shutdown::leftovers::Leftovers;
use super::skipped_time::ClockWatch;
use super::vitals::Vitals;
use crate::call::{
    Deadlines, DeadlockReports, ForwardedHandles, InboundCalls, PendingCalls, SkipCounters,
    SweepGuard,
};
use crate::cores::{Padded, Sharding};
use crate::event::EventLog;
use crate::exit::ExitReason;
use crate::flow::Waiting;
use crate::id::{Creation, NodeId, Pid};
use crate::inspect::trace_ended;
use crate::panic::install_hook;
use crate::process::{
    AnyProcess, BlockGuard, EnterGuard, FailedExit, FindError, Process, bind_thread, current_node,
    with_current_node,
};
use crate::router::{NoRouter, RouteError, Router};
use crate::signal::{Encoded, Signal, Target};
use crate::sorted::{SortedMap, SortedSet};
use crate::testing::TestControl;
use crate::timer::Timers;
use crate::{report, task};

/// The serial number in the pid of the node itself. This pid stands for code outside of processes.
pub(super) const NODE_SERIAL: u64 = 0;

/// The part of a node that runs its processes. Cheap to clone. A program can run several nodes.
///
/// | to | use |
/// |---|---|
/// | identify nodes | [`id`](Self::id), [`peers`](Self::peers), [`node_of`](Self::node_of) |
/// | use local names | [`register`](Self::register), [`whereis`](Self::whereis) |
/// | inspect processes | [`processes`](Self::processes), [`process_info`](Self::process_info) |
/// | terminate a process, or wait for its exit | [`exit`](Self::exit), [`ended`](Self::ended) |
/// | run a process that is not a server | [`spawn`](Self::spawn) |
///
/// A server manages its links and monitors through its `Context`.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let node = Node::start_local().await;
/// let words = Agent::start(Vec::<String>::new).name("words").await?;
/// assert_eq!(node.local().whereis("words"), Some(words.pid()));
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct LocalNode(pub(super) Arc<NodeHandle>);

// Each message reads some of these fields, so those that change often are padded.
pub(super) struct Inner {
    id: NodeId,
    creation: Creation,
    started: Instant,
    runtime: Handle,
    pub(super) is_private: bool,
    test_control: TestControl,
    sharding: Sharding,
    pub(super) thread_handles: ThreadHandles,
    serial: Padded<AtomicU64>,
    pub(super) processes: DashMap<u64, Arc<dyn AnyProcess>, BySerial>,
    pub(super) names: DashMap<Arc<str>, Pid, foldhash::quality::RandomState>,
    pub(super) keyed_tables: KeyedTables,
    pub(super) leftovers: Leftovers,
    pub(super) observers: Observers,
    pub(super) peers: Padded<Mutex<PeerTable>>,
    pub(super) peer_quotas: Mutex<PeerQuotas>,
    pub(super) remote_relations: Mutex<RemoteRelations>,
    pub(super) pending: Padded<PendingCalls>,
    pub(super) forwarded: Mutex<ForwardedHandles>,
    pub(super) dead_letters: AtomicU64,
    pub(super) dropped_casts: Mutex<DroppedCasts>,
    /// Whether new calls from other nodes are refused.
    pub(super) draining: AtomicBool,
    pub(super) began_draining: tokio::sync::Notify,
    pub(super) is_stopping_processes: AtomicBool,
    pub(super) hang_watch: Mutex<HangWatch>,
    /// How many processes were killed because they did not stop in time.
    pub(super) overdue_kills: AtomicU64,
    pub(super) lease: Lease,
    pub(super) clock_watch: ClockWatch,
    event_log: EventLog,
    skipped: SkipCounters,
    fails_on_overload: AtomicBool,
    extensions: DashMap<TypeId, Arc<dyn Any + Send + Sync>>,
    pub(super) permanent_extensions: PermanentExtensions,
    pub(super) exit_hook: OnceLock<Arc<dyn ExitHook>>,
    pub(super) end_counter: OnceLock<EndCounter>,
    inbound: InboundCalls,
    deadlines: Arc<Deadlines>,
    deadlock_reports: DeadlockReports,
    routers: Routers,
    timers: Arc<Timers>,
    timers_task: tokio::task::AbortHandle,
    vitals: Vitals,
}

impl Drop for Inner {
    fn drop(&mut self) {
        runtimes::remove(self);
        self.timers_task.abort();
        self.deadlines.close();
    }
}

impl LocalNode {
    /// Starts a node with a new creation in the current tokio runtime.
    ///
    /// # Panics
    /// Panics outside of a tokio runtime.
    #[doc(hidden)]
    #[must_use]
    pub fn start(id: NodeId) -> Self {
        Self::start_controlled(id, Creation::random(), TestControl::default())
    }

    /// Like [`start`](Self::start), for a node that does not count as one of its runtime.
    #[doc(hidden)]
    #[must_use]
    pub fn start_private(id: NodeId) -> Self {
        Self::new(id, Creation::random(), TestControl::default(), true)
    }

    /// Starts a node that tests can control through `test_control`.
    pub(crate) fn start_controlled(
        id: NodeId,
        creation: Creation,
        test_control: TestControl,
    ) -> Self {
        Self::new(id, creation, test_control, false)
    }

    fn new(id: NodeId, creation: Creation, test_control: TestControl, is_private: bool) -> Self {
        install_hook();
        let runtime = Handle::current();
        let sharding = Sharding::of(&runtime);

        let vitals = Vitals::default();
        let deadlines = Arc::new(Deadlines::new());
        let timers = Arc::new(Timers::new(sharding));
        let ticking = Arc::clone(&timers);
        let ticking = vitals.restarting("timers", move || {
            let timers = Arc::clone(&ticking);
            async move { timers.run().await }
        });
        let timers_task = task::spawn_controlled(&runtime, test_control.clone(), Box::pin(ticking));

        let node = Self(NodeHandle::first(Inner {
            id,
            creation,
            started: Instant::now(),
            runtime,
            is_private,
            test_control,
            sharding,
            thread_handles: ThreadHandles::new(sharding, OnceLock::new),
            serial: Padded::new(AtomicU64::new(NODE_SERIAL)),
            processes: sharding.process_table(),
            names: sharding.map(),
            keyed_tables: KeyedTables::default(),
            leftovers: Leftovers::default(),
            observers: Observers::default(),
            peers: Padded::default(),
            peer_quotas: Mutex::default(),
            remote_relations: Mutex::default(),
            pending: Padded::default(),
            forwarded: Mutex::default(),
            dead_letters: AtomicU64::new(0),
            dropped_casts: Mutex::default(),
            draining: AtomicBool::new(false),
            began_draining: tokio::sync::Notify::new(),
            is_stopping_processes: AtomicBool::new(false),
            hang_watch: Mutex::default(),
            overdue_kills: AtomicU64::new(0),
            lease: Lease::new(),
            clock_watch: ClockWatch::default(),
            event_log: EventLog::default(),
            skipped: SkipCounters::default(),
            fails_on_overload: AtomicBool::new(false),
            extensions: DashMap::default(),
            permanent_extensions: PermanentExtensions::default(),
            exit_hook: OnceLock::new(),
            end_counter: OnceLock::new(),
            inbound: InboundCalls::default(),
            deadlines,
            deadlock_reports: DeadlockReports::new(),
            routers: Routers::new(),
            timers,
            timers_task: timers_task.abort_handle(),
            vitals: vitals.clone(),
        }));
        vitals.attach(&node);

        let sweep = Arc::clone(&node.0.deadlines);
        let weak = node.downgrade();
        let guard = SweepGuard::new(&node, &sweep);
        // The task ends by itself, after the node is dropped and its last call is over.
        drop(node.spawn_task(Box::pin(async move {
            let run = || sweep.run(weak.clone());
            vitals.restarting("call timeouts", run).await;
            drop(guard);
        })));
        runtimes::add(&node);
        node
    }

    /// Returns the current node. This is one of the following:
    ///
    /// - The node of the running process.
    /// - The node that was made current with [`enter`](Self::enter).
    /// - The node started by `#[noex::main]`, if this thread belongs to that node's runtime.
    /// - The node that was started on the current tokio runtime and has not been stopped, if there
    ///   is exactly one such node.
    /// - The program's default node, unless the current tokio runtime has several nodes.
    #[must_use]
    pub fn current() -> Option<Self> {
        current_node()
    }

    /// Like [`current`](Self::current), for code that runs for each message.
    #[doc(hidden)]
    #[must_use]
    pub fn current_sender() -> Option<Self> {
        with_current_node(|node| Some(node.clone_for_thread()))
            .or_else(runtimes::node_of_runtime_or_default)
    }

    /// Like `clone`, but uses a reference count that other threads rarely write to.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn clone_for_thread(&self) -> Self {
        match NodeHandle::of_thread(self.inner()) {
            Some(handle) => Self(handle),
            None => self.clone(),
        }
    }

    /// Lends the current node to `look`, which must not start or run a process. Unlike
    /// [`current`](Self::current), it changes no reference count, and does not find the node of a
    /// runtime.
    #[doc(hidden)]
    #[inline]
    pub fn with_current<T>(look: impl Fn(&Self) -> Option<T>) -> Option<T> {
        with_current_node(look)
    }

    /// Makes this node the thread's current node until the guard is dropped. Guards can be dropped
    /// in any order: the newest remaining one determines the current node.
    #[must_use = "the node is current while the guard lives"]
    pub fn enter(&self) -> EnterGuard {
        EnterGuard::new(self)
    }

    /// Like [`enter`](Self::enter), for a block that does not await. It allocates nothing, and its
    /// guard also leaves the nodes that the block has left entered.
    #[doc(hidden)]
    #[must_use = "the node is current while the guard lives"]
    pub fn enter_block(&self) -> BlockGuard {
        BlockGuard::new(self.clone())
    }

    /// Binds the calling thread to the node in `cell`, which becomes the thread's
    /// [current](Self::current) node. `cell` may be filled later. Call this on each thread of a
    /// runtime, so that tasks outside of processes have a current node.
    #[doc(hidden)]
    pub fn bind_thread(cell: Arc<OnceLock<Self>>) {
        bind_thread(cell);
    }

    /// Returns the identity of the node.
    #[must_use]
    pub fn id(&self) -> &NodeId {
        &self.0.id
    }

    /// Returns the creation, which identifies this run of the node.
    #[must_use]
    pub fn creation(&self) -> Creation {
        self.0.creation
    }

    /// Returns the time since the Unix epoch, by the wall clock, which can jump.
    #[doc(hidden)]
    #[must_use]
    #[expect(
        clippy::disallowed_methods,
        reason = "the only place that reads the wall clock"
    )]
    pub fn wall_clock(&self) -> Duration {
        self.0.test_control.wall_clock().unwrap_or_else(|| {
            let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
            // A time before 1970 counts as 1970.
            now.unwrap_or_default()
        })
    }

    /// Returns when the node was started.
    #[doc(hidden)]
    #[must_use]
    pub fn started(&self) -> Instant {
        self.0.started
    }

    /// Returns how long the node has been running.
    #[must_use]
    pub fn uptime(&self) -> Duration {
        self.0.started.elapsed()
    }

    /// Returns the number of running processes.
    #[must_use]
    pub fn process_count(&self) -> usize {
        self.0.processes.len()
    }

    /// Returns the number of calls from this node that are waiting for a reply from another node.
    #[must_use]
    pub fn pending_calls(&self) -> usize {
        self.0.pending.len()
    }

    /// Returns the number of calls from other nodes that this node has not answered yet.
    #[must_use]
    pub fn calls_in_flight(&self) -> usize {
        self.0.inbound.len()
    }

    /// Returns the number of messages that were dropped because the target process did not exist or
    /// its mailbox was full. Only casts from other nodes and messages sent with `flood` are
    /// counted.
    #[must_use]
    pub fn dead_letters(&self) -> u64 {
        self.0.dead_letters.load(Ordering::Relaxed)
    }

    /// Sets the router, which sends signals to other nodes. The previous router is only dropped
    /// with the node.
    #[doc(hidden)]
    pub fn attach(&self, router: Arc<dyn Router>) {
        self.0.routers.replace(router);
    }

    /// Removes the router. No other node can be reached then.
    #[doc(hidden)]
    pub fn detach(&self) {
        self.attach(Arc::new(NoRouter));
    }

    /// Returns the router.
    #[doc(hidden)]
    #[must_use]
    pub fn router(&self) -> Arc<dyn Router> {
        Arc::clone(self.0.routers.current())
    }

    /// Returns the maximum size of an encoded message to the node `to`. Within a node, there is no
    /// limit.
    #[doc(hidden)]
    #[must_use]
    pub fn message_size_max(&self, to: Creation) -> usize {
        if to == self.creation() {
            usize::MAX
        } else {
            self.borrow_router().message_size_max()
        }
    }

    /// Like [`router`](Self::router), but changes no reference count.
    #[doc(hidden)]
    #[must_use]
    pub fn borrow_router(&self) -> &dyn Router {
        &**self.0.routers.current()
    }

    /// Returns how to split state that the threads of this node share.
    #[doc(hidden)]
    #[must_use]
    pub fn sharding(&self) -> Sharding {
        self.0.sharding
    }

    /// Sends `payload` to the process named `topic` on each of the nodes `to`. These are usually
    /// the [`neighbours`](Self::neighbours), which forward the payload if it is new to them.
    ///
    /// # Delivery
    /// At most once. The payload is dropped if it can't be sent to a node, or if the mailbox of the
    /// process is full. Protocols that use floods must therefore compare their state with other
    /// nodes from time to time.
    #[doc(hidden)]
    pub fn flood(&self, to: &[Creation], topic: &str, payload: &Bytes) {
        let name: Arc<str> = topic.into();
        for node in to.iter().copied() {
            let flood = Signal::Flood {
                from: self.0.creation,
                payload: payload.clone(),
            };
            let name = Arc::clone(&name);
            let sent = self.send(&Target::Named { node, name }, flood);
            if let Err(error @ RouteError::TooLarge { .. }) = sent {
                report!(
                    warn, EventKind::LimitReached, peer = %node, topic, %error,
                    "flooded message too large to send: raise message_size_max"
                );
            } else if let Err(error) = sent {
                crate::debug!(peer = %node, topic, %error, "flooded message not sent");
            }
        }
    }

    /// Returns the nodes to which this one sends floods. Floods reach all nodes, because each node
    /// forwards those that it has not seen before.
    #[doc(hidden)]
    #[must_use]
    pub fn neighbours(&self) -> Vec<Creation> {
        self.router().neighbours()
    }

    /// Sends a signal to its target, on this node or another one.
    ///
    /// # Errors
    /// Returns [`RouteError`] if the target is on another node and the signal was not sent. It is
    /// not an error if the target does not exist on this node. If the signal is a call, a link or a
    /// monitor, its sender is notified instead.
    #[doc(hidden)]
    pub fn send(&self, to: &Target, signal: Signal) -> Result<(), RouteError> {
        if to.creation() == self.0.creation {
            self.deliver(self.0.creation, to, signal);
            return Ok(());
        }
        self.0.routers.current().route(to, signal)
    }

    /// Like [`send`](Self::send), for a message that may wait for credit.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn route_message(
        &self,
        to: &Target,
        message: Encoded,
    ) -> Result<Option<Waiting>, RouteError> {
        if to.creation() == self.creation() {
            return self.send(to, Signal::Message(message)).map(|()| None);
        }
        self.0.routers.current().route_message(to, message)
    }

    /// Looks up a process on this node by its pid.
    ///
    /// # Errors
    /// Returns [`FindError::NoProcess`] if the process is not running, or
    /// [`FindError::OtherMessages`] if it has a different message type.
    pub fn find<M: Send + 'static>(&self, pid: Pid) -> Result<Arc<Process<M>>, FindError> {
        let Some(process) = self.cached_process(pid) else {
            return Err(FindError::NoProcess);
        };
        match Arc::downcast(process) {
            Ok(process) => Ok(process),
            Err(_other) => Err(FindError::OtherMessages),
        }
    }

    /// Returns `true` if `pid` is a running process on this node.
    #[must_use]
    pub fn is_alive(&self, pid: Pid) -> bool {
        self.process(pid).is_some()
    }

    /// Waits until a process has exited. The process can be on any node. `target` is its pid, or a
    /// [`Target`] that identifies the process by its local name.
    pub fn ended(&self, target: impl Into<Target>) -> super::Ended {
        super::Ended::of(self, target.into())
    }

    /// Returns the value of type `T` that was attached to this node, such as a registry.
    #[doc(hidden)]
    #[must_use]
    pub fn extension<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        let value = Arc::clone(&*self.0.extensions.get(&TypeId::of::<T>())?);
        value.downcast().ok()
    }

    /// Attaches a value to this node. Replaces a value of the same type.
    #[doc(hidden)]
    pub fn extend<T: Any + Send + Sync>(&self, value: Arc<T>) {
        self.0.extensions.insert(TypeId::of::<T>(), value);
    }

    /// Returns the extension of this type, and adds it first if the node has none.
    #[doc(hidden)]
    #[must_use]
    pub fn extension_or_default<T: Any + Send + Sync + Default>(&self) -> Arc<T> {
        let entry = self.0.extensions.entry(TypeId::of::<T>());
        let value = Arc::clone(&entry.or_insert_with(|| Arc::new(T::default())));
        value.downcast().unwrap_or_default()
    }

    /// Returns `true` if both handles refer to the same node.
    #[inline]
    pub(crate) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0.inner, &other.0.inner)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn runtime(&self) -> &Handle {
        &self.0.runtime
    }

    /// Returns the supervision of noex's own tasks on this node.
    #[doc(hidden)]
    #[must_use]
    pub fn vitals(&self) -> &Vitals {
        &self.0.vitals
    }

    /// Spawns a task of this node.
    pub(crate) fn spawn_task<T: Send + 'static>(
        &self,
        future: Pin<Box<dyn Future<Output = T> + Send>>,
    ) -> JoinHandle<T> {
        task::spawn_controlled(&self.0.runtime, self.0.test_control.clone(), future)
    }

    pub(crate) fn test_control(&self) -> &TestControl {
        &self.0.test_control
    }

    pub(crate) fn deadlines(&self) -> &Deadlines {
        &self.0.deadlines
    }

    pub(crate) fn deadlock_reports(&self) -> &DeadlockReports {
        &self.0.deadlock_reports
    }

    pub(super) fn timers(&self) -> &Timers {
        &self.0.timers
    }

    pub(crate) fn outbound_calls(&self) -> &PendingCalls {
        &self.0.pending
    }

    pub(crate) fn inbound_calls(&self) -> &InboundCalls {
        &self.0.inbound
    }

    pub(crate) fn event_log(&self) -> &EventLog {
        &self.0.event_log
    }

    pub(crate) fn overload_setting(&self) -> &AtomicBool {
        &self.0.fails_on_overload
    }

    pub(crate) fn skip_counters(&self) -> &SkipCounters {
        &self.0.skipped
    }

    /// Returns the serial number of the newest pid.
    pub(super) fn last_serial(&self) -> u64 {
        self.0.serial.load(Ordering::Relaxed)
    }

    pub(crate) fn next_pid(&self) -> Pid {
        let serial = self.0.serial.fetch_add(1, Ordering::Relaxed) + 1;
        Pid::new(self.0.creation, serial)
    }

    pub(crate) fn process_started(&self, process: Arc<dyn AnyProcess>) {
        self.inherit_fence(&*process);
        self.0.processes.insert(process.pid().serial(), process);
    }

    pub(crate) fn process(&self, pid: Pid) -> Option<Arc<dyn AnyProcess>> {
        if pid.creation() != self.0.creation {
            return None;
        }
        self.0
            .processes
            .get(&pid.serial())
            .map(|entry| Arc::clone(&entry))
    }

    /// Returns the running processes, in the order in which they were started.
    #[must_use]
    pub fn processes(&self) -> Vec<Pid> {
        let creation = self.0.creation;
        let mut serials: Vec<u64> = self.0.processes.iter().map(|entry| *entry.key()).collect();
        serials.sort_unstable();
        serials
            .into_iter()
            .map(|serial| Pid::new(creation, serial))
            .collect()
    }

    /// Returns the processes, the oldest first. Skips those that end meanwhile, and holds no lock.
    pub(crate) fn live_processes(&self) -> impl Iterator<Item = Arc<dyn AnyProcess>> {
        self.processes()
            .into_iter()
            .filter_map(|pid| self.process(pid))
    }

    /// Returns the pids of the running processes at these addresses. This reads the whole table,
    /// but none of the processes.
    pub(crate) fn pids_at(&self, addresses: &SortedSet<usize>) -> SortedMap<usize, Pid> {
        let mut pids = SortedMap::new();
        for entry in &self.0.processes {
            let address = entry.value().addr();
            if addresses.contains(&address) {
                pids.insert(address, Pid::new(self.0.creation, *entry.key()));
            }
        }
        pids
    }

    pub(super) fn inner(&self) -> &Inner {
        &self.0.inner
    }

    /// Returns a weak handle, which does not keep the node alive.
    #[doc(hidden)]
    #[must_use]
    pub fn downgrade(&self) -> WeakNode {
        WeakNode(Arc::downgrade(&self.0.inner))
    }

    /// Returns the pid of the node itself. This pid represents code that runs outside of any
    /// process.
    #[must_use]
    pub fn pid(&self) -> Pid {
        Pid::new(self.0.creation, NODE_SERIAL)
    }

    /// Removes a process whose names are [free](Self::free_names), and reports its end. Logs a
    /// `failed` exit that no other process takes.
    pub(crate) fn process_ended(
        &self,
        process: &dyn AnyProcess,
        reason: &ExitReason,
        failed: Option<&FailedExit>,
    ) {
        trace_ended(process, reason);
        let pid = process.pid();
        if let Some(explorer) = crate::explorer::current() {
            let is_crash = self.test_control().is_killed();
            explorer.process_ends(pid, if is_crash { None } else { Some(reason) });
        }
        if let ExitReason::Panic(_) = reason {
            self.0.vitals.process_panicked(pid, reason);
        }
        self.0.processes.remove(&pid.serial());
        self.0.timers.forget(pid);
        self.count_end(process, reason);
        if let Some(hook) = self.0.exit_hook.get() {
            hook.process_ended(self, pid);
        }
        let is_taken = self.notify_exit(process, reason, failed);
        if let Some(failed) = failed
            && !is_taken
        {
            failed.report(self);
        }
        process.mailbox().end(reason).notify(reason);
    }
}

/// A weak handle to a node, which does not keep it alive.
#[derive(Clone)]
pub struct WeakNode(Weak<Inner>);

impl WeakNode {
    /// Creates a handle that refers to no node.
    #[cfg(all(test, not(noex_loom)))]
    pub(crate) const fn none() -> Self {
        Self(Weak::new())
    }

    /// Returns the node, if it still exists.
    #[must_use]
    pub fn upgrade(&self) -> Option<LocalNode> {
        let inner = self.0.upgrade()?;
        let handle = NodeHandle::of_thread(&inner).unwrap_or_else(|| NodeHandle::new(inner));
        Some(LocalNode(handle))
    }
}

impl fmt::Debug for WeakNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WeakNode")
    }
}

/// Lets functions accept both a node and a type that wraps one.
impl AsRef<Self> for LocalNode {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl fmt::Debug for LocalNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LocalNode({} {})", self.0.id, self.0.creation)
    }
}
