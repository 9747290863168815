//! `Start`: starts a server and waits for its `init`.

use std::fmt;
use std::future::Future;
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use noex_core::call::{ProcessWait, ReplyFuture};
use noex_core::mailbox::Overflow;
use noex_core::node::Ended;
use noex_core::process::{KeptMailbox, Launch, Process, SpawnOptions, current_pid};
use noex_core::{CallError, ExitReason, LocalNode, NameError, NodeLocal, Pid, ReplyTo};
use tokio::task::coop::poll_proceed;
use tracing::Span;

use crate::inspect::{process_type, supervised_type};
use crate::lifecycle::ending::Seat;
use crate::lifecycle::ownership::Ownership;
use crate::run::server_loop::{StartArgs, spawn_server};
use crate::run::storage::InitArgs;
use crate::{GenServer, HolderChange, Request, ServerRef, StartError};

/// A name under which a server can be started: a local name such as `"counter"`, or a `Global` or
/// `Group` name.
///
/// # Examples
/// A custom name type that contains a number:
/// ```
/// use noex::gen_server::Name;
/// use noex::process::{LocalNode, NameError, Pid};
///
/// #[derive(Debug)]
/// struct Shard(u32);
///
/// impl Name for Shard {
///     fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError> {
///         node.register(&format!("shard-{}", self.0), pid)
///     }
/// }
/// ```
pub trait Name: fmt::Debug + Send + 'static {
    /// Registers the process `pid`, which runs on `node`, under this name.
    ///
    /// # Errors
    /// Returns a [`NameError`] if the name was not registered.
    fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError>;

    /// Returns the key under which a durable server with this name stores its state. Returns `None`
    /// if the name does not identify a single server.
    fn as_key(&self) -> Option<&str> {
        None
    }

    /// Returns the name if it is a `Global` one.
    #[doc(hidden)]
    fn global_name(&self) -> Option<&str> {
        None
    }

    /// Returns a future that waits until the process `holder` has released this name, so that
    /// `node` can register the name. If `holder` is about to exit, the future also waits a limited
    /// time for it to exit. Returns `None` for names that are local to one node.
    ///
    /// A supervisor calls this method if a child's name is taken, and starts the child once the
    /// name is free. The supervisor does not drop the future before then, so the future can hold a
    /// reservation on the name.
    fn released(&self, _node: &LocalNode, _holder: Pid) -> Option<HolderChange> {
        None
    }
}

impl Name for String {
    fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError> {
        node.register(self, pid)
    }

    fn as_key(&self) -> Option<&str> {
        Some(self)
    }
}

impl Name for &'static str {
    fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError> {
        node.register(self, pid)
    }

    fn as_key(&self) -> Option<&str> {
        Some(self)
    }
}

/// A future that starts a server and waits for its `init` to finish. Created by
/// [`GenServer::start`]. To start the server without waiting, call [`spawn`](Self::spawn).
///
/// # Large states and futures
/// A server can have a state or arguments of 128 KiB, and an `init` or handlers with futures of
/// 256 KiB, even in a debug build on a thread with tokio's default stack of 2 MiB. noex boxes a
/// state or a future that is larger than 16 KiB, or 64 KiB in a release build. If one handler's
/// future is that large, each message to the server costs an allocation.
///
/// Your own code still creates these values on the stack, and a debug build copies them several
/// times. So keep larger buffers in a `Vec` or a `Box<[T]>`. Do the same for large values in
/// messages, which noex doesn't box, and for large arguments that an async `init` keeps across an
/// `.await`, because its future holds several copies of them.
///
/// # Errors
/// Returns [`StartError`] if the server did not start. In that case, the server's process has
/// exited, and its names have been released.
///
/// # Cancel safety
/// Dropping the future before it is ready kills the server.
#[must_use = "nothing is started unless this is awaited, or `.spawn()` is called"]
pub struct Start<S: GenServer> {
    /// `None` after the process was spawned.
    args: Option<InitArgs<S::Args>>,
    process: Option<Arc<Process<Request<S>>>>,
    starter: Starter,
}

