//! Spawns tasks on the tokio runtime. All other code spawns through this module.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use pin_project_lite::pin_project;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use crate::event::EventKind;
use crate::exit::ExitReason;
use crate::id::Pid;
use crate::node::LocalNode;
#[doc(hidden)]
pub use crate::os::blocking_pool::{lookup_host, unblock};
use crate::process::{Scope, catch_future};
use crate::report;
use crate::testing::TestControl;

/// Spawns `future` on `runtime`. The caller must stop the task with the returned handle.
pub fn spawn_on<F>(runtime: &Handle, future: F) -> JoinHandle<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    spawn_controlled(runtime, TestControl::current(), Box::pin(future))
}

/// Spawns `future` on `runtime`. Tests can stop the task through `control`. The future is boxed,
/// because tokio's code for tasks would otherwise be compiled again for each type of future.
#[expect(
    clippy::disallowed_methods,
    reason = "all other code spawns through this function"
)]
pub(crate) fn spawn_controlled<T>(
    runtime: &Handle,
    control: TestControl,
    future: Pin<Box<dyn Future<Output = T> + Send>>,
) -> JoinHandle<T>
where
    T: Send + 'static,
{
    crate::explorer::count_own_task();
    runtime.spawn(control.wrap(future))
}

/// Runs `work`, which may block, on the blocking thread pool of `runtime`. Once `work` has started,
/// it can't be stopped.
pub fn run_blocking_on<T>(
    runtime: &Handle,
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T>
where
    T: Send + 'static,
{
    runtime.spawn_blocking(work)
}

/// Spawns `future` as a task of `node`. Within the task, `node` is the current node.
pub fn spawn<F>(node: &LocalNode, future: F) -> JoinHandle<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    node.spawn_task(Box::pin(within(node, future)))
}

/// Like [`spawn`], for a task that the node can't work without. If it panics, the node fails.
#[doc(hidden)]
pub fn spawn_vital<F>(node: &LocalNode, task: &'static str, future: F) -> JoinHandle<()>
where
    F: Future + Send + 'static,
{
    spawn(node, node.vitals().guard(task, future))
}

/// Like [`spawn`], for a task that the process `owner` can't work without. See [`linked`].
#[doc(hidden)]
pub fn spawn_linked<F>(node: &LocalNode, owner: Pid, future: F) -> JoinHandle<()>
where
    F: Future + Send + 'static,
{
    spawn(node, linked(node, owner, future))
}

/// Runs `future`. If it panics, the process `owner` exits with that panic.
#[doc(hidden)]
pub fn linked<F: Future>(
    node: &LocalNode,
    owner: Pid,
    future: F,
) -> impl Future<Output = ()> + use<F> {
    let node = node.downgrade();
    let future = Box::pin(future);
    async move {
        if let Err(panic) = catch_future(future).await
            && let Some(node) = node.upgrade()
        {
            node.end_process(owner, ExitReason::Panic(panic.clone()));
            report!(
                error, node, EventKind::Panicked, pid = %owner, %panic,
                "internal task panicked: stopping the process that it works for"
            );
        }
    }
}

/// Makes `node` the current node whenever `future` is polled.
pub fn within<F: Future>(node: &LocalNode, future: F) -> impl Future<Output = F::Output> + use<F> {
    let scope = Scope::Node(node.clone());
    Within { scope, future }
}

/// Returns `true` if a test has paused the clock of the current runtime. tokio has no way to ask.
#[doc(hidden)]
#[must_use]
#[expect(clippy::disallowed_methods, reason = "it compares the two clocks")]
pub fn is_clock_paused() -> bool {
    let shows_real_time = || {
        let before = std::time::Instant::now();
        let now = tokio::time::Instant::now().into_std();
        (before..=std::time::Instant::now()).contains(&now)
    };
    // A coarse clock also seems to stand, but always shows the real time. A paused one can show it
    // once, in the moment in which the real time passes it.
    tokio::time::Instant::now().elapsed().is_zero() && !(0..2).all(|_| shows_real_time())
}

pin_project! {
    /// A future that is polled within a [`Scope`], so that it has a current node.
    struct Within<F> {
        scope: Scope,
        #[pin]
        future: F,
    }
}

impl<F: Future> Future for Within<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let _current = this.scope.enter();
        this.future.poll(cx)
    }
}
