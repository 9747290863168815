//! `ChildSpec`: how to start, restart and stop a child.

use std::error::Error;
use std::fmt;
use std::future::{Future, pending, ready};
use std::pin::Pin;
use std::sync::Arc;

use noex_core::process::{Contained, KeptMailbox, catch};
use noex_core::{CallError, ExitReason, LocalNode, NameError, Pid, current_pid};
use noex_gen_server::durable::{ServerType, format_of, server_type_of};
use noex_gen_server::ending::Seat;
use noex_gen_server::moving::State;
use noex_gen_server::task::{Task, TaskOutput};
use noex_gen_server::{GenServer, Name, Start, StartError};
use noex_registry::Item;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::remote_child::RemoteChild;
use super::taken_name::FailedStart;
use crate::subtree::{NestedStart, Root};
use crate::{Restart, Shutdown};

/// The name of a child within its supervisor.
pub(crate) type ChildId = Arc<str>;

/// A function that starts a child and links it to the supervisor with the given pid.
type StartChild = dyn Fn(Pid, Given) -> StartFuture + Send + Sync;

/// What a supervisor gives to a child that it starts.
pub(super) enum Given {
    Nothing,
    Mailbox(KeptMailbox),
    Nested(NestedStart),
    Placed(Placed),
}

/// What the host of a distributed supervisor gives to a child that it starts.
pub(super) struct Placed {
    /// The cluster-wide name of the child.
    item: Item,
    /// The mailbox and the state that outlive its process.
    seat: Seat,
    /// Its claim in the store, if it needs one.
    claim: Option<StoreClaim>,
    /// Lets the supervisors below it find their subtree.
    root: Root,
}

/// A claim in the store. Registering a process binds it to the claim.
#[derive(Debug)]
struct StoreClaim(Box<dyn Name>);

impl Name for StoreClaim {
    fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError> {
        self.0.register(node, pid)
    }
}

/// Type-erased functions for moving the state of a child to another node.
#[derive(Debug)]
#[non_exhaustive]
pub struct Movable {
    /// Decodes the state of the child.
    pub decode: fn(&[u8]) -> Result<State, CallError>,
    /// The format number of the stored state, if the child is durable.
    pub format: Option<u32>,
    /// Returns the protocol name of the child.
    pub protocol: fn() -> &'static str,
    /// Returns what the child declares, if it is durable.
    pub server_type: Option<fn() -> ServerType>,
}

impl Movable {
    const fn of<S: GenServer>() -> Option<Self> {
        match S::STATE_CODEC {
            Some(_) => Some(Self {
                decode: State::decode::<S>,
                format: format_of::<S>(),
                protocol: S::protocol,
                server_type: const { server_type_of::<S>() },
            }),
            None => None,
        }
    }
}

/// The future of a child's start. It returns the pid of the child.
pub(crate) type StartFuture = Pin<Box<dyn Future<Output = Result<Pid, FailedStart>> + Send>>;

/// Whether a child is itself a supervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[expect(clippy::exhaustive_enums, reason = "complete by nature")]
pub enum ChildKind {
    /// A child without children of its own.
    Worker,
    /// A child with children of its own.
    Supervisor,
}

/// Describes how to start, restart and stop a child. Clones describe the same child.
///
/// A child can decline to start, for example because it has nothing to do on this machine, by
/// returning [`ExitReason::Normal`] as the error from `init`. As with `ignore` in Erlang/OTP,
/// declining to start does not count as a failure. The supervisor continues as if the child had
/// been stopped with `terminate_child`.
///
/// # Examples
/// ```
/// use std::time::Duration;
///
/// use noex::prelude::*;
/// # struct Worker;
/// # #[noex::server]
/// # impl Worker {
/// #     fn init(_id: u32) -> Self { Self }
/// # }
///
/// let spec = ChildSpec::new("worker", || Worker::start(7).name("worker"))
///     .restart(Restart::Transient)
///     .shutdown(Shutdown::After(Duration::from_secs(1)));
/// assert_eq!(spec.id(), "worker");
/// ```
#[derive(Clone)]
#[must_use = "a specification does not start the child"]
pub struct ChildSpec {
    pub(crate) id: ChildId,
    pub(crate) restart: Restart,
    pub(crate) shutdown: Shutdown,
    /// Whether `shutdown` was set, so that the default of its supervisor does not apply.
    has_own_shutdown: bool,
    pub(crate) kind: ChildKind,
    pub(crate) is_significant: bool,
    movable: Option<&'static Movable>,
    /// Returns the name of the server's type, if the child is a server of the program.
    type_name: Option<fn() -> &'static str>,
    /// The closure that starts the child. `None` after a temporary child has started, because it is
    /// never started again.
    start: Option<Arc<StartChild>>,
    /// How to start the child on another node. It is dropped together with `start`.
    pub(super) remote: Option<Arc<RemoteChild>>,
}

