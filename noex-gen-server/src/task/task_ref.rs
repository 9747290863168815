//! `Task` and `TaskRef`: a process that computes one value, and a handle that waits for it.

use std::fmt;
use std::future::Future;
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use noex_core::call::deadline_after;
use noex_core::mailbox::{Incoming, Info};
use noex_core::node::Ended;
use noex_core::process::{Process, Receiver, SpawnOptions, current_pid};
use noex_core::trace::in_task;
use noex_core::{ExitReason, LocalNode, Pid, runtime};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::TaskStream;

/// Starts tasks: processes that compute one value and exit.
///
/// Like every process, a task has a pid. It can be monitored and linked to, and can receive exit
/// signals. Await the task's handle to get the value. Dropping the handle does not affect the task.
///
/// # Examples
/// ```
/// use std::time::Duration;
///
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let node = Node::start_local().await;
/// let sum = Task::spawn(async { 1 + 1 });
/// assert_eq!(sum.await, Ok(2));
///
/// // A thread outside of the runtime has no current node, so it has to name one.
/// let local = node.local().clone();
/// let thread = std::thread::spawn(move || Task::spawn_on(&local, async { 2 + 2 }));
/// assert_eq!(thread.join().unwrap().await, Ok(4));
///
/// let mut slow = Task::spawn_unlinked(std::future::pending::<()>());
/// assert_eq!(slow.yield_for(Duration::from_millis(1)).await, None);
/// assert_eq!(slow.shutdown(Duration::from_secs(1)).await, None);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[non_exhaustive]
pub struct Task;

impl Task {
    /// Starts a task on the current node, and links it to the calling process, if there is one. If
    /// either process fails, the other exits too. Like `Task.async` in Elixir.
    ///
    /// The task starts immediately, even in a durable server, and continues if the caller exits
    /// normally. For slow work that outlasts a handler, use
    /// [`Context::spawn`](crate::Context::spawn), which starts the task after the handler's changes
    /// are committed, and stops the task when the server exits.
    ///
    /// # Panics
    /// Panics if there is no [current node](LocalNode::current), as `tokio::spawn` does outside of
    /// a runtime. Use [`spawn_on`](Self::spawn_on) in this case.
    pub fn spawn<F>(future: F) -> TaskRef<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let links = Links {
            parent: None,
            caller: current_pid(),
        };
        TaskRef::start(&current_node(), links, in_task(future))
    }

    /// Starts a task on the current node without a link. A failure is only reported through the
    /// task's handle. Like `Task.Supervisor.async_nolink` in Elixir.
    ///
    /// # Panics
    /// Panics if there is no current node, like [`spawn`](Self::spawn).
    pub fn spawn_unlinked<F>(future: F) -> TaskRef<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        Self::spawn_on(&current_node(), future)
    }

    /// Like [`spawn_unlinked`](Self::spawn_unlinked), but on `node`.
    pub fn spawn_on<F>(node: &LocalNode, future: F) -> TaskRef<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        TaskRef::start(node, Links::default(), in_task(future))
    }

    /// Like [`spawn_on`](Self::spawn_on), but links the task to `parent`, which is notified of its
    /// end, and to `caller`, if there is one. Supervisors start their tasks with it.
    #[doc(hidden)]
    pub fn spawn_child<F>(
        node: &LocalNode,
        parent: Pid,
        caller: Option<Pid>,
        future: F,
    ) -> TaskRef<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let parent = Some(parent);
        TaskRef::start(node, Links { parent, caller }, future)
    }

    /// Runs one task for each of `items`, at most `concurrency_max` at a time; see [`TaskStream`].
    ///
    /// # Examples
    /// See [`TaskStream`].
    pub fn async_stream<I, F, W>(
        items: I,
        concurrency_max: NonZeroUsize,
        make: F,
    ) -> TaskStream<I::IntoIter, F, W>
    where
        I: IntoIterator,
        F: FnMut(I::Item) -> W,
        W: Future<Output: Send> + Send + 'static,
    {
        TaskStream::new(items.into_iter(), concurrency_max, make)
    }
}

fn current_node() -> LocalNode {
    LocalNode::current().expect(
        "no current node: start one first, with #[noex::main] or Node::start_local(); on another \
         runtime or thread, call node.set_default() first; if the runtime has several nodes, \
         start the task with Task::spawn_on(&node, ..)",
    )
}

/// The processes to which a new task is linked.
#[derive(Debug, Clone, Copy, Default)]
struct Links {
    /// The process that is notified of the end of the task, even if the handle was dropped.
    parent: Option<Pid>,
    /// The process that waits for the value.
    caller: Option<Pid>,
}

/// A handle to a task. Await the handle to get the task's result.
///
/// # Errors
/// Fails with the task's exit reason if the task exited without a value. If the task is linked to
/// the caller, its failure also terminates the caller, unless the caller traps exits.
///
/// # Cancel safety
/// Dropping the handle does not affect the task. Use [`shutdown`](Self::shutdown) to stop it.
#[must_use = "the value of a task is lost unless it is awaited; use `drop` to ignore it"]
pub struct TaskRef<T> {
    pid: Pid,
    process: Arc<Process<()>>,
    /// The process that waits for the value, if it is linked to the task.
    caller: Option<Pid>,
    awaited: Awaited<T>,
}

