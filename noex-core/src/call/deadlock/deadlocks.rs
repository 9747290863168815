//! `Deadlocks`: reports calls that wait for each other.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Serialize};
use tokio::sync::broadcast;

use super::probe_queue::ProbeQueue;
use crate::id::Pid;
use crate::node::LocalNode;
use crate::process::AnyProcess;
use crate::{explorer, report};

/// The maximum number of deadlocks that are kept for a slow subscriber. It misses older ones.
const REPORTS_MAX: usize = 64;

/// A cycle of processes that wait for each other: each one has called the next, and the last one
/// has called the first.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Deadlock {
    /// The processes in the cycle, ordered so that each one is waiting for the next.
    pub chain: Vec<DeadlockedProcess>,
}

/// A process in a deadlock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DeadlockedProcess {
    /// The pid of the process.
    pub pid: Pid,
    /// The local names of the process.
    pub names: Vec<Arc<str>>,
    /// The type of the server, and its key if it has one.
    server: Option<String>,
}

/// A subscription to a node's deadlock reports. Created by [`LocalNode::deadlocks`].
#[derive(Debug)]
pub struct Deadlocks(broadcast::Receiver<Deadlock>);

impl LocalNode {
    /// Subscribes to the deadlocks that this node detects from now on. Each deadlock is also logged
    /// with `tracing`, at the `warn` level.
    ///
    /// noex checks a call once it has waited for 100 ms. It reports a deadlock if processes wait
    /// for each other in a cycle, and the same calls are still waiting 100 ms later. The processes
    /// stay blocked until one of the calls finishes, usually because it times out. A cycle that
    /// spans several nodes is reported by one of those nodes, after about a second.
    ///
    /// A process that waits for another process to start or stop, as a supervisor does, is treated
    /// as a caller of that process.
    ///
    /// The detector only knows the caller and the callee of each call. It therefore also reports a
    /// deadlock if a callee forwards the reply handle and then waits for its caller.
    ///
    /// # Examples
    /// ```
    /// # async fn watch(node: noex::Node) {
    /// let mut deadlocks = node.local().deadlocks();
    /// while let Some(deadlock) = deadlocks.next().await {
    ///     println!("these wait for each other: {deadlock}");
    /// }
    /// # }
    /// ```
    #[must_use]
    pub fn deadlocks(&self) -> Deadlocks {
        Deadlocks(self.deadlock_reports().subscribers.subscribe())
    }

    /// Sets whether this node breaks a deadlock even if none of the calls involved opted in. If so,
    /// one of those calls fails with [`CallError::Deadlock`](crate::CallError::Deadlock).
    /// Off by default.
    pub fn fail_on_deadlock(&self, fail: bool) {
        self.deadlock_reports()
            .fails_calls
            .store(fail, Ordering::Relaxed);
    }
}

impl Deadlocks {
    /// Returns the next deadlock, or `None` once the node is gone. A subscriber that falls behind
    /// misses the oldest reports.
    ///
    /// # Cancel safety
    /// No deadlock is lost if the future is dropped.
    pub async fn next(&mut self) -> Option<Deadlock> {
        loop {
            match self.0.recv().await {
                Ok(deadlock) => return Some(deadlock),
                Err(broadcast::error::RecvError::Lagged(missed)) => {
                    report!(
                        warn,
                        EventKind::SlowSubscriber,
                        missed,
                        "deadlock subscriber too slow: reports lost"
                    );
                }
                Err(broadcast::error::RecvError::Closed) => return None,
            }
        }
    }
}

/// The channel to the deadlock subscribers, the node's `fail_on_deadlock` setting, and the probes from
/// other nodes.
#[derive(Debug)]
pub(crate) struct DeadlockReports {
    subscribers: broadcast::Sender<Deadlock>,
    fails_calls: AtomicBool,
    pub(super) probes: ProbeQueue,
}

impl DeadlockReports {
    pub(crate) fn new() -> Self {
        Self {
            subscribers: broadcast::Sender::new(REPORTS_MAX),
            fails_calls: AtomicBool::new(false),
            probes: ProbeQueue::default(),
        }
    }

    pub(super) fn publish(&self, deadlock: Deadlock) {
        explorer::with(|explorer| explorer.finds_deadlock(&deadlock));
        // Sending only fails if there are no subscribers.
        drop(self.subscribers.send(deadlock));
    }

    pub(super) fn fails_calls(&self) -> bool {
        self.fails_calls.load(Ordering::Relaxed)
    }
}

impl DeadlockedProcess {
    pub(super) fn of(process: &dyn AnyProcess) -> Self {
        let server = process.origin().process_type().server_type();
        Self {
            pid: process.pid(),
            names: process.relations().lock().snapshot().names,
            server: server.map(|server| match process.key() {
                Some(key) => format!("{server} {key:?}"),
                None => server.into(),
            }),
        }
    }
}

impl fmt::Display for Deadlock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for stuck in self.chain.iter().chain(self.chain.first()).enumerate() {
            let (place, DeadlockedProcess { pid, names, server }) = stuck;
            let arrow = if place == 0 { "" } else { " -> " };
            write!(f, "{arrow}{pid}")?;
            if let Some(name) = names.first() {
                write!(f, " ({name})")?;
            } else if let Some(server) = server {
                write!(f, " ({server})")?;
            }
        }
        Ok(())
    }
}
