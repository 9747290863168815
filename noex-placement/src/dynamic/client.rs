//! `DynamicChildren`: starts, terminates, restarts and inspects a dynamic supervisor's children.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use noex_core::codec::encode_value_within;
use noex_core::{CallError, Pid, Wire};
use noex_supervisor::supervisor::{RestartChildError, StartChildError, TerminateChildError};

use super::info::DynamicChildInfo;
use super::operation::Operation;

const ARGS_SIZE_MAX: usize = 16 << 10;

/// Longer than the time limit of an `init`, so that its failure is reported as such.
const DEFAULT_TIMEOUT: Duration = Duration::from_mins(1);

/// A handle for managing the children of a [dynamic](crate::DistributedSupervisor::dynamic)
/// distributed supervisor. `A` is the type of a child's arguments.
///
/// The handle works on any node, whether or not that node runs the supervisor.
///
/// Once you have successfully started or terminated a child, the change stays in effect as long as
/// at least one node running the supervisor stays up. If the nodes have a store, the change also
/// survives a restart of all nodes. Without a store, each side of a network partition has its own
/// list of children, and the lists are merged when the network heals.
///
/// All methods fail with [`CallError::NoProcess`] if no node runs the supervisor. If a method fails
/// with any other [`CallError`], or if its future is dropped, the operation may still take effect.
/// Retrying is safe.
///
/// The methods time out after 60 s, unless you set a `timeout`. A child's `init` has a separate
/// timeout, which you can shorten with `Start::timeout`. A child counts as `Running` while it
/// is in `init`.
///
/// If you set `message_size_max` below 1 MiB, the list can be full sooner, because it is split
/// into 64 pages by a hash of the ID, and each page is limited to a quarter of a message. After
/// a network partition, the merged list of both sides can exceed 4 MiB. All children then keep
/// running, but `start_child` fails until you have terminated enough of them.
///
/// # Examples
/// ```
/// use std::time::Duration;
///
/// use noex::prelude::*;
///
/// struct Feed {
///     url: String,
/// }
///
/// #[noex::server]
/// impl Feed {
///     fn init(url: String) -> Self {
///         Self { url }
///     }
///
///     #[call]
///     fn url(&self) -> String {
///         self.url.clone()
///     }
///
///     #[cast]
///     fn hang_up(&self) -> Flow {
///         Flow::Stop(ExitReason::error("connection lost"))
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// // On each node that may run feeds:
/// let feed = |id: &str, url: String| ChildSpec::new(id, move || Feed::start(url.clone()));
/// DistributedSupervisor::dynamic("feeds", feed).detect_late_aborts().start().await?;
///
/// // On any node:
/// let feeds = DynamicChildren::<String>::of("feeds").timeout(Duration::from_secs(10));
/// let pid = feeds.start_child("acme", "https://acme.example".into()).await?;
/// assert_eq!(Global("feeds/acme").url().await?, "https://acme.example");
/// assert_eq!(feeds.child("acme").await?.and_then(|child| child.pid), Some(pid));
/// assert_ne!(feeds.restart_child("acme").await?, pid);
///
/// // A child that fails is restarted, and its host remembers the error.
/// Global("feeds/acme").hang_up()?;
/// tokio::time::sleep(Duration::from_secs(1)).await;
/// let error = feeds.last_error("acme").await?;
/// assert!(error.is_some_and(|error| error.contains("connection lost")));
/// assert_eq!(feeds.count_children().await?, 1);
///
/// feeds.terminate_child("acme").await?;
/// assert!(feeds.which_children().await?.is_empty());
/// # Ok(())
/// # }
/// ```
pub struct DynamicChildren<A> {
    supervisor: Arc<str>,
    timeout: Duration,
    args: PhantomData<fn(A)>,
}

impl<A: Wire> DynamicChildren<A> {
    /// Returns the handle for the supervisor with this name.
    #[must_use]
    pub fn of(supervisor: impl Into<Arc<str>>) -> Self {
        Self {
            supervisor: supervisor.into(),
            timeout: DEFAULT_TIMEOUT,
            args: PhantomData,
        }
    }

    /// Sets the timeout of each request. The default is one minute.
    #[must_use]
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Starts a child on one of the nodes, and waits for its `init` to finish. Address the child by
    /// its `Global` name, `supervisor/id`, because its pid changes whenever it restarts or moves to
    /// another node.
    ///
    /// # Errors
    /// - [`AlreadyStarted`](StartChildError::AlreadyStarted) or
    ///   [`AlreadyPresent`](StartChildError::AlreadyPresent) if the ID is in use. The existing
    ///   child keeps its arguments. If another `start_child` is still waiting for that child's
    ///   `init`, this call waits too.
    /// - [`Start`](StartChildError::Start) or [`Ignored`](StartChildError::Ignored) if the child
    ///   did not start, in which case it is not added. If
    ///   [`move_after`](crate::DistributedSupervisorBuilder::move_after) is set, the supervisor
    ///   tries to start the child on every node before returning the error.
    /// - [`InvalidName`](noex_gen_server::StartError::InvalidName) if the ID is empty, or the
    ///   child's name is longer than 255 bytes.
    /// - [`CallError::TooLarge`] if the encoded arguments are larger than 16 KiB.
    /// - [`MaxChildren`](StartChildError::MaxChildren) if the list of children would exceed 4 MiB.
    ///   Each child takes up the size of its ID and arguments, plus 48 bytes. The limit is lower if
    ///   the nodes' `message_size_max` is below 1 MiB.
    pub async fn start_child(&self, id: impl AsRef<str>, args: A) -> Result<Pid, StartChildError> {
        let args = encode_value_within(&args, ARGS_SIZE_MAX)?;
        let id = id.as_ref().into();
        Box::pin(self.operation()?.start(id, args)).await
    }