/// What a [`TaskRef`] waits for: `Value ─► Nothing`, or `Value ─► End ─► Nothing` if the task
/// exits without a value.
enum Awaited<T> {
    Value(oneshot::Receiver<T>),
    End(Ended),
    Nothing,
}

impl<T: Send + 'static> TaskRef<T> {
    fn start<F>(node: &LocalNode, links: Links, future: F) -> Self
    where
        F: Future<Output = T> + Send + 'static,
    {
        let (tx, value) = oneshot::channel();
        let mut options = SpawnOptions::default();
        let Links { parent, caller } = links;
        options.link = parent.or(caller);

        let process = node.spawn(options, |mailbox| {
            // The task does not run yet, so it can't end before it has this link.
            if parent.is_some()
                && let Some(caller) = caller
            {
                // If the caller has already ended, this ends the task as well.
                node.link(mailbox.pid(), caller);
            }
            compute(mailbox, future, tx)
        });
        Self {
            pid: process.pid(),
            process,
            caller,
            awaited: Awaited::Value(value),
        }
    }

    /// Waits up to `timeout` for the task's result. Returns `None` if the task is still running, in
    /// which case you can await it again.
    pub async fn yield_for(&mut self, timeout: Duration) -> Option<Result<T, ExitReason>> {
        self.yield_until(deadline_after(Instant::now(), timeout))
            .await
    }

    /// Asks the task to stop, kills it if it is still running after `timeout`, and waits until it
    /// has exited. Returns `None` if the task stopped as requested. Otherwise, returns the task's
    /// value or exit reason.
    ///
    /// A task can only be stopped or killed at an `await`. If the task blocks its thread, this
    /// method takes longer than `timeout`.
    ///
    /// # Cancel safety
    /// If the future is dropped before `timeout` expires, the task still receives the request to
    /// stop, but is not killed.
    pub async fn shutdown(mut self, timeout: Duration) -> Option<Result<T, ExitReason>> {
        self.unlink();
        // The value arrives shortly before the task ends, so wait for the end separately.
        let ended = self.process.ended();
        let mut outcome = self.yield_for(Duration::ZERO).await;
        if outcome.is_none() {
            self.exit(ExitReason::Shutdown);
            outcome = self.yield_for(timeout).await;
        }
        if outcome.is_none() {
            self.exit(ExitReason::Killed);
            outcome = Some((&mut self).await);
        }
        ended.await;
        outcome.filter(|outcome| !matches!(outcome, Err(ExitReason::Shutdown)))
    }
}

/// Runs `future` and sends its `value`, unless the task is asked to stop first. Returns the exit
/// reason of the task.
async fn compute<T>(
    mut mailbox: Receiver<()>,
    future: impl Future<Output = T>,
    value: oneshot::Sender<T>,
) -> ExitReason {
    tokio::select! {
        biased;
        reason = stop_asked(&mut mailbox) => reason,
        done = future => {
            // Ignore the error: sending only fails if the task's handle was dropped.
            drop(value.send(done));
            ExitReason::Normal
        }
    }
}

pub(super) async fn stop_asked(mailbox: &mut Receiver<()>) -> ExitReason {
    loop {
        if let Incoming::Info(info) = mailbox.recv().await
            && let Info::Stop(reason) = *info
        {
            return reason;
        }
    }
}

impl<T> TaskRef<T> {
    /// Returns the pid of the task.
    #[must_use]
    pub const fn pid(&self) -> Pid {
        self.pid
    }

    /// Kills the task without affecting the process that is linked to it.
    pub(super) fn kill(&mut self) {
        if matches!(self.awaited, Awaited::Value(_)) {
            self.unlink();
            self.exit(ExitReason::Killed);
        }
    }

    fn unlink(&mut self) {
        if let Some(caller) = self.caller.take() {
            self.process.node().unlink(caller, self.pid);
        }
    }

    fn exit(&self, reason: ExitReason) {
        let node = self.process.node();
        let pid = self.pid;
        if let Err(error) = node.exit(node.pid(), pid, reason) {
            noex_core::debug!(%pid, %error, "could not send an exit signal to a task");
        }
    }
}

impl<T> TaskRef<T> {
    /// Waits until `deadline` for the task's result.
    pub(super) async fn yield_until(&mut self, deadline: Instant) -> Option<Result<T, ExitReason>> {
        let node = self.process.node().clone();
        let waiting = runtime::lend(|| Some(node), || timeout_at(deadline, self));
        waiting.await.ok()
    }
}

impl<T> Future for TaskRef<T> {
    type Output = Result<T, ExitReason>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Awaited::Value(value) = &mut self.awaited {
            if let Ok(value) = ready!(Pin::new(value).poll(cx)) {
                self.awaited = Awaited::Nothing;
                return Poll::Ready(Ok(value));
            }
            self.awaited = Awaited::End(self.process.ended());
        }
        let Awaited::End(ended) = &mut self.awaited else {
            return Poll::Ready(Err(ExitReason::NoProcess));
        };
        let reason = ready!(Pin::new(ended).poll(cx));
        self.awaited = Awaited::Nothing;
        Poll::Ready(Err(reason))
    }
}

impl<T> fmt::Debug for TaskRef<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TaskRef({})", self.pid)
    }
}
