//! `Context`: the operations that a server can perform as a process.

use std::fmt;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use noex_core::call::{CallGuard, SkipReason};
use noex_core::explorer::{self, Seen};
use noex_core::process::Process;
use noex_core::{CallError, ExitReason, LocalNode, MonitorRef, Peer, Pid, effects};
use tokio::time::Instant;

use crate::context::pending_work::{Continuation, LazyWork, PendingWork};
use crate::durable::{is_durable, store_time};
use crate::lifecycle::ending::Seat;
use crate::run::warnings;
use crate::{Flow, GenServer, Request, ServerRef};

/// Gives a server access to process operations, such as monitors, links and timers. Every callback
/// receives a context.
///
/// # Methods by purpose
///
/// | purpose | methods |
/// |---|---|
/// | the server itself | [`this`], [`pid`], [`node`], [`stop_on_error`] |
/// | the time | [`now`], [`deadline`] |
/// | monitors and links | [`monitor`], [`link`], [`trap_exit`], [`exit`], [`monitor_nodes`] |
/// | timers | [`cast_after`], [`cast_interval`], [`send_after`], [`cancel_timer`] |
/// | between messages | [`continue_with`], [`set_idle_timeout`], [`hibernate`] |
/// | background work and streams | [`spawn`], [`cast_when`], [`attach`] |
/// | entities | [`key`] |
/// | durable servers | [`commit`], [`deliver`], [`schedule`], [`repeat`], [`job`], [`append`] |
/// | connected clients | [`push_all`], [`push`], [`connections`], [`close`] |
///
/// # In memory or stored?
///
/// | to | in memory | stored with the state |
/// |---|---|---|
/// | do something later | [`cast_after`] | [`schedule`]; [`alarm_at`] if you only need one timer |
/// | do something regularly | [`cast_interval`] | [`repeat`] |
/// | cancel a timer | [`cancel_timer`] | [`unschedule`], [`cancel_alarm`] |
/// | do slow or external work | [`spawn`], [`cast_when`] | [`job`], in an entity |
/// | notify another server | [a cast](ServerRef::cast) | [`deliver`], to a durable server |
///
/// The in-memory methods work in every server, and write nothing to the store. Their timers and
/// tasks are cancelled when the process exits. A move to another node waits for tasks for up to 2 s,
/// and takes only some timers along: see [`cast_after`]. A cast can be lost in a crash.
///
/// The methods under "stored with the state" need a durable server. Their effects are part of the
/// handler's commit, so they survive crashes, deployments and moves between nodes. Use them for
/// work that must not be lost.
///
/// # Moving to another node
/// Before it leaves its node, a server waits for up to 2 s for its late replies and tasks.
/// While it waits, the server handles the results of `cx.cast_when`. As long as it owes a
/// reply, it also handles timers, `#[info]` messages and the casts that its tasks have sent,
/// because they may lead to the reply. Other calls and casts wait for the next process. A move
/// does not wait for an attached stream, or for a `cx.spawn` task that `#[continue_]` began at
/// the start.
///
/// [`this`]: Self::this
/// [`pid`]: Self::pid
/// [`node`]: Self::node
/// [`stop_on_error`]: Self::stop_on_error
/// [`now`]: Self::now
/// [`deadline`]: Self::deadline
/// [`monitor`]: Self::monitor
/// [`link`]: Self::link
/// [`trap_exit`]: Self::trap_exit
/// [`exit`]: Self::exit
/// [`monitor_nodes`]: Self::monitor_nodes
/// [`send_after`]: Self::send_after
/// [`continue_with`]: Self::continue_with
/// [`set_idle_timeout`]: Self::set_idle_timeout
/// [`hibernate`]: Self::hibernate
/// [`attach`]: Self::attach
/// [`key`]: Self::key
/// [`commit`]: Self::commit
/// [`append`]: Self::append
/// [`push_all`]: Self::push_all
/// [`push`]: Self::push
/// [`connections`]: Self::connections
/// [`close`]: Self::close
/// [`cast_after`]: Self::cast_after
/// [`schedule`]: Self::schedule
/// [`alarm_at`]: Self::alarm_at
/// [`cast_interval`]: Self::cast_interval
/// [`repeat`]: Self::repeat
/// [`cancel_timer`]: Self::cancel_timer
/// [`unschedule`]: Self::unschedule
/// [`cancel_alarm`]: Self::cancel_alarm
/// [`spawn`]: Self::spawn
/// [`cast_when`]: Self::cast_when
/// [`job`]: Self::job
/// [`deliver`]: Self::deliver
///
/// # Examples
/// A handler takes the context as its last parameter. This session closes itself after a minute:
/// ```
/// use std::time::Duration;
///
/// use noex::prelude::*;
///
/// struct Session;
///
/// #[noex::server]
/// impl Session {
///     fn init(cx: &mut Context<Self>) -> Self {
///         cx.cast_after(Duration::from_secs(60), SessionCast::Expire);
///         Self
///     }
///
///     #[cast]
///     fn expire(&self) -> Flow {
///         Flow::Stop(ExitReason::Normal)
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// let session = Session::start(()).await?;
/// assert_eq!(session.ended().await, ExitReason::Normal);
/// # Ok(())
/// # }
/// ```
pub struct Context<S: GenServer> {
    process: Arc<Process<Request<S>>>,
    deadline: Deadline,
    /// Timers and other scheduled work. Created on first use, because most servers have none.
    pending_work: LazyWork,
}