/// The part of a [`Start`] that does not depend on the type of the server.
struct Starter {
    options: Option<StartOptions>,
    /// `None` for most servers, and after the owner has got the process.
    ownership: Option<Box<Ownership>>,
    /// `None` unless the server has a span, or its start is not awaited.
    launch: Option<Box<Launch>>,
    starting: Option<Starting>,
    failed: Option<(StartError, Ended)>,
    refused_name: Option<(LocalNode, Box<dyn Name>)>,
}

/// Why a server did not start. If a name could not be registered, that name is included. Boxed, so
/// that the reply of a successful start is small enough to need no allocation.
pub(crate) type FailedStart = NodeLocal<Box<(StartError, Option<Box<dyn Name>>)>>;

struct StartOptions {
    seat: Option<Seat>,
    node: Option<LocalNode>,
    names: Vec<Box<dyn Name>>,
    spawn_options: SpawnOptions,
    linked: bool,
    timeout: Duration,
}

/// A process that is still running `init`.
struct Starting {
    node: LocalNode,
    pid: Pid,
    parent: Option<Pid>,
    ready: ReplyFuture<Result<(), FailedStart>>,
    /// The process that has polled the start last.
    waiter: Option<Pid>,
    wait: Option<ProcessWait>,
}

/// No field is ever pinned.
impl<S: GenServer> Unpin for Start<S> {}

impl<S: GenServer> Start<S> {
    pub(crate) fn new(args: S::Args) -> Self {
        Self {
            args: Some(InitArgs::new(args)),
            process: None,
            starter: Starter::new(),
        }
    }

    /// Registers the server under `name` before its `init` runs. Can be called more than once.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let first = Agent::start(|| 42_u32).name("answer").await?;
    /// assert_eq!(Agent::get("answer", |answer: &u32| *answer).await?, 42);
    ///
    /// let second = Agent::start(|| 0_u32).name("answer").await;
    /// assert_eq!(second.err(), Some(StartError::AlreadyStarted(first.pid())));
    /// # Ok(())
    /// # }
    /// ```
    pub fn name(mut self, name: impl Name) -> Self {
        if let Some(options) = &mut self.starter.options {
            options.names.push(Box::new(name));
        }
        self
    }

    /// Like [`name`](Self::name), but registers this name before all others.
    #[doc(hidden)]
    pub fn first_name(mut self, name: impl Name) -> Self {
        if let Some(options) = &mut self.starter.options {
            options.names.insert(0, Box::new(name));
        }
        self
    }

    /// Starts the server with the messages and the state in `seat`, and leaves its own there.
    #[doc(hidden)]
    pub fn seat(mut self, seat: Seat) -> Self {
        if let Some(options) = &mut self.starter.options {
            options.seat = Some(seat);
        }
        self
    }

    /// Starts the server with the messages and the names in `kept`, and leaves its own there. This
    /// must be the last option.
    #[doc(hidden)]
    pub fn kept_mailbox(mut self, kept: KeptMailbox) -> Self {
        if let Some(options) = &mut self.starter.options {
            let keep = kept.prepare(&mut options.spawn_options);
            options.spawn_options.process_type = supervised_type::<S>(keep);
            options.seat = Some(Seat::of_kept(kept));
        }
        self
    }

    /// Starts the server on `node` instead of the current node.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let private = Node::start_private().await; // not the current node
    /// let agent = Agent::start(|| 0_u32).name("count").on(private.local()).await?;
    /// assert_eq!(private.local().whereis("count"), Some(agent.pid()));
    /// # Ok(())
    /// # }
    /// ```
    pub fn on(mut self, node: &impl AsRef<LocalNode>) -> Self {
        if let Some(options) = &mut self.starter.options {
            options.node = Some(node.as_ref().clone());
        }
        self
    }

