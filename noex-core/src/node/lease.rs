//! `Lease`: the time until which processes that must be unique in the cluster may handle messages.
//!
//! If a node is paused for a while, other nodes replace such processes. When the node runs again,
//! its old copies must not answer calls before it has found out whether they were replaced. A task
//! that suspends them could run too late, so each of them checks the lease itself.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;

use super::LocalNode;
use crate::id::Pid;

#[derive(Debug)]
pub(super) struct Lease {
    /// The uptime of the node at which the lease ends, in microseconds.
    end: AtomicU64,
    /// The processes that wait for the next renewal.
    waiting: Mutex<BTreeMap<Pid, Waker>>,
}

impl Lease {
    /// Creates a lease that never ends.
    pub(super) const fn new() -> Self {
        Self {
            end: AtomicU64::new(u64::MAX),
            waiting: Mutex::new(BTreeMap::new()),
        }
    }
}

impl LocalNode {
    /// Makes `pid`, a process of this node, take messages only while the node has a
    /// [lease](Self::renew_lease). If the process traps exits, a name conflict that the node
    /// reports bypasses its queue.
    pub fn require_lease(&self, pid: Pid) {
        if let Some(process) = self.process(pid) {
            process.require_lease();
        }
    }

    /// Lets the processes that [require a lease](Self::require_lease) take messages until the
    /// [uptime](Self::uptime) of the node is `end`. Before the first call, there is no limit.
    pub fn renew_lease(&self, end: Duration) {
        let lease = &self.inner().lease;
        lease.end.store(micros(end), Ordering::Release);
        let waiting = std::mem::take(&mut *lease.waiting.lock());
        waiting.into_values().for_each(Waker::wake);
    }

    /// Returns `Pending` if the lease has ended. The next renewal wakes the process.
    pub(crate) fn poll_lease(&self, pid: Pid, cx: &Context<'_>) -> Poll<()> {
        let (lease, now) = (&self.inner().lease, micros(self.uptime()));
        let has_ended = || now > lease.end.load(Ordering::Acquire);
        if has_ended() {
            let mut waiting = lease.waiting.lock();
            // Check again under the lock, so that no renewal is missed.
            if has_ended() {
                waiting.insert(pid, cx.waker().clone());
                return Poll::Pending;
            }
        }
        Poll::Ready(())
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}