    /// Removes a child, stops it according to its [`Shutdown`](noex_supervisor::Shutdown) policy,
    /// and waits for it to exit. The ID can then be reused, and messages to the child fail with
    /// [`CallError::NoProcess`]. The stored state of a durable child is kept, so a new child with
    /// the same ID resumes from that state. In that case, the new child's arguments are not passed
    /// to `init`.
    ///
    /// # Errors
    /// Returns [`TerminateChildError::NotFound`] if there is no such child.
    pub async fn terminate_child(&self, id: impl AsRef<str>) -> Result<(), TerminateChildError> {
        let id = id.as_ref().into();
        Box::pin(self.operation()?.terminate(id)).await
    }

    /// Stops a child if it is running, starts it again without a backoff, and waits for its `init`
    /// to finish. The child stays on the same node, and keeps its arguments and its mailbox.
    ///
    /// # Errors
    /// Returns [`RestartChildError::NotFound`] if there is no such child, and
    /// [`RestartChildError::Restarting`] if it is already starting. If the error is
    /// [`RestartChildError::Start`], the supervisor keeps trying to start the child.
    pub async fn restart_child(&self, id: impl AsRef<str>) -> Result<Pid, RestartChildError> {
        let id = id.as_ref().into();
        Box::pin(self.operation()?.restart(id)).await
    }

    /// Returns the children on all nodes, sorted by ID.
    ///
    /// # Errors
    /// Returns [`CallError`] if the supervisor did not reply.
    pub async fn which_children(&self) -> Result<Vec<DynamicChildInfo>, CallError> {
        Box::pin(self.operation()?.list()).await
    }

    /// Returns the [`which_children`](Self::which_children) entry for a single child, or `None` if
    /// there is no such child.
    ///
    /// You can use this to learn the outcome of a `start_child` that timed out. If the child is
    /// still in its first `init` when you call this method, the child is kept and restarted even if
    /// that `init` fails.
    ///
    /// # Errors
    /// Returns [`CallError`] if the supervisor did not reply.
    pub async fn child(&self, id: impl AsRef<str>) -> Result<Option<DynamicChildInfo>, CallError> {
        let id = id.as_ref().into();
        Box::pin(self.operation()?.look_up(id)).await
    }

    /// Returns the number of children on all nodes, whether or not they are running.
    ///
    /// # Errors
    /// Returns [`CallError`] if the supervisor did not reply.
    pub async fn count_children(&self) -> Result<usize, CallError> {
        Box::pin(self.operation()?.count()).await
    }

    /// Returns the error from a child's most recent crash or failed start, even if the child has
    /// since recovered. Returns `None` if no node running the supervisor knows of a failure, or if
    /// there is no such child.
    ///
    /// Only the node on which the child failed remembers the error, so the error is lost when that
    /// node stops. Long errors are truncated.
    ///
    /// A [delayed](crate::DynamicChildState::Delayed) start also counts as a failure. If you call
    /// this method after `start_child` has timed out, the child is kept even if its first `init`
    /// fails. Calling [`child`](Self::child) has the same effect.
    ///
    /// # Errors
    /// Returns [`CallError`] if the supervisor did not reply, or if one of the nodes running it did
    /// not reply in time.
    pub async fn last_error(&self, id: impl AsRef<str>) -> Result<Option<String>, CallError> {
        let id = id.as_ref().into();
        Box::pin(self.operation()?.last_error(id)).await
    }

    /// Returns how long the children that are slow to start have been starting. Leaves out the
    /// hosts that don't answer quickly.
    #[doc(hidden)]
    pub async fn slow_starts(&self) -> BTreeMap<Arc<str>, Duration> {
        match self.operation() {
            Ok(operation) => Box::pin(operation.slow_starts()).await,
            Err(_no_node) => BTreeMap::new(),
        }
    }

    fn operation(&self) -> Result<Operation, CallError> {
        Operation::new(Arc::clone(&self.supervisor), self.timeout)
    }
}

impl<A> Clone for DynamicChildren<A> {
    fn clone(&self) -> Self {
        Self {
            supervisor: Arc::clone(&self.supervisor),
            ..*self
        }
    }
}

impl<A> fmt::Debug for DynamicChildren<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("DynamicChildren")
            .field(&self.supervisor)
            .finish()
    }
}