impl ChildSpec {
    /// Describes a worker. `start` is called for each start and restart, and returns the server to
    /// start. The closure is not async, because the supervisor itself awaits the returned `Start`.
    /// Do any async preparation in the worker's `init`.
    ///
    /// By default, the worker is permanent, and a stop [waits while it makes
    /// progress](Shutdown::WhileProgressing). If the worker is temporary, the closure is dropped as
    /// soon as the worker has started. To give the worker a value that can't be cloned, use
    /// [`temporary`](Self::temporary).
    ///
    /// The supervisor waits until the worker's `init` has returned. If `init` can hang, set a
    /// [`Start::timeout`](noex_gen_server::Start::timeout).
    // In its error for an async closure, the compiler quotes the line of `start` with its comment.
    pub fn new<S: GenServer>(
        id: impl Into<Arc<str>>,
        start: impl Fn() -> Start<S> + Send + Sync + 'static, // Leave out `async` and `.await`.
    ) -> Self {
        Self::of_server(id.into(), move || catch_panic(&start))
    }

    /// Describes a [temporary](Restart::Temporary) worker. The worker is started only once, so its
    /// arguments don't need to implement `Clone`.
    ///
    /// Any attempt to start the worker a second time fails. This can happen if you clone the
    /// specification or change its [`restart`](Self::restart) setting, or if the worker had to wait
    /// for its name to become free.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    /// # use std::net::TcpStream;
    /// # struct Connection(TcpStream);
    /// # #[noex::server]
    /// # impl Connection {
    /// #     fn init(socket: TcpStream) -> Self { Self(socket) }
    /// # }
    ///
    /// fn child(socket: TcpStream) -> ChildSpec {
    ///     ChildSpec::temporary("connection", Connection::start(socket))
    /// }
    /// ```
    pub fn temporary<S: GenServer>(id: impl Into<Arc<str>>, start: Start<S>) -> Self {
        const USED: &str = "a child from `ChildSpec::temporary` starts once: use `ChildSpec::new`";
        let start = Mutex::new(Some(start));
        let take = move || match start.lock().take() {
            Some(start) => Ok(start),
            None => Err(StartError::Init(ExitReason::error(USED))),
        };
        Self::of_server(id.into(), take).restart(Restart::Temporary)
    }

    fn of_server<S: GenServer>(
        id: ChildId,
        start: impl Fn() -> Result<Start<S>, StartError> + Send + Sync + 'static,
    ) -> Self {
        let begin = move |parent, given: Given| -> StartFuture {
            match start() {
                Ok(start) => {
                    let start = start.link_with(parent);
                    let (mut start, vacancy) = match given {
                        Given::Nothing => (start, None),
                        Given::Mailbox(kept) => (start.kept_mailbox(kept), None),
                        Given::Nested(nested) => nested.prepare(start),
                        Given::Placed(placed) => (with_placement(start, placed), None),
                    };
                    Box::pin(async move {
                        if let Some(vacancy) = vacancy {
                            vacancy.await;
                        }
                        let started = (&mut start).await;
                        started
                            .map(|server| server.pid())
                            .map_err(|error| FailedStart::new(error, start.take_refused_name()))
                    })
                }
                Err(error) => Box::pin(ready(Err(FailedStart::Other(error)))),
            }
        };

        Self {
            movable: const { &Movable::of::<S>() }.as_ref(),
            // A distributed supervision tree says nothing about the other supervisors of a node.
            type_name: if const { S::__ROLE.is_internal() } {
                None
            } else {
                Some(std::any::type_name::<S>)
            },
            ..Self::with_start(id, begin)
        }
    }