/// The deadline of the call that is being handled.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Deadline {
    /// The deadline in nanoseconds since the node started, or `None` if there is no deadline. Not
    /// an `Instant`, because that would make every server larger.
    At(Option<NonZeroU64>),
    /// The call comes from this node. Its guard gives access to the deadline.
    OfCall(CallGuard),
}

impl Deadline {
    pub(crate) const NONE: Self = Self::At(None);

    pub(crate) fn new(at: Option<Instant>, node: &LocalNode) -> Self {
        let nanos = |at: Instant| u64::try_from((at - node.started()).as_nanos());
        Self::At(at.and_then(|at| NonZeroU64::new(nanos(at).ok()?.max(1))))
    }
}

/// Methods for the server's own address, the time, and errors.
impl<S: GenServer> Context<S> {
    /// Returns a reference to the server itself, which can be sent to other processes.
    ///
    /// # Examples
    /// A worker makes itself reachable through both a typed reference and a local name:
    /// ```
    /// use noex::prelude::*;
    ///
    /// struct Worker;
    ///
    /// #[noex::server]
    /// impl Worker {
    ///     fn init(cx: &mut Context<Self>) -> Result<Self, ExitReason> {
    ///         let name = format!("worker-{}", cx.pid().serial());
    ///         cx.node().register(&name, cx.pid()).map_err(ExitReason::error)?;
    ///         Ok(Self)
    ///     }
    ///
    ///     #[call]
    ///     fn address(&self, cx: &mut Context<Self>) -> ServerRef<Worker> {
    ///         cx.this()
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let pid = Worker::start(()).await?.pid();
    /// let name = format!("worker-{}", pid.serial());
    /// assert_eq!(Worker::at(name.as_str()).address().await?.pid(), pid);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn this(&self) -> ServerRef<S> {
        ServerRef::local(Arc::clone(&self.process))
    }

    /// Returns the pid of the server.
    ///
    /// # Examples
    /// See [`this`](Self::this).
    #[must_use]
    pub fn pid(&self) -> Pid {
        self.process.pid()
    }

    /// Returns the process table of the server's node. To get the full `Node`, with its registry
    /// and its cluster, call `Node::current()`.
    ///
    /// # Examples
    /// See [`this`](Self::this).
    #[must_use]
    pub fn node(&self) -> &LocalNode {
        self.process.node()
    }

    /// Returns the current time. The same clock determines when an [alarm](Self::alarm_at) is due.
    ///
    /// Use this method instead of `SystemTime::now()`. The time comes from the node's wall clock,
    /// which can jump and can differ between nodes. In a durable server on PostgreSQL, however, the
    /// result stays within half a second of the database's clock. In `noex::testing` clusters, it
    /// follows the paused clock.
    ///
    /// # Examples
    /// A test can fast-forward a server that reads the time with `now`:
    /// ```
    /// use std::time::{Duration, SystemTime};
    ///
    /// use noex::prelude::*;
    ///
    /// struct Token {
    ///     expires: SystemTime,
    /// }
    ///
    /// #[noex::server]
    /// impl Token {
    ///     fn init(cx: &mut Context<Self>) -> Self {
    ///         Self { expires: cx.now() + Duration::from_secs(60) }
    ///     }
    ///
    ///     #[call]
    ///     fn is_valid(&self, cx: &mut Context<Self>) -> bool {
    ///         cx.now() < self.expires
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let _node = noex::testing::node().await;
    /// let token = Token::start(()).await?;
    /// assert!(token.is_valid().await?);
    /// tokio::time::sleep(Duration::from_secs(61)).await;
    /// assert!(!token.is_valid().await?);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn now(&self) -> SystemTime {
        if const { is_durable::<S>() } {
            return SystemTime::UNIX_EPOCH + store_time(self.node());
        }
        SystemTime::UNIX_EPOCH + self.node().wall_clock()
    }

    /// Returns the deadline of the current call: the time at which its caller stops waiting.
    ///
    /// # Examples
    /// This search server returns partial results just before the caller would time out:
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    /// use tokio::time::{Instant, sleep};
    ///
    /// struct Search;
    ///
    /// #[noex::server]
    /// impl Search {
    ///     fn init() -> Self {
    ///         Self
    ///     }
    ///
    ///     #[call]
    ///     async fn scan(&self, cx: &mut Context<Self>) -> u32 {
    ///         let step = Duration::from_secs(1);
    ///         let mut pages = 0;
    ///         while pages < 100 && cx.deadline().is_none_or(|end| Instant::now() + step < end) {
    ///             sleep(step).await; // reads a page
    ///             pages += 1;
    ///         }
    ///         pages
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let search = Search::start(()).await?;
    /// assert_eq!(search.scan().timeout(Duration::from_millis(3_500)).await?, 3);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        match self.deadline {
            Deadline::At(at) => Some(self.node().started() + Duration::from_nanos(at?.get())),
            Deadline::OfCall(guard) => guard.deadline(self.node()),
        }
    }

    /// Converts a result to a [`Flow`] for a handler to return. `Ok` keeps the server running, and
    /// `Err` stops it.
    ///
    /// Unlike a plain [`Flow::Stop`], this logs the error if the server has no supervisor to report
    /// it. `#[noex::server]` does the same for a cast handler that returns a `Result`.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// struct Level(u8);
    ///
    /// #[noex::server]
    /// impl Level {
    ///     fn init() -> Self {
    ///         Self(0)
    ///     }
    ///
    ///     #[cast]
    ///     fn set(&mut self, text: String, cx: &mut Context<Self>) -> Flow {
    ///         let result = self.parse(&text);
    ///         cx.stop_on_error(result)
    ///     }
    ///
    ///     fn parse(&mut self, text: &str) -> Result<(), ExitReason> {
    ///         self.0 = text.parse().map_err(ExitReason::error)?;
    ///         Ok(())
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let level = Level::start(()).await?;
    /// level.set("high".into())?;
    /// assert_eq!(level.ended().await, ExitReason::error("invalid digit found in string"));
    /// # Ok(())
    /// # }
    /// ```
    #[must_use = "the server only stops if the handler returns this"]
    pub fn stop_on_error(
        &self,
        result: Result<(), impl Into<ExitReason>>, // Or use `map_err(ExitReason::error)`.
    ) -> Flow {
        match result {
            Ok(()) => Flow::Continue,
            Err(error) => warnings::failed(self, error.into()),
        }
    }
}

