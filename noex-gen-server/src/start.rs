//! `Start`: starts a server and waits for its `init`.

use std::fmt;
use std::future::Future;
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use noex_core::call::ReplyFuture;
use noex_core::mailbox::Overflow;
use noex_core::node::Ended;
use noex_core::process::{Process, SpawnOptions, current_pid};
use noex_core::{CallError, ExitReason, LocalNode, NameError, NodeLocal, Pid};
use tokio::task::coop::poll_proceed;

use crate::durable::{is_durable, serve_named};
use crate::ending::Seat;
use crate::inspect::process_type;
use crate::run::{StartArgs, serve};
use crate::{GenServer, HolderChange, Request, ServerRef, StartError};

/// A name under which a server can be started: a local name such as `"counter"`, or a name of a
/// registry.
///
/// # Examples
/// A type for numbered names:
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
    /// Registers `pid`, a process of `node`, under this name.
    ///
    /// # Errors
    /// [`NameError`] if the name was not registered.
    fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError>;

    /// Returns the key under which a durable server with this name stores its state. `None` if the
    /// name does not identify one server.
    fn as_key(&self) -> Option<&str> {
        None
    }

    /// Waits until `holder` no longer has this name, and `node` can register it. If the holder is
    /// about to end, this also waits for its end, but only for a limited time. Returns `None` for
    /// names that are local to one node.
    ///
    /// A supervisor uses this if the name of a child is taken: it starts the child when the name is
    /// free. It keeps the future until then, so the future can reserve the name.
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

/// Starts a server and waits for its `init`. Created by [`GenServer::start`].
///
/// # Errors
/// [`StartError`] if the server did not start. Its process has ended, and its names are free again.
///
/// # Cancel safety
/// Dropping the future before it is ready kills the server.
#[must_use = "nothing is started unless this is awaited"]
pub struct Start<S: GenServer> {
    options: Option<StartOptions<S>>,
    starting: Option<Starting<S>>,
    failed: Option<(StartError, Ended)>,
    refused_name: Option<(LocalNode, Box<dyn Name>)>,
}

/// Why a server did not start. If a name could not be registered, that name is included. Boxed, so
/// that the reply of a successful start is small enough to need no allocation.
pub(crate) type FailedStart = NodeLocal<Box<(StartError, Option<Box<dyn Name>>)>>;

struct StartOptions<S: GenServer> {
    args: S::Args,
    seat: Option<Seat>,
    node: Option<LocalNode>,
    names: Vec<Box<dyn Name>>,
    spawn_options: SpawnOptions,
    linked: bool,
    timeout: Duration,
}

struct Starting<S: GenServer> {
    process: Arc<Process<Request<S>>>,
    parent: Option<Pid>,
    ready: ReplyFuture<Result<(), FailedStart>>,
}

/// No field is ever pinned.
impl<S: GenServer> Unpin for Start<S> {}

impl<S: GenServer> Start<S> {
    pub(crate) fn new(args: S::Args) -> Self {
        let spawn_options = SpawnOptions::default();
        let names = Vec::new();
        let options = StartOptions {
            args,
            seat: None,
            node: None,
            names,
            spawn_options,
            linked: false,
            timeout: Duration::MAX,
        };
        Self {
            options: Some(options),
            starting: None,
            failed: None,
            refused_name: None,
        }
    }

    /// Registers the server under `name` before its `init` runs. Can be called more than once.
    pub fn name(self, name: impl Name) -> Self {
        self.with(|options| options.names.push(Box::new(name)))
    }

    /// Like [`name`](Self::name), but registers this name before all others.
    #[doc(hidden)]
    pub fn first_name(self, name: impl Name) -> Self {
        self.with(|options| options.names.insert(0, Box::new(name)))
    }

    /// Starts the server with the messages and the state in `seat`, and leaves its own there.
    #[doc(hidden)]
    pub fn seat(self, seat: Seat) -> Self {
        self.with(|options| options.seat = Some(seat))
    }

    /// Starts the server on `node` instead of the current node.
    pub fn on(self, node: &impl AsRef<LocalNode>) -> Self {
        self.with(|options| options.node = Some(node.as_ref().clone()))
    }

    /// Links the server to the calling process.
    pub fn link(self) -> Self {
        self.with(|options| options.linked = true)
    }

    /// Links the server to `parent`, which can be on another node.
    pub fn link_with(self, parent: Pid) -> Self {
        self.with(|options| options.spawn_options.link = Some(parent))
    }

    /// Limits the mailbox to `messages`. `NonZeroUsize::MAX` removes the limit: if the server is too
    /// slow, the mailbox can then use up all memory.
    pub fn mailbox_capacity(self, messages: NonZeroUsize) -> Self {
        self.with(|options| options.spawn_options.capacity = messages)
    }