    /// Describes a [task](Task). `make` is called for each start and restart, and returns the
    /// future that the task runs.
    ///
    /// By default, the task is temporary. A supervisor that stops cancels the task, and does
    /// not wait for it to finish. The future returns [`()` or a `Result`](TaskOutput). An error
    /// becomes the task's exit reason, which the supervisor logs.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// let warm_up = ChildSpec::task("warm up", || async { println!("warm") });
    /// let builder = Supervisor::builder().child(warm_up.restart(Restart::Transient));
    /// # drop(builder);
    /// ```
    pub fn task<F>(id: impl Into<Arc<str>>, make: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output: TaskOutput> + Send + 'static,
    {
        let begin = move |parent, given: Given| -> StartFuture {
            let spawned =
                catch_panic(&make).and_then(|work| spawn_task(run_task(work), parent, given));
            Box::pin(ready(spawned.map_err(FailedStart::Other)))
        };
        Self::with_start(id.into(), begin).restart(Restart::Temporary)
    }

    /// Like [`task`](Self::task), but the task is [transient](Restart::Transient) by default: it is
    /// restarted after an error or a panic.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// async fn accept() -> std::io::Result<()> {
    ///     # Ok(())
    ///     // …
    /// }
    ///
    /// let builder = Supervisor::builder().child(ChildSpec::try_task("acceptor", accept));
    /// # drop(builder);
    /// ```
    pub fn try_task<F, E>(
        id: impl Into<Arc<str>>,
        make: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Into<Box<dyn Error + Send + Sync>>,
    {
        Self::task(id, make).restart(Restart::Transient)
    }

    pub(super) fn with_start(
        id: ChildId,
        start: impl Fn(Pid, Given) -> StartFuture + Send + Sync + 'static,
    ) -> Self {
        // The supervisor drops the closure, and must not end if a captured value panics then.
        let start = Contained::new(start);
        Self {
            id,
            restart: Restart::default(),
            shutdown: Shutdown::default(),
            has_own_shutdown: false,
            kind: ChildKind::Worker,
            is_significant: false,
            movable: None,
            type_name: None,
            remote: None,
            start: Some(Arc::new(move |parent, given| start(parent, given))),
        }
    }

    /// Like [`new`](Self::new), but for a child that is a supervisor. The child's shutdown timeout
    /// is [`Unlimited`](Shutdown::Unlimited), so that it has enough time to stop its own children.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let games = ChildSpec::supervisor("games", || DynamicSupervisor::builder().start());
    /// let root = Supervisor::builder().child(games).start().await?;
    /// assert_eq!(root.count_children().await?.supervisors, 1);
    /// # Ok(())
    /// # }
    /// ```
    pub fn supervisor<S: GenServer>(
        id: impl Into<Arc<str>>,
        start: impl Fn() -> Start<S> + Send + Sync + 'static, // Leave out `async` and `.await`.
    ) -> Self {
        Self::new(id, start).of_supervisor()
    }

    pub(super) fn of_supervisor(mut self) -> Self {
        self.kind = ChildKind::Supervisor;
        self.shutdown(Shutdown::Unlimited)
    }

    /// Marks the child as a partition, so that it gets no state from a pool of another size.
    pub(super) fn in_pool(mut self, size: usize) -> Self {
        if let Some(start) = self.start.take() {
            self.start = Some(Arc::new(move |parent, mut given| {
                if let Given::Nested(nested) = &mut given {
                    nested.worker.pool_size = Some(size);
                }
                start(parent, given)
            }));
        }
        self
    }

    /// Sets the child's restart policy.
    pub const fn restart(mut self, restart: Restart) -> Self {
        self.restart = restart;
        self
    }

    /// Sets how the supervisor stops the child.
    pub const fn shutdown(mut self, shutdown: Shutdown) -> Self {
        self.shutdown = shutdown;
        self.has_own_shutdown = true;
        self
    }

    /// Applies the default of the child's supervisor.
    pub(super) const fn or_shutdown(mut self, default: Shutdown) -> Self {
        if !self.has_own_shutdown {
            self.shutdown = default;
        }
        self
    }

    /// Marks the child as significant. A supervisor can be configured to exit when its significant
    /// children have exited; see
    /// [`auto_shutdown`](crate::supervisor::SupervisorBuilder::auto_shutdown).
    ///
    /// A child that is restarted does not count as exited, so this setting has no effect on
    /// permanent children.
    ///
    /// # Examples
    /// See [`auto_shutdown`](crate::supervisor::SupervisorBuilder::auto_shutdown).
    pub const fn significant(mut self) -> Self {
        self.is_significant = true;
        self
    }

    /// Returns the child's ID, which identifies the child within its supervisor.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    pub(super) const fn is_remote(&self) -> bool {
        self.remote.is_some()
    }

    /// Starts the child, linked to its supervisor.
    pub(super) fn start(&self, parent: Pid, given: Given) -> StartFuture {
        if let Some(remote) = &self.remote
            && !matches!(given, Given::Placed(_))
        {
            let id = Arc::clone(&self.id);
            return Box::pin(Arc::clone(remote).start(parent, id, self.shutdown));
        }
        let start = self.start.as_ref();
        start.expect("a temporary child is started once")(parent, given)
    }

    /// Must be called after the child has started. Drops the closure of a temporary child, and
    /// everything that the closure captured.
    pub(super) fn started(&mut self) {
        if self.restart == Restart::Temporary {
            self.start = None;
            self.remote = None;
        }
    }
}

/// A [`ChildSpec`] as a distributed supervisor uses it.
#[derive(Debug, Clone)]
pub struct PlacedSpec(ChildSpec);

impl PlacedSpec {
    /// Wraps `spec`.
    #[must_use]
    pub const fn new(spec: ChildSpec) -> Self {
        Self(spec)
    }