/// Methods for monitors and links, which notify a server when another process exits.
impl<S: GenServer> Context<S> {
    /// Monitors `pid`, which can be on any node. The server receives a
    /// [`Down`](noex_core::mailbox::Down) when that process exits.
    ///
    /// # Examples
    /// A lock that is released if its owner exits without unlocking it:
    /// ```
    /// use noex::prelude::*;
    /// use noex::process::MonitorRef;
    ///
    /// struct Lock(Option<MonitorRef>);
    ///
    /// #[noex::server]
    /// impl Lock {
    ///     fn init() -> Self {
    ///         Self(None)
    ///     }
    ///
    ///     #[call]
    ///     fn try_lock(&mut self, owner: Pid, cx: &mut Context<Self>) -> bool {
    ///         if self.0.is_some() {
    ///             return false;
    ///         }
    ///         self.0 = Some(cx.monitor(owner));
    ///         true
    ///     }
    ///
    ///     #[cast]
    ///     fn unlock(&mut self, cx: &mut Context<Self>) {
    ///         if let Some(monitor) = self.0.take() {
    ///             cx.demonitor(monitor);
    ///         }
    ///     }
    ///
    ///     #[info]
    ///     fn owner_exited(&mut self, down: Down) {
    ///         self.0.take_if(|monitor| *monitor == down.monitor);
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let lock = Lock::start(()).await?;
    /// let ann = Agent::start(|| ()).await?;
    /// let bob = Agent::start(|| ()).await?;
    /// assert!(lock.try_lock(ann.pid()).await?);
    /// assert!(!lock.try_lock(bob.pid()).await?);
    ///
    /// ann.stop().await?;
    /// assert!(lock.try_lock(bob.pid()).await?);
    /// # Ok(())
    /// # }
    /// ```
    pub fn monitor(&self, pid: Pid) -> MonitorRef {
        explorer::sees(Seen::SetsUp("monitor"));
        self.node().monitor(self.pid(), pid)
    }

