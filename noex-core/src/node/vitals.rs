//! `Vitals`: what a node does when one of noex's own tasks panics.
//!
//! `docs/design/own-tasks.md` explains which tasks restart, and which ones fail their node.

use std::fmt;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;

use super::{LocalNode, WeakNode};
use crate::exit::{ExitReason, Panic};
use crate::id::Pid;
use crate::log::as_own_task;
use crate::process::catch;
use crate::report;

/// The delay before a task restarts. It keeps one that always panics from flooding the log.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// Supervises noex's own tasks on one node. Cheap to clone, and does not keep the node alive.
///
/// The default value belongs to no node, so it only logs and restarts.
#[derive(Clone, Default)]
pub struct Vitals(Arc<Shared>);

/// The death of a task or process that a node can't work without.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct NodeFailure {
    /// The name of the task or process.
    pub task: &'static str,
    /// Why it died.
    pub reason: ExitReason,
}

#[derive(Default)]
struct Shared {
    node: OnceLock<WeakNode>,
    failure: OnceLock<NodeFailure>,
    on_failure: Mutex<Option<Box<dyn FnOnce() + Send>>>,
    processes: Mutex<Vec<(Pid, &'static str)>>,
    /// The task that a test wants to panic. The flag saves all other programs the lock.
    injected: Mutex<Option<String>>,
    has_injected: AtomicBool,
}

impl Vitals {
    /// Runs `future`, and fails the node if it panics.
    pub fn guard<F: Future>(
        &self,
        task: &'static str,
        future: F,
    ) -> impl Future<Output = ()> + use<F> {
        let vitals = self.clone();
        let running = self.catching(task, future);
        async move {
            if let Err(panic) = running.await {
                vitals.fail(task, ExitReason::Panic(panic));
            }
        }
    }

    /// Runs the future that `start` returns, and a new one after each panic.
    pub fn restarting<S, F>(
        &self,
        task: &'static str,
        mut start: S,
    ) -> impl Future<Output = ()> + use<S, F>
    where
        S: FnMut() -> F,
        F: Future,
    {
        let vitals = self.clone();
        async move {
            while let Err(panic) = vitals.catching(task, start()).await {
                vitals.log(&|| {
                    report!(
                        error, EventKind::Panicked, task, %panic,
                        "internal task panicked: restarting it; please report this as a bug"
                    );
                });
                sleep(RESTART_DELAY).await;
            }
        }
    }

    /// Fails the node if its process `pid` exits with a panic. Any other exit was requested.
    pub fn guard_process(&self, task: &'static str, pid: Pid) {
        let Some(node) = self.node() else { return };
        let mut processes = self.0.processes.lock();
        processes.retain(|(pid, _)| node.process(*pid).is_some());
        processes.push((pid, task));
    }

    /// Marks the node as failed, and lets it stop.
    pub fn fail(&self, task: &'static str, reason: ExitReason) {
        let text = reason.to_string();
        self.0.failure.get_or_init(|| NodeFailure { task, reason });
        // The log comes last, because it can block.
        self.notify();
        self.log(&|| {
            report!(
                error, EventKind::ProgramFailed, task, reason = %text,
                "vital task died: stopping the node, so that other nodes take over; restart the \
                 program"
            );
        });
    }

    /// Returns the first failure of the node. A failed node never recovers.
    #[must_use]
    pub fn failure(&self) -> Option<&NodeFailure> {
        self.0.failure.get()
    }

    /// Calls `stop` once the node has failed. It runs on the thread that fails, and must not block.
    pub fn on_failure(&self, stop: impl FnOnce() + Send + 'static) {
        *self.0.on_failure.lock() = Some(Box::new(stop));
        if self.failure().is_some() {
            self.notify();
        }
    }

    /// Makes the next task with this name that is polled panic.
    #[cfg(feature = "testing")]
    pub fn inject_panic(&self, task: &str) {
        *self.0.injected.lock() = Some(task.to_owned());
        self.0.has_injected.store(true, Ordering::Relaxed);
    }

    /// Returns `true` if the node can't work without the process `pid`.
    pub(crate) fn is_vital(&self, pid: Pid) -> bool {
        let processes = self.0.processes.lock();
        processes.iter().any(|(vital, _)| *vital == pid)
    }

    pub(super) fn attach(&self, node: &LocalNode) {
        self.0.node.get_or_init(|| node.downgrade());
    }

    #[cold]
    pub(super) fn process_panicked(&self, pid: Pid, reason: &ExitReason) {
        let processes = self.0.processes.lock();
        let found = processes.iter().find(|(vital, _)| *vital == pid).copied();
        drop(processes);
        if let Some((_, task)) = found {
            self.fail(task, reason.clone());
        }
    }

    fn catching<F: Future>(
        &self,
        task: &'static str,
        future: F,
    ) -> impl Future<Output = Result<(), Panic>> + use<F> {
        let vitals = self.clone();
        let mut future = Box::pin(future);
        poll_fn(move |cx| {
            let poll = || {
                assert!(!vitals.take_injected(task), "injected by a test");
                future.as_mut().poll(cx).map(drop)
            };
            match as_own_task(|| catch(poll)) {
                Ok(polled) => polled.map(Ok),
                Err(panic) => Poll::Ready(Err(panic)),
            }
        })
    }

    fn take_injected(&self, task: &str) -> bool {
        if !self.0.has_injected.load(Ordering::Relaxed) {
            return false;
        }
        let mut injected = self.0.injected.lock();
        injected.take_if(|name| name.as_str() == task).is_some()
    }

    fn notify(&self) {
        let stop = self.0.on_failure.lock().take();
        if let Some(stop) = stop {
            stop();
        }
    }

    fn log(&self, write: &dyn Fn()) {
        let _inside = self.node().as_ref().map(LocalNode::enter_block);
        write();
    }

    fn node(&self) -> Option<LocalNode> {
        self.0.node.get()?.upgrade()
    }
}

impl fmt::Debug for Vitals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Vitals").field(&self.failure()).finish()
    }
}