    /// Links the server to the calling process.
    ///
    /// # Examples
    /// A process that starts a linked helper fails together with that helper:
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let parent = Task::spawn_unlinked(async {
    ///     let helper = Agent::start(|| 0_u32).link().await.unwrap();
    ///     Agent::cast(&helper, |_| panic!("out of tea")).unwrap();
    ///     std::future::pending::<()>().await;
    /// });
    /// assert!(matches!(parent.await, Err(ExitReason::Panic(_))));
    /// # Ok(())
    /// # }
    /// ```
    pub fn link(mut self) -> Self {
        if let Some(options) = &mut self.starter.options {
            options.linked = true;
        }
        self
    }

    /// Links the server to `parent`, which can be on another node.
    ///
    /// If the server fails, the parent exits too, unless the parent traps exits. A parent that
    /// traps exits, but has no handler for `Exit`, logs the failure as a warning.
    ///
    /// Unlike an owned child, a linked child exits after its parent, and at the same time as its
    /// siblings. Trapping exits does not let it outlive the parent, and it receives no `Exit`
    /// message for the parent. How the child exits depends on the parent:
    ///
    /// | the parent | a child that traps exits | any other child |
    /// |---|---|---|
    /// | is a server on the same node, and exits with `Normal` or because the node shuts down | handles its queued messages, runs `#[terminate]` and stops | does the same |
    /// | is a task or runs on another node, and exits with `Normal` | stops in the same way | keeps running |
    /// | exits in any other way, such as a stop by its supervisor on a running node | stops in the same way | exits immediately |
    ///
    /// When the node shuts down, it waits for the children that are stopping. If the parent is on
    /// another node, and the child's node shuts down, the child runs `terminate` like any other
    /// server. The parent sees `NoConnection` once that node has left, as it would after a crash,
    /// and so do the other links and monitors on other nodes.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let parent = Agent::start(|| 0_u32).await?;
    /// let child = Agent::start(|| 0_u32).link_with(parent.pid()).await?;
    /// parent.stop().reason(ExitReason::error("no disk")).await?;
    /// assert_eq!(child.ended().await, ExitReason::error("no disk"));
    /// # Ok(())
    /// # }
    /// ```
    pub fn link_with(mut self, parent: Pid) -> Self {
        if let Some(options) = &mut self.starter.options {
            options.spawn_options.link = Some(parent);
        }
        self
    }

    /// Makes `parent` the owner of the server. The server is [linked](Self::link_with) to `parent`,
    /// and never outlives it. Both must be on the same node.
    ///
    /// When the parent exits, it stops its owned children one at a time, newest first. Each child
    /// handles its queued messages and runs `terminate`, even if it doesn't trap exits. This
    /// happens after the parent's own `terminate`, and before other processes learn of the parent's
    /// exit. The same applies if the parent panics, or if its `init` fails.
    ///
    /// A child that exceeds its [`stop_timeout`](Self::stop_timeout) is killed. If the parent is
    /// killed, its owned children are killed too. If that happens at the time limit of a supervisor or
    /// of the node, the children that are not stopping yet first get one more second together.
    ///
    /// A child can itself be a supervisor. To stop many children concurrently, start them under a
    /// `DynamicSupervisor`, and own that. A child that fails while it is being stopped is logged,
    /// and the parent's `stop()` still returns `Ok`.
    ///
    /// If an entity starts again on the same node, it first waits for its previous children to
    /// stop.
    ///
    /// # Time limits
    /// When a supervisor or the node kills the parent at its limit, the child that is being stopped
    /// is killed as soon as it has had a second. The older children only get their extra second if
    /// the node's shutdown has time left. A warning names each child that is killed, and the limit
    /// to raise.
    ///
    /// After a panic or another failure, nothing is stopping the parent, so no limit applies to all
    /// children together. Each child still has its own limit, and a supervisor only restarts the
    /// parent after the last child has exited.
    ///
    /// # Calls to a parent that is stopping
    /// If the parent's `terminate` calls a child that is calling the parent, the child's call fails
    /// with `Deadlock`. A child that fails during that `terminate` doesn't interrupt it.
    ///
    /// While the children stop, the parent handles no messages, so a call to the parent fails with
    /// `Exited`, `NoProcess` or `Deadlock` instead of waiting for its timeout. A cast to the key of
    /// an entity, or to the name of a distributed child, waits for the parent's next process.
    ///
    /// # Starting a child without waiting
    /// After [`spawn`](Self::spawn), a failed `init` sends the parent an exit signal, like any
    /// other failure of the child. If the parent stops first, it waits for the child's `init` and
    /// queued messages, within the child's stop timeout.
    ///
    /// To handle the error of the start instead, await the start in `cx.cast_when`. The child
    /// belongs to the server, and not to that task. If the server exits while the child is still in
    /// `init`, the start is cancelled, and the child exits without running `terminate`.
    ///
    /// # Examples
    /// A shop owns two other servers, a `Database` and a `Writer` that uses it:
    /// ```
    /// use noex::prelude::*;
    /// # struct Database;
    /// # #[noex::server]
    /// # impl Database { fn init() -> Self { Self } }
    /// # struct Writer;
    /// # #[noex::server]
    /// # impl Writer { fn init(_database: ServerRef<Database>) -> Self { Self } }
    ///
    /// struct Shop;
    ///
    /// #[noex::server]
    /// impl Shop {
    ///     async fn init(cx: &mut Context<Self>) -> Result<Self, StartError> {
    ///         let database = Database::start(()).name("database").owned_by(cx.pid()).await?;
    ///         // The writer stops first, so it can use the database in its `terminate`.
    ///         Writer::start(database).owned_by(cx.pid()).await?;
    ///         Ok(Self)
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let node = Node::start_local().await;
    /// Shop::start(()).await?.stop().await?;
    /// assert_eq!(node.local().whereis("database"), None);
    /// # Ok(())
    /// # }
    /// ```
    pub fn owned_by(mut self, parent: Pid) -> Self {
        self.starter.ownership(S::__OWNED_STOP_TIMEOUT).owner = Some(parent);
        self.link_with(parent)
    }

    /// Sets how long an [owned](Self::owned_by) child may take to handle its queued messages and
    /// run `terminate` before its parent kills it. The timeout excludes the time that the child
    /// spends stopping any children that it owns. By default, a child is only killed after 4 s
    /// without progress, or 5 s in a shutdown. A supervisor has no limit by default.
    ///
    /// This has no effect on a server that is not owned. For the child of a supervisor, use
    /// `ChildSpec::shutdown`.
    ///
    /// # Examples
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    ///
    /// struct Uploader;
    ///
    /// #[noex::server]
    /// impl Uploader {
    ///     fn init() -> Self {
    ///         Self
    ///     }
    ///
    ///     #[terminate]
    ///     async fn flush(&mut self) {
    ///         tokio::time::sleep(Duration::from_secs(60)).await; // hangs
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let parent = Agent::start(|| 0_u32).await?;
    /// let start = Uploader::start(()).owned_by(parent.pid());
    /// let uploader = start.stop_timeout(Duration::from_secs(1)).await?;
    ///
    /// parent.stop().await?;
    /// assert_eq!(uploader.ended().await, ExitReason::Killed);
    /// # Ok(())
    /// # }
    /// ```
    pub fn stop_timeout(mut self, timeout: Duration) -> Self {
        self.starter.ownership(None).stop_timeout = Some(timeout);
        self
    }

    /// Sets the mailbox capacity. `NonZeroUsize::MAX` makes the mailbox unbounded, so a server that
    /// falls behind can use up all memory.
    ///
    /// Each attached stream can have one item in the mailbox, so keep the capacity well above the
    /// number of streams. Otherwise no item is lost, but casts fail with `Full`, and calls wait.
    ///
    /// # Examples
    /// With a small mailbox, a producer finds out early that the server is falling behind:
    /// ```
    /// use noex::CastError;
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let counter = Agent::start(|| 0_u32).mailbox_capacity(1.try_into()?).await?;
    /// counter.inspect().suspend(); // simulates a busy server
    ///
    /// Agent::cast(&counter, |count| *count += 1)?;
    /// let second = Agent::cast(&counter, |count| *count += 1);
    /// assert!(matches!(second, Err(CastError::Full(_))));
    /// # Ok(())
    /// # }
    /// ```
    pub fn mailbox_capacity(mut self, messages: NonZeroUsize) -> Self {
        if let Some(options) = &mut self.starter.options {
            options.spawn_options.capacity = messages;
        }
        self
    }

    /// Sets what happens to a message from this node when the mailbox is full.
    ///
    /// # Examples
    /// A display that only needs the latest reading:
    /// ```
    /// use noex::prelude::*;
    /// use noex::process::Overflow;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let start = Agent::start(Vec::<u32>::new).mailbox_capacity(1.try_into()?);
    /// let display = start.mailbox_overflow(Overflow::DropOldest).await?;
    ///
    /// display.inspect().suspend(); // simulates a busy server
    /// for reading in [18, 19, 20] {
    ///     Agent::cast(&display, move |shown| shown.push(reading))?;
    /// }
    /// display.inspect().resume();
    /// # tokio::time::sleep(std::time::Duration::from_millis(1)).await;
    /// assert_eq!(Agent::get(&display, Vec::clone).await?, [20]);
    /// # Ok(())
    /// # }
    /// ```
    pub fn mailbox_overflow(mut self, overflow: Overflow) -> Self {
        if let Some(options) = &mut self.starter.options {
            options.spawn_options.overflow = overflow;
        }
        self
    }

    /// Kills the server if its `init` takes longer than `timeout`. There is no limit by default.
    ///
    /// # Examples
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    ///
    /// struct Database;
    ///
    /// #[noex::server]
    /// impl Database {
    ///     async fn init() -> Self {
    ///         tokio::time::sleep(Duration::from_secs(60)).await; // can't connect
    ///         Self
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let started = Database::start(()).timeout(Duration::from_secs(2)).await;
    /// assert_eq!(started.err(), Some(StartError::Timeout));
    /// # Ok(())
    /// # }
    /// ```
    pub fn timeout(mut self, timeout: Duration) -> Self {
        if let Some(options) = &mut self.starter.options {
            options.timeout = timeout;
        }
        self
    }

    /// Runs all callbacks of the server in `span`, from `init` to `terminate`. In contrast,
    /// `instrument` on this future only covers the beginning of `init`.
    ///
    /// The handler of a traced message runs in a `request` span, which is then a child of `span`.
    /// An exported trace still shows that handler below its caller. Tasks from
    /// [`Context::spawn`](crate::Context::spawn) don't run in `span`.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let span = tracing::info_span!("session", user = "ann");
    /// let session = Agent::start(|| 0_u32).span(span).await?;
    /// Agent::cast(&session, |_| tracing::info!("this line has the field `user`"))?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn span(mut self, span: Span) -> Self {
        self.starter.launch.get_or_insert_default().set_span(span);
        self
    }

    /// Starts the server without waiting for its `init`, and returns its reference immediately.
    /// Messages wait in the mailbox until `init` has finished. `init` always runs on the node's
    /// runtime, and never within this method.
    ///
    /// If `init` fails or exceeds its [`timeout`](Self::timeout), the server exits with that reason,
    /// which is logged unless it is orderly. An awaited call through the reference then fails with
    /// [`CallError::Exited`], [`ended`](ServerRef::ended) returns the reason, and linked processes
    /// get an exit signal.
    ///
    /// # Errors
    /// Returns the errors that are known before `init`: there is no node, a name is taken or
    /// invalid, or the [owner](Self::owned_by) has exited.
    ///
    /// # Panics
    /// If this future has already been polled.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// struct Statistics(ServerRef<Agent<u64>>);
    ///
    /// impl Statistics {
    ///     fn new() -> Result<Self, StartError> {
    ///         Ok(Self(Agent::start(|| 42).name("statistics").spawn()?))
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let statistics = Statistics::new()?;
    /// assert_eq!(Agent::get(&statistics.0, |count| *count).await?, 42);
    /// # Ok(())
    /// # }
    /// ```
    pub fn spawn(mut self) -> Result<ServerRef<S>, StartError> {
        let args = self
            .args
            .take()
            .expect("a start can't be spawned after it was polled");
        let timeout = self.starter.defer();
        self.create_process(args)?;
        self.starter.run_unawaited(timeout)?;
        let process = self.process.take().expect("it was created");
        Ok(ServerRef::local(process))
    }

    /// If the start failed because a name could not be registered, returns that name and the node
    /// that refused it.
    #[doc(hidden)]
    pub fn take_refused_name(&mut self) -> Option<(LocalNode, Box<dyn Name>)> {
        self.starter.refused_name.take()
    }

    /// Returns the `Global` names that the server will register.
    #[doc(hidden)]
    #[must_use]
    pub fn global_names(&self) -> Vec<Arc<str>> {
        self.starter.global_names()
    }

    /// Returns the seat of the server. While a clone exists, it gets the messages that no
    /// successor takes.
    #[doc(hidden)]
    #[must_use]
    pub fn own_seat(&self) -> Option<Seat> {
        match &self.starter.options {
            Some(options) => options.seat.clone(),
            None => None,
        }
    }

    /// Returns the process of the server while its `init` runs.
    #[doc(hidden)]
    #[must_use]
    pub fn starting_pid(&self) -> Option<Pid> {
        Some(self.starter.starting.as_ref()?.pid)
    }

    /// Spawns the process, which reports the result of `init` to the starter.
    fn create_process(&mut self, args: InitArgs<S::Args>) -> Result<(), StartError> {
        let mut spawn = self.starter.prepare()?;
        let given = spawn.options.process_type;
        spawn.options.process_type = given.supervised_or(process_type::<S>());
        let args = StartArgs {
            args,
            seat: spawn.seat,
            names: spawn.names,
            ready: spawn.reply_to,
        };
        let node = spawn.node;
        let launch = self.starter.launch.as_deref_mut();
        let process = spawn_server(&node, spawn.options, launch, args);

        self.starter.starting = Some(Starting {
            node,
            pid: process.pid(),
            parent: spawn.options.link,
            ready: spawn.ready,
            waiter: None,
            wait: None,
        });
        self.process = Some(process);
        Ok(())
    }
}

impl<S: GenServer> Future for Start<S> {
    type Output = Result<ServerRef<S>, StartError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        ready!(this.starter.poll_turn(cx));
        if let Some(args) = this.args.take()
            && let Err(error) = this.create_process(args)
        {
            return Poll::Ready(Err(error));
        }