    /// Removes a monitor.
    ///
    /// # Examples
    /// See [`monitor`](Self::monitor).
    pub fn demonitor(&self, monitor: MonitorRef) {
        explorer::sees(Seen::Cancels("monitor"));
        self.node().demonitor(self.pid(), monitor);
    }

    /// Links the server to `pid`. If either process fails, the other exits too.
    ///
    /// # Examples
    /// This reader stays linked to its connection process until it is told to detach:
    /// ```
    /// use noex::prelude::*;
    ///
    /// struct Reader(Pid);
    ///
    /// #[noex::server]
    /// impl Reader {
    ///     fn init(connection: Pid, cx: &mut Context<Self>) -> Self {
    ///         cx.link(connection);
    ///         Self(connection)
    ///     }
    ///
    ///     #[call]
    ///     fn detach(&self, cx: &mut Context<Self>) {
    ///         cx.unlink(self.0);
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let connection = Agent::start(|| ()).await?;
    /// let linked = Reader::start(connection.pid()).await?;
    /// let detached = Reader::start(connection.pid()).await?;
    /// detached.detach().await?;
    ///
    /// connection.stop().reason(ExitReason::error("reset")).await?;
    /// assert_eq!(linked.ended().await, ExitReason::error("reset"));
    /// assert!(detached.stop().await.is_ok()); // was still running
    /// # Ok(())
    /// # }
    /// ```
    pub fn link(&self, pid: Pid) {
        self.node().link(self.pid(), pid);
    }

    /// Removes a link.
    ///
    /// # Examples
    /// See [`link`](Self::link).
    pub fn unlink(&self, pid: Pid) {
        self.node().unlink(self.pid(), pid);
    }