    /// Wraps `spec`, and replaces its id.
    #[must_use]
    pub fn with_id(spec: ChildSpec, id: Arc<str>) -> Self {
        Self(ChildSpec { id, ..spec })
    }

    /// Describes a permanent child that always fails to start, with `reason`.
    #[must_use]
    pub fn failing(id: Arc<str>, reason: ExitReason) -> Self {
        Self(ChildSpec::with_start(id, move |_, _| -> StartFuture {
            let error = StartError::Init(reason.clone());
            Box::pin(ready(Err(FailedStart::Other(error))))
        }))
    }

    /// Returns the child's ID, which identifies the child within its supervisor.
    #[must_use]
    pub fn id(&self) -> &str {
        self.0.id()
    }

    /// Returns the name of the server's type, if the child is a server.
    #[must_use]
    pub fn type_name(&self) -> Option<&'static str> {
        self.0.type_name.map(|name| name())
    }

    /// Returns how the child is stopped.
    #[must_use]
    pub const fn shutdown(&self) -> Shutdown {
        self.0.shutdown
    }

    /// Returns the functions that move the child's state, if it is movable.
    #[must_use]
    pub const fn movable(&self) -> Option<&'static Movable> {
        self.0.movable
    }

    /// Returns `true` if the child is restarted after it has ended with `reason`.
    #[must_use]
    pub const fn is_restarted(&self, reason: &ExitReason) -> bool {
        self.0.restart.applies_to(reason)
    }

    /// Starts the child, linked to its supervisor `host`.
    pub fn start(
        &self,
        host: Pid,
        item: Item,
        seat: Seat,
        claim: Option<impl Name>,
        root: Root,
    ) -> StartFuture {
        let claim = claim.map(|claim| StoreClaim(Box::new(claim)));
        self.0.start(
            host,
            Given::Placed(Placed {
                item,
                seat,
                claim,
                root,
            }),
        )
    }
}

/// Starts a task as a child. Its future only runs after the task has its name and its claim.
fn spawn_task(
    future: impl Future<Output = ()> + Send + 'static,
    parent: Pid,
    given: Given,
) -> Result<Pid, StartError> {
    let node = LocalNode::current().ok_or(StartError::NoNode)?;
    let Given::Placed(Placed {
        item, claim, root, ..
    }) = given
    else {
        return Ok(Task::spawn_child(&node, parent, None, future).pid());
    };
    let (go, gate) = oneshot::channel();
    let gated = async move {
        if gate.await.is_ok() {
            future.await;
        }
    };
    let pid = Task::spawn_child(&node, parent, None, gated).pid();
    item.register(&node, pid)
        .and_then(|()| root.register(&node, pid))
        .map_err(|error| StartError::Init(ExitReason::error(error)))?;
    if let Some(claim) = claim {
        claim
            .register(&node, pid)
            .map_err(|error| StartError::Init(ExitReason::error(error)))?;
    }
    let _task_has_ended = go.send(());
    Ok(pid)
}

/// Runs `work`, and ends the running task with the error that it returns.
async fn run_task(work: impl Future<Output: TaskOutput>) {
    let reason = work.await.into_exit_reason();
    if reason == ExitReason::Normal {
        return;
    }
    let node = LocalNode::current().expect("a task has a node");
    node.end_process(current_pid().expect("a task is a process"), reason);
    pending::<()>().await;
}

fn with_placement<S: GenServer>(start: Start<S>, placed: Placed) -> Start<S> {
    let start = start
        .first_name(placed.item)
        .name(placed.root)
        .seat(placed.seat);
    match placed.claim {
        Some(claim) => start.name(claim),
        None => start,
    }
}

/// Calls the closure that starts a child, and converts a panic into an error. The closure can
/// safely be called again after a panic, because it has only shared access to its captures.
fn catch_panic<T>(make: &impl Fn() -> T) -> Result<T, StartError> {
    catch(make).map_err(|panic| {
        let text = format_args!("the closure that starts the child {panic}");
        StartError::Init(ExitReason::error(text))
    })
}

impl fmt::Debug for ChildSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ChildSpec")
            .field("id", &self.id)
            .field("restart", &self.restart)
            .field("shutdown", &self.shutdown)
            .field("kind", &self.kind)
            .field("is_significant", &self.is_significant)
            .finish_non_exhaustive()
    }
}