        let process = &this.process;
        let ended = || process.as_ref().expect("it was spawned").ended();
        let outcome = ready!(this.starter.poll_started(&ended, cx));
        let process = this.process.take();
        Poll::Ready(match outcome {
            Ok(()) => Ok(ServerRef::local(process.expect("it was spawned"))),
            Err(error) => Err(error),
        })
    }
}

impl<S: GenServer> fmt::Debug for Start<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Start")
            .field("started", &self.starter.starting.is_some())
            .finish()
    }
}

/// What the process of a server is spawned with.
struct Spawn {
    node: LocalNode,
    options: SpawnOptions,
    seat: Option<Seat>,
    names: Vec<Box<dyn Name>>,
    reply_to: ReplyTo<Result<(), FailedStart>>,
    ready: ReplyFuture<Result<(), FailedStart>>,
}

impl Starter {
    #[inline]
    fn new() -> Self {
        let options = StartOptions {
            seat: None,
            node: None,
            names: Vec::new(),
            spawn_options: SpawnOptions::default(),
            linked: false,
            timeout: Duration::MAX,
        };
        Self {
            options: Some(options),
            ownership: None,
            launch: None,
            starting: None,
            failed: None,
            refused_name: None,
        }
    }

    /// Returns the options of an owned child. `stop_timeout` only applies if none is set yet.
    fn ownership(&mut self, stop_timeout: Option<Duration>) -> &mut Ownership {
        self.ownership.get_or_insert_with(|| {
            Box::new(Ownership {
                owner: None,
                stop_timeout,
            })
        })
    }