    /// Sets whether exit signals are passed to [`handle_info`](GenServer::handle_info) instead of
    /// terminating the server.
    ///
    /// A server that traps exits still stops, and runs [`terminate`](GenServer::terminate), in
    /// these cases:
    ///
    /// - The server's parent exits, or asks the server to exit. The parent is the process that the
    ///   server was linked to when it started.
    /// - The server loses its cluster-wide name to another process.
    ///
    /// # Examples
    /// A manager that survives the failure of a linked worker, and can kill a worker that hangs:
    /// ```
    /// use noex::prelude::*;
    ///
    /// struct Manager(Vec<ExitReason>);
    ///
    /// #[noex::server]
    /// impl Manager {
    ///     fn init(worker: Pid, cx: &mut Context<Self>) -> Self {
    ///         cx.trap_exit(true);
    ///         cx.link(worker);
    ///         Self(Vec::new())
    ///     }
    ///
    ///     #[cast]
    ///     fn kill(&self, worker: Pid, cx: &mut Context<Self>) {
    ///         cx.exit(worker, ExitReason::Killed);
    ///     }
    ///
    ///     #[info]
    ///     fn worker_exited(&mut self, exit: Exit) {
    ///         self.0.push(exit.reason);
    ///     }
    ///
    ///     #[call]
    ///     fn failures(&self) -> Vec<ExitReason> {
    ///         self.0.clone()
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let worker = Agent::start(|| ()).await?;
    /// let manager = Manager::start(worker.pid()).await?;
    /// manager.kill(worker.pid())?;
    /// worker.ended().await;
    /// assert_eq!(manager.failures().await?, [ExitReason::Killed]);
    /// # Ok(())
    /// # }
    /// ```
    pub fn trap_exit(&self, trap: bool) {
        self.node().trap_exit(self.pid(), trap);
    }

    /// Asks `pid` to exit with this `reason`. [`ExitReason::Killed`] can't be
    /// [trapped](Self::trap_exit). [`ExitReason::Normal`] has no effect unless it is trapped.
    ///
    /// # Examples
    /// See [`trap_exit`](Self::trap_exit).
    pub fn exit(&self, pid: Pid, reason: ExitReason) {
        if let Some(pending_work) = self.pending_work.get()
            && reason != ExitReason::Normal
        {
            pending_work.tasks.forget_result(pid);
        }
        let node = self.node().clone();
        let from = self.pid();
        let exit = move || {
            if let Err(error) = node.exit(from, pid, reason) {
                noex_core::debug!(
                    process = %pid, %error, "could not send an exit signal"
                );
            }
        };
        effects::hold_or_run(exit);
    }

    /// Subscribes to node events, and returns the other nodes that are currently up.
    /// [`handle_info`](GenServer::handle_info) then receives an event whenever a node comes up or
    /// goes down.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    /// use noex::process::PeerEvent;
    ///
    /// /// Counts the other nodes that are up.
    /// struct Census(usize);
    ///
    /// #[noex::server]
    /// impl Census {
    ///     fn init(cx: &mut Context<Self>) -> Self {
    ///         Self(cx.monitor_nodes().len())
    ///     }
    ///
    ///     #[info]
    ///     fn changed(&mut self, event: PeerEvent) {
    ///         match event {
    ///             PeerEvent::Up(_) => self.0 += 1,
    ///             PeerEvent::Down { .. } => self.0 -= 1,
    ///             _ => {}
    ///         }
    ///     }
    ///
    ///     #[call]
    ///     fn others(&self) -> usize {
    ///         self.0
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let net = noex::testing::cluster(3).await;
    /// let census = net.run_on("a", async { Census::start(()).await }).await?;
    /// assert_eq!(census.others().await?, 2);
    ///
    /// net.kill("c");
    /// net.settle().await;
    /// assert_eq!(census.others().await?, 1);
    /// # Ok(())
    /// # }
    /// ```
    pub fn monitor_nodes(&self) -> Vec<Peer> {
        self.node().monitor_nodes(self.pid())
    }
}

