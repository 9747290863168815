//! `TaskSupervisor`: a supervisor for tasks.

use std::fmt;
use std::future::{Future, IntoFuture, ready};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use noex_core::trace::in_task;
use noex_core::{CallError, ExitReason, LocalNode, Pid, current_pid};
use noex_gen_server::task::{Task, TaskRef};
use noex_gen_server::{Address, Dest, Start, StartError};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::child_spec::{ChildSpec, StartFuture};
use super::dynamic::{DynamicSupervisor, DynamicSupervisorBuilder, DynamicSupervisorClient};
use super::error::StartChildError;
use super::taken_name::FailedStart;
use crate::{Restart, Shutdown};

/// A supervisor for tasks, registered under a local name, like `Task.Supervisor` in Elixir.
///
/// The supervisor can limit the number of tasks. When it stops, it asks its tasks to exit, and
/// kills any that don't.
///
/// To get the result of a task, start it with [`spawn`](Self::spawn) or
/// [`spawn_unlinked`](Self::spawn_unlinked). To run a task without awaiting its result,
/// [start](DynamicSupervisorClient::start_child) a [`ChildSpec::task`], which can also be
/// restarted.
///
/// A `TaskSupervisor` is a plain value. Create it once, and clone it where it is needed.
/// [`start`](Self::start) starts an ordinary [`DynamicSupervisor`], and the `TaskSupervisor` value
/// also serves as that supervisor's address.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let tasks = TaskSupervisor::new("tasks").max_children(100);
/// let root = Supervisor::builder().child(tasks.child_spec()).start().await?;
///
/// let sum = tasks.spawn_unlinked(async { 1 + 1 }).await?;
/// assert_eq!(sum.await, Ok(2));
/// let letter = ChildSpec::task("letter", || async { println!("sent") });
/// tasks.start_child(letter).await?;
/// root.stop().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
#[must_use = "nothing is started until `start` is called"]
pub struct TaskSupervisor {
    name: Arc<str>,
    builder: DynamicSupervisorBuilder,
}

impl TaskSupervisor {
    /// Describes a task supervisor that will be registered under the local name `name`. By default
    /// it accepts any number of tasks, and never gives up.
    pub fn new(name: impl Into<Arc<str>>) -> Self {
        Self {
            name: name.into(),
            builder: DynamicSupervisor::builder(),
        }
    }

    /// Limits the number of tasks. There is no limit by default.
    ///
    /// A task counts until the supervisor has seen it exit, which can be a moment after its result
    /// has arrived. To wait for a free place instead of failing, use [`Task::async_stream`].
    ///
    /// # Examples
    /// See [`TaskSupervisor::start`].
    pub fn max_children(mut self, tasks: usize) -> Self {
        self.builder = self.builder.max_children(tasks);
        self
    }

    /// Sets a limit of `restarts` restarts within `period`, instead of a backoff without a limit.
    /// Temporary tasks are never restarted.
    ///
    /// # Examples
    /// See [`TaskSupervisor::start`].
    pub fn intensity(mut self, restarts: usize, period: Duration) -> Self {
        self.builder = self.builder.intensity(restarts, period);
        self
    }

    /// Starts the supervisor.
    ///
    /// # Errors
    /// Fails with a [`StartError`], like any other server.
    ///
    /// # Examples
    /// Limit the number of concurrent uploads:
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let uploads = TaskSupervisor::new("uploads").max_children(1);
    /// let uploads = uploads.intensity(10, Duration::from_secs(5));
    /// let supervisor = uploads.start().await?;
    ///
    /// let upload = || tokio::time::sleep(Duration::from_secs(60));
    /// let first = uploads.spawn(upload()).shutdown(Shutdown::Kill).await?;
    /// assert!(uploads.spawn(upload()).await.is_err());
    ///
    /// supervisor.stop().await?;
    /// assert_eq!(first.await, Err(ExitReason::Killed));
    /// # Ok(())
    /// # }
    /// ```
    pub fn start(&self) -> Start<DynamicSupervisor> {
        self.builder.clone().start().name(self.name.to_string())
    }

    /// Returns a specification for running this supervisor as a child of another supervisor. The
    /// child's ID is this supervisor's name.
    pub fn child_spec(&self) -> ChildSpec {
        let this = self.clone();
        ChildSpec::supervisor(Arc::clone(&self.name), move || this.start())
    }