    fn global_names(&self) -> Vec<Arc<str>> {
        let names = self.options.iter().flat_map(|options| &options.names);
        names
            .filter_map(|name| name.global_name())
            .map(Arc::from)
            .collect()
    }

    /// If `init` does not wait, starting a server never yields. This yields before the process is
    /// spawned, so that a task that starts many servers does not block other tasks.
    #[inline]
    fn poll_turn(&self, cx: &mut Context<'_>) -> Poll<()> {
        if self.options.is_some() {
            ready!(poll_proceed(cx)).made_progress();
        }
        Poll::Ready(())
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn prepare(&mut self) -> Result<Spawn, StartError> {
        let StartOptions {
            seat,
            node,
            names,
            spawn_options: mut options,
            linked,
            timeout,
        } = self.options.take().expect("a server is spawned once");
        let node = node.or_else(LocalNode::current).ok_or(StartError::NoNode)?;
        if let Some(ownership) = &self.ownership {
            ownership.check(&node)?;
        }
        if linked {
            options.link = options.link.or_else(current_pid);
        }

        // The starter polls `ready` next. If an `init` that does not wait woke the running starter,
        // tokio would also wake another thread.
        let (ready, reply_to, _guard) = ReplyFuture::new(&node, timeout, Waker::noop());
        Ok(Spawn {
            node,
            options,
            seat,
            names,
            reply_to,
            ready,
        })
    }

    /// Waits for the result of `init`. After a failure, also waits until the process has `ended`.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn poll_started(
        &mut self,
        ended: &dyn Fn() -> Ended,
        cx: &mut Context<'_>,
    ) -> Poll<Result<(), StartError>> {
        if self.ownership.is_some() {
            self.give_to_owner(ended);
        }
        if let Some(starting) = &mut self.starting {
            if let Err(NodeLocal(failed)) = ready!(starting.poll_ready(cx)) {
                let (error, refused_name) = *failed;
                self.failed = Some((error, ended()));
                self.refused_name = refused_name.map(|name| (starting.node.clone(), name));
            }
            self.starting = None;
            if self.failed.is_none() {
                return Poll::Ready(Ok(()));
            }
        }

        // Wait until the process and its names are gone, because the starter may try again
        // immediately.
        if let Some((_, ended)) = &mut self.failed {
            let _reason = ready!(Pin::new(ended).poll(cx));
        }
        let error = self.failed.take().map(|(error, _)| error);
        Poll::Ready(Err(error.unwrap_or(StartError::NoNode)))
    }