impl<S: GenServer> Context<S> {
    pub(crate) const fn new(process: Arc<Process<Request<S>>>) -> Self {
        Self {
            process,
            deadline: Deadline::NONE,
            pending_work: LazyWork::new(),
        }
    }

    /// Returns a context of the same server for another thread. Both share the pending work.
    pub(crate) fn clone_for_thread(&self) -> Self {
        Self {
            process: Arc::clone(&self.process),
            deadline: self.deadline,
            pending_work: self.pending_work.share(),
        }
    }

    /// Returns the process, and the parts that don't depend on the type of the server.
    pub(crate) fn parts(&mut self) -> (&Process<Request<S>>, &mut Deadline, &LazyWork) {
        (&self.process, &mut self.deadline, &self.pending_work)
    }

    pub(crate) const fn lazy_work(&self) -> &LazyWork {
        &self.pending_work
    }

    pub(crate) fn pending_work(&self) -> &PendingWork {
        self.pending_work.get_or_create()
    }

    /// Returns the pending work, to add a timer or a task to it.
    pub(crate) fn active_work(&self) -> &PendingWork {
        self.pending_work.activate(self.node(), self.pid())
    }

    /// Returns `true` if the server has ever had a timer, a task, a seat or other such work.
    pub(crate) fn has_created_work(&self) -> bool {
        self.pending_work.get().is_some()
    }

    /// Ends the tasks from [`spawn`](Self::spawn), because the server ends.
    pub(crate) fn end_tasks(&self) {
        self.pending_work.end_tasks(self.node(), self.pid());
    }

    pub(crate) fn seat(&self) -> Option<Seat> {
        self.pending_work.get()?.seat()
    }

    #[inline]
    pub(crate) fn take_seat(&self) -> Option<Seat> {
        self.pending_work.get()?.take_seat()
    }

    pub(crate) fn next_continuation(&self) -> Option<Continuation> {
        self.pending_work.next_continuation()
    }

    /// Returns the deadline in a form that can be stored, or passed to another thread.
    pub(crate) const fn stored_deadline(&self) -> Deadline {
        self.deadline
    }

    pub(crate) const fn set_deadline(&mut self, deadline: Deadline) {
        self.deadline = deadline;
    }

    /// Restores the `deadline` of an earlier call. A state machine does this before it handles an
    /// event that the call has caused.
    pub(crate) const fn restore_deadline(&mut self, deadline: Deadline) {
        self.deadline = deadline;
    }

    /// Returns why the call whose deadline was just restored must be skipped, if it must.
    pub(crate) fn skip_reason(&self) -> Option<SkipReason> {
        let is_over = |at: &Instant| Instant::now() >= *at;
        match self.deadline {
            Deadline::At(_) => self.deadline().filter(is_over).map(|_| SkipReason::Expired),
            Deadline::OfCall(guard) => guard.skip_reason(self.node()),
        }
    }

    pub(crate) const fn process(&self) -> &Arc<Process<Request<S>>> {
        &self.process
    }

    pub(crate) fn parent(&self) -> Option<Pid> {
        self.process.parent()
    }

    /// Tells the current call of a durable server that fails if its own commit is the cause. Other
    /// calls get the exit reason, and may be repeated.
    pub(crate) fn fail_unstorable_call(&self) {
        let guard = match self.deadline {
            Deadline::At(None) => return,
            Deadline::At(Some(_)) => None,
            Deadline::OfCall(guard) => Some(guard),
        };
        let keeper = self.keeper();
        if let Some(cause) = keeper.unstorable() {
            let error = CallError::NotCommitted(cause.into());
            keeper.effects().discard_call(guard, error);
        }
    }
}

impl<S: GenServer> fmt::Debug for Context<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Context({})", self.pid())
    }
}