    /// Spawns a task that is linked to the calling process, if there is one. If either the task or
    /// the caller fails, the other exits too. The supervisor is not affected. This method is
    /// similar to `Task.Supervisor.async` in Elixir.
    ///
    /// # Examples
    /// See [`TaskSupervisor::start`].
    #[doc(alias = "async")]
    pub fn spawn<F>(&self, future: F) -> SpawnTask<'_, F> {
        self.spawn_linked_with(current_pid(), future)
    }

    /// Spawns a task that is not linked to the calling process. If the task fails, awaiting it
    /// returns an error. This method is similar to `Task.Supervisor.async_nolink` in Elixir.
    #[doc(alias = "async_nolink")]
    pub fn spawn_unlinked<F>(&self, future: F) -> SpawnTask<'_, F> {
        self.spawn_linked_with(None, future)
    }

    fn spawn_linked_with<F>(&self, caller: Option<Pid>, future: F) -> SpawnTask<'_, F> {
        SpawnTask {
            supervisor: self,
            caller,
            shutdown: Shutdown::default(),
            future,
        }
    }
}

impl Dest<DynamicSupervisor> for TaskSupervisor {
    fn resolve(&self) -> Result<Address<DynamicSupervisor>, CallError> {
        self.name.resolve()
    }
}

impl DynamicSupervisorClient for TaskSupervisor {}

/// A future that spawns a task under a supervisor. Created by [`TaskSupervisor::spawn`] and
/// [`TaskSupervisor::spawn_unlinked`].
///
/// # Errors
/// Returns [`StartChildError::MaxChildren`] if there are too many tasks, and
/// [`StartChildError::Call`] if the supervisor can't be reached. In both cases, the task does not
/// run.
///
/// # Cancel safety
/// If the future is dropped before the supervisor has spawned the task, the task never runs. A task
/// that is already running is not affected.
#[must_use = "no task is spawned unless this is awaited"]
pub struct SpawnTask<'a, F> {
    supervisor: &'a TaskSupervisor,
    caller: Option<Pid>,
    shutdown: Shutdown,
    future: F,
}

impl<F> SpawnTask<'_, F> {
    /// Sets how the supervisor stops the task. By default, the task is asked to exit, and killed if
    /// it is still running after 5 s.
    ///
    /// # Examples
    /// See [`TaskSupervisor::start`].
    pub const fn shutdown(mut self, shutdown: Shutdown) -> Self {
        self.shutdown = shutdown;
        self
    }
}

impl<'a, F> IntoFuture for SpawnTask<'a, F>
where
    F: Future<Output: Send> + Send + 'static,
{
    type Output = Result<TaskRef<F::Output>, StartChildError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        let (tx, task) = oneshot::channel();
        let spec = spec_of(in_task(self.future), self.caller, tx).shutdown(self.shutdown);
        let start = self.supervisor.start_child(spec);
        Box::pin(async move {
            start.await?;
            let lost = |_closed| StartChildError::Call(CallError::ReplyDropped);
            task.await.map_err(lost)
        })
    }
}

/// Returns the specification of a child that runs `future` once, and sends the handle of its task
/// to `tx`.
fn spec_of<F>(future: F, caller: Option<Pid>, tx: oneshot::Sender<TaskRef<F::Output>>) -> ChildSpec
where
    F: Future<Output: Send> + Send + 'static,
{
    let once = Mutex::new(Some((future, tx)));
    let spawn = move |parent| {
        let node = LocalNode::current().ok_or(StartError::NoNode)?;
        // If the caller has stopped waiting, don't start the task.
        let idle = StartError::Init(ExitReason::Normal);
        let waiting = once.lock().take().filter(|(_, tx)| !tx.is_closed());
        let (future, tx) = waiting.ok_or(idle)?;
        let task = Task::spawn_child(&node, parent, caller, future);
        let pid = task.pid();
        // Sending fails if the caller has just stopped waiting. The task then keeps running, as it
        // does when a caller drops the handle.
        drop(tx.send(task));
        Ok(pid)
    };
    let begin = move |parent, _item| -> StartFuture {
        Box::pin(ready(spawn(parent).map_err(FailedStart::Other)))
    };
    ChildSpec::with_start("task".into(), begin).restart(Restart::Temporary)
}

impl<F> fmt::Debug for SpawnTask<'_, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SpawnTask")
            .field("caller", &self.caller)
            .field("shutdown", &self.shutdown)
            .finish_non_exhaustive()
    }
}