    /// Keeps the process from running when it is created. Returns the timeout of its `init`, which
    /// the process then enforces itself.
    fn defer(&mut self) -> Duration {
        self.launch.get_or_insert_default().defer();
        match &mut self.options {
            Some(options) => std::mem::replace(&mut options.timeout, Duration::MAX),
            None => Duration::MAX,
        }
    }

    /// Lets a deferred process run. After an error, the process ends when its launch is dropped.
    fn run_unawaited(&mut self, timeout: Duration) -> Result<(), StartError> {
        let launch = self.launch.take().expect("the start is deferred");
        let mut starting = self.starting.take().expect("the process was created");

        // `init` has not begun, so the only possible result is a name that was refused.
        let mut cx = Context::from_waker(Waker::noop());
        if let Poll::Ready(Ok(Err(NodeLocal(failed)))) = Pin::new(&mut starting.ready).poll(&mut cx)
        {
            let (error, _name) = *failed;
            return Err(error);
        }
        if let Some(ownership) = self.ownership.take() {
            ownership.establish(&starting.node, starting.pid)?;
        }
        launch.run_unawaited(&starting.node, timeout, || StartError::Timeout.into());
        Ok(())
    }

    #[cold]
    fn give_to_owner(&mut self, ended: &dyn Fn() -> Ended) {
        if let Some(ownership) = self.ownership.take()
            && let Some(starting) = &self.starting
            && let Err(error) = ownership.establish(&starting.node, starting.pid)
        {
            starting.kill();
            self.starting = None;
            self.failed = Some((error, ended()));
        }
    }
}

