//! `Ended`: waits for the end of a process. Can be used inside and outside of processes.

use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::LocalNode;
use super::local_node::NODE_SERIAL;
use crate::call::ReplyFuture;
use crate::exit::ExitReason;
use crate::id::{Creation, MonitorRef, Pid};
use crate::mailbox::Down;
use crate::process::{AnyProcess, shield};
use crate::signal::Target;
use crate::sorted::{SortedMap, SortedSet};

/// Monitors that the node itself holds, for code outside of processes.
#[derive(Debug, Default)]
pub(crate) struct Observers {
    last_id: AtomicU64,
    waiting: Mutex<SortedMap<MonitorRef, (Target, oneshot::Sender<ExitReason>)>>,
}

impl Observers {
    /// Returns the number for a new monitor of this node.
    pub(super) fn next_ref(&self) -> MonitorRef {
        MonitorRef::from_bits(self.last_id.fetch_add(1, Ordering::Relaxed) + 1)
    }

    pub(super) fn down(&self, down: &Down) {
        let mut table = self.waiting.lock();
        let expected = table
            .get(&down.monitor)
            .is_some_and(|(target, _)| match target {
                Target::Process(pid) => *pid == down.pid,
                other => other.creation() == down.pid.creation(),
            });
        if expected && let Some((_, waiting)) = table.remove(&down.monitor) {
            drop(table);
            // Sending fails if the future was dropped in the meantime.
            drop(waiting.send(down.reason.clone()));
        }
    }

    /// Returns the nodes of the monitored processes.
    pub(super) fn nodes(&self) -> SortedSet<Creation> {
        let waiting = self.waiting.lock();
        waiting
            .values()
            .map(|(target, _)| target.creation())
            .collect()
    }

    /// Ends the monitors on processes of the node `lost`.
    pub(super) fn disconnect(&self, lost: Creation) {
        let mut waiting = self.waiting.lock();
        let is_lost = |_: &MonitorRef, entry: &mut (Target, _)| entry.0.creation() == lost;
        let broken: Vec<_> = waiting.extract_if(.., is_lost).collect();
        drop(waiting);
        for (_, (_, waiting)) in broken {
            drop(waiting.send(ExitReason::NoConnection));
        }
    }
}

/// Returns the pid to report in the [`Down`] for a target that does not exist. If the target is not
/// a pid, this is the pid of its node.
pub(super) const fn missing_pid(target: &Target) -> Pid {
    match target {
        Target::Process(pid) => *pid,
        other => Pid::new(other.creation(), NODE_SERIAL),
    }
}

/// A future that waits until a process has exited, and returns its exit reason.
///
/// The reason is [`ExitReason::NoConnection`] if the connection to the process's node was lost. If
/// the process had already exited when the future was created,
/// [`Process::ended`](crate::process::Process::ended) still returns the actual exit reason, whereas
/// [`LocalNode::ended`] returns [`ExitReason::NoProcess`].
///
/// # Cancel safety
/// Dropping the future stops monitoring the process.
#[derive(Debug)]
#[must_use = "a future does nothing unless it is awaited"]
pub struct Ended(Kind);

#[derive(Debug)]
enum Kind {
    /// The process is on this node.
    Local(ReplyFuture<ExitReason>),
    /// The reason is already known.
    Known(ExitReason),
    Remote {
        node: LocalNode,
        monitor: MonitorRef,
        reason: oneshot::Receiver<ExitReason>,
    },
}

impl Ended {
    /// Creates a future that returns `reason` immediately.
    pub const fn known(reason: ExitReason) -> Self {
        Self(Kind::Known(reason))
    }

    /// Waits for the end of a process on this node. Also works if it has already ended.
    pub(crate) fn of_process(process: &dyn AnyProcess) -> Self {
        let (ended, observer, _guard) =
            ReplyFuture::new(process.node(), Duration::MAX, Waker::noop());
        process.observe_end(observer);
        Self(Kind::Local(ended))
    }

    pub(super) fn of(node: &LocalNode, target: Target) -> Self {
        if target.creation() == node.creation() {
            return match node.process_at(&target) {
                Some(process) => Self::of_process(&*process),
                None => Self::known(ExitReason::NoProcess),
            };
        }
        let observers = &node.inner().observers;
        let monitor = observers.next_ref();
        let (tx, reason) = oneshot::channel();
        let waiting = (target.clone(), tx);
        observers.waiting.lock().insert(monitor, waiting);
        node.send_monitor(node.pid(), monitor, target);
        let node = node.clone();
        Self(Kind::Remote {
            node,
            monitor,
            reason,
        })
    }
}

impl Future for Ended {
    type Output = ExitReason;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<ExitReason> {
        match &mut self.0 {
            Kind::Known(reason) => Poll::Ready(reason.clone()),
            // The call fails if the observer is dropped without an answer, which only happens if
            // the runtime of the process shuts down.
            Kind::Local(ended) => Pin::new(ended)
                .poll(cx)
                .map(|reason| reason.unwrap_or(ExitReason::Killed)),
            // The fallback is never used, because the sender is only dropped after it has sent the
            // reason.
            Kind::Remote { reason, .. } => Pin::new(reason)
                .poll(&mut Context::from_waker(&shield(cx.waker())))
                .map(|reason| reason.unwrap_or(ExitReason::NoProcess)),
        }
    }
}

impl Drop for Ended {
    fn drop(&mut self) {
        let Kind::Remote { node, monitor, .. } = &self.0 else {
            return;
        };
        let waiting = node.inner().observers.waiting.lock().remove(monitor);
        if let Some((target, _)) = waiting {
            // If `target` is a name that has since passed to another process, this does not remove
            // the monitor from the original process. That is harmless: its `Down` is ignored.
            node.send_demonitor(node.pid(), *monitor, target);
        }
    }
}