    /// Sets what happens to a message from this node when the mailbox is full.
    pub fn mailbox_overflow(self, overflow: Overflow) -> Self {
        self.with(|options| options.spawn_options.overflow = overflow)
    }

    /// Kills the server if its `init` takes longer than `timeout`. There is no limit by default.
    pub fn timeout(self, timeout: Duration) -> Self {
        self.with(|options| options.timeout = timeout)
    }

    /// If the start failed because a name could not be registered, returns that name and the node
    /// that refused it.
    #[doc(hidden)]
    pub fn take_refused_name(&mut self) -> Option<(LocalNode, Box<dyn Name>)> {
        self.refused_name.take()
    }

    fn with(mut self, change: impl FnOnce(&mut StartOptions<S>)) -> Self {
        if let Some(options) = &mut self.options {
            change(options);
        }
        self
    }
}

impl<S: GenServer> StartOptions<S> {
    fn spawn(self) -> Result<Starting<S>, StartError> {
        let Self {
            args,
            seat,
            node,
            names,
            mut spawn_options,
            linked,
            timeout,
        } = self;
        let node = node.or_else(LocalNode::current).ok_or(StartError::NoNode)?;
        if linked {
            spawn_options.link = spawn_options.link.or_else(current_pid);
        }

        // The starter polls `ready` next. If an `init` that does not wait woke the running starter,
        // tokio would also wake another thread.
        let (ready, reply_to, _guard) = ReplyFuture::new(&node, timeout, Waker::noop());
        let parent = spawn_options.link;
        let start_args = StartArgs {
            args,
            seat,
            names,
            ready: reply_to,
        };

        spawn_options.process_type = process_type::<S>();
        let process = if const { is_durable::<S>() } {
            node.spawn_with_init(spawn_options, |receiver| serve_named(receiver, start_args))
        } else {
            node.spawn_with_init(spawn_options, |receiver| serve::<S>(receiver, start_args))
        };
        Ok(Starting {
            process,
            parent,
            ready,
        })
    }
}

impl<S: GenServer> Starting<S> {
    /// Kills the process. Removes the link first, so that the starter does not end too.
    fn kill(&self) {
        let node = self.process.node();
        let pid = self.process.pid();
        if let Some(parent) = self.parent {
            node.unlink(pid, parent);
        }
        if let Err(error) = node.exit(node.pid(), pid, ExitReason::Killed) {
            tracing::debug!(%pid, %error, "could not kill a server after its start has failed");
        }
    }

    /// Waits for the result of `init`.
    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), FailedStart>> {
        let error = match ready!(Pin::new(&mut self.ready).poll(cx)) {
            Ok(done) => return Poll::Ready(done),
            Err(CallError::Exited(reason)) => StartError::Init(reason),
            Err(CallError::Timeout) => StartError::Timeout,
            Err(error) => StartError::Init(ExitReason::error(error)),
        };
        self.kill();
        Poll::Ready(Err(NodeLocal(Box::new((error, None)))))
    }
}

impl<S: GenServer> Future for Start<S> {
    type Output = Result<ServerRef<S>, StartError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        if this.options.is_some() {
            // If `init` does not wait, starting a server never yields. Yield here, so that a task
            // that starts many servers does not block other tasks.
            ready!(poll_proceed(cx)).made_progress();
        }
        if let Some(options) = this.options.take() {
            this.starting = Some(options.spawn()?);
        }

        if let Some(starting) = &mut this.starting {
            let outcome = ready!(starting.poll_ready(cx));
            let process = Arc::clone(&starting.process);
            this.starting = None;
            match outcome {
                Ok(()) => return Poll::Ready(Ok(ServerRef::local(process))),
                Err(NodeLocal(failed)) => {
                    let (error, refused_name) = *failed;
                    this.failed = Some((error, process.ended()));
                    this.refused_name = refused_name.map(|name| (process.node().clone(), name));
                }
            }
        }

        // Wait until the process and its names are gone, because the starter may try again
        // immediately.
        if let Some((_, ended)) = &mut this.failed {
            let _reason = ready!(Pin::new(ended).poll(cx));
        }
        let error = this.failed.take().map(|(error, _)| error);
        Poll::Ready(Err(error.unwrap_or(StartError::NoNode)))
    }
}

impl<S: GenServer> Drop for Start<S> {
    fn drop(&mut self) {
        if let Some(starting) = self.starting.take() {
            starting.kill();
        }
    }
}

impl<S: GenServer> fmt::Debug for Start<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Start")
            .field("started", &self.starting.is_some())
            .finish()
    }
}