impl<S: GenServer> Drop for Start<S> {
    fn drop(&mut self) {
        if let Some(starting) = &self.starter.starting {
            starting.kill();
        }
    }
}

impl Starting {
    /// Kills the process. Removes the link first, so that the starter does not end too.
    fn kill(&self) {
        let node = &self.node;
        let pid = self.pid;
        if let Some(parent) = self.parent {
            node.unlink(pid, parent);
        }
        if let Err(error) = node.exit(node.pid(), pid, ExitReason::Killed) {
            noex_core::debug!(
                %pid, %error, "could not kill a server after its start has failed"
            );
        }
    }

    /// Shows the wait to the deadlock detector. The wait is only renewed if the future has moved to
    /// another process, because the detector would report the same cycle again.
    fn note_wait(&mut self) {
        let waiter = current_pid();
        if waiter != self.waiter {
            self.waiter = waiter;
            self.wait = self.node.note_wait_for(self.pid);
        }
    }

    /// Waits for the result of `init`.
    #[inline]
    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), FailedStart>> {
        let Poll::Ready(ready) = Pin::new(&mut self.ready).poll(cx) else {
            self.note_wait();
            return Poll::Pending;
        };
        let error = match ready {
            Ok(done) => return Poll::Ready(done),
            Err(CallError::Exited(reason)) => StartError::Init(reason),
            Err(CallError::Timeout) => StartError::Timeout,
            Err(error) => StartError::Init(ExitReason::error(error)),
        };
        self.kill();
        Poll::Ready(Err(NodeLocal(Box::new((error, None)))))
    }
}
