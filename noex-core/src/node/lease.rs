//! `Lease`: the time until which processes that must be unique in the cluster may handle messages.
//!
//! If a node is paused for a while, other nodes replace such processes. When the node runs again,
//! its old copies must not answer calls before it has found out whether they were replaced. Each of
//! these processes checks the lease itself, because a separate task that suspended them could run
//! too late.
//!
//! The *fence* is a second, stricter deadline. It applies to the processes that are *fenced*, and to
//! their descendants: when it has passed, they pause even in the middle of a handler.
//!
//! Both are measured in [`LocalNode::lease_time`].

use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;

use super::LocalNode;
use crate::exit::ExitReason;
use crate::id::Pid;
use crate::process::silence;
use crate::process::{AnyProcess, wake};
use crate::sorted::{SortedMap, SortedSet};

#[derive(Debug)]
pub(super) struct Lease {
    /// The lease time at which the lease ends, in microseconds.
    end: AtomicU64,
    /// The lease time after which fenced processes pause, in microseconds.
    fence_end: AtomicU64,
    fenced: Mutex<SortedSet<Pid>>,
    /// The processes that wait for the next renewal.
    waiting: Mutex<SortedMap<Pid, Waker>>,
}

impl Lease {
    /// Creates a lease that never ends.
    pub(super) const fn new() -> Self {
        Self {
            end: AtomicU64::new(u64::MAX),
            fence_end: AtomicU64::new(u64::MAX),
            fenced: Mutex::new(SortedSet::new()),
            waiting: Mutex::new(SortedMap::new()),
        }
    }

    fn wake_all(&self) {
        let waiting = std::mem::take(&mut *self.waiting.lock());
        waiting.into_values().for_each(wake);
    }

    /// Returns `Pending` if the lease has ended. The next renewal wakes the process.
    fn poll(&self, pid: Pid, waker: &Waker, has_ended: impl Fn() -> bool) -> Poll<()> {
        if has_ended() {
            let mut waiting = self.waiting.lock();
            // Check again under the lock, so that no renewal is missed.
            if has_ended() {
                waiting.insert(pid, waker.clone());
                return Poll::Pending;
            }
        }
        Poll::Ready(())
    }
}

impl LocalNode {
    /// Returns the [time awake](Self::awake_time) and the [skipped time](Self::skipped_time).
    #[doc(hidden)]
    #[must_use]
    pub fn lease_time(&self) -> Duration {
        self.awake_time() + self.skipped_time().total()
    }

    /// Makes `pid`, a process of this node, take messages only while the node has a
    /// [lease](Self::renew_lease). If the process traps exits, the exit signal for a name conflict
    /// bypasses its queue.
    #[doc(hidden)]
    pub fn require_lease(&self, pid: Pid) {
        if let Some(process) = self.process(pid) {
            process.mailbox().require_lease();
        }
    }

    /// Lets the processes that [require a lease](Self::require_lease) take messages until the
    /// [lease time](Self::lease_time) is `end`. Before the first call, there is no limit.
    #[doc(hidden)]
    pub fn renew_lease(&self, end: Duration) {
        let lease = &self.inner().lease;
        lease.end.store(micros(end), Ordering::Release);
        lease.wake_all();
    }

    /// Lets the [fenced](Self::fence) processes run until the [lease time](Self::lease_time) is
    /// `end`. Before the first call, there is no limit.
    #[doc(hidden)]
    pub fn renew_fence(&self, end: Duration) {
        let lease = &self.inner().lease;
        lease.fence_end.store(micros(end), Ordering::Release);
        lease.wake_all();
    }

    /// Fences a process: it only runs until the deadline of the fence. Undone by
    /// [`unfence`](Self::unfence).
    #[doc(hidden)]
    pub fn fence(&self, pid: Pid) {
        self.inner().lease.fenced.lock().insert(pid);
        self.require_lease(pid);
    }

    /// Undoes `fence`: the process runs regardless of the deadline of the fence.
    #[doc(hidden)]
    pub fn unfence(&self, pid: Pid) {
        self.inner().lease.fenced.lock().remove(&pid);
    }

    /// Ends all fenced processes and their descendants.
    #[doc(hidden)]
    pub fn end_fenced(&self, reason: &ExitReason) {
        let mut fenced = self.processes();
        fenced.retain(|pid| self.is_fenced(*pid));
        self.test_control().shuffle(&mut fenced);
        // The lost lease is logged once, and a parent that restarts also replaces its children.
        for process in fenced.iter().filter_map(|pid| self.process(*pid)) {
            silence(&process);
        }
        for pid in fenced {
            self.end_process(pid, reason.clone());
        }
    }

    /// Ends a process of this node without running its `terminate` callback, even if it traps
    /// exits.
    #[doc(hidden)]
    pub fn end_process(&self, pid: Pid, reason: ExitReason) {
        if let Some(process) = self.process(pid) {
            process.mailbox().request_exit(reason);
        }
    }

    /// Makes a new process check the fence if its parent is fenced.
    #[inline]
    pub(super) fn inherit_fence(&self, process: &dyn AnyProcess) {
        if self.inner().lease.fence_end.load(Ordering::Relaxed) != u64::MAX
            && process
                .parent()
                .is_some_and(|parent| self.is_fenced(parent))
        {
            process.mailbox().require_lease();
        }
    }

    fn is_fenced(&self, pid: Pid) -> bool {
        let mut line = std::iter::successors(Some(pid), |pid| self.process(*pid)?.parent());
        line.any(|pid| self.inner().lease.fenced.lock().contains(&pid))
    }

    fn is_fenced_off(&self, pid: Pid, now: u64) -> bool {
        now > self.inner().lease.fence_end.load(Ordering::Acquire) && self.is_fenced(pid)
    }

    /// Waits until the node's leases allow the process `pid` to take a message.
    pub(crate) fn poll_lease(&self, pid: Pid, cx: &Context<'_>) -> Poll<()> {
        let lease = &self.inner().lease;
        let now = micros(self.lease_time());
        let has_ended = || now > lease.end.load(Ordering::Acquire) || self.is_fenced_off(pid, now);
        lease.poll(pid, cx.waker(), has_ended)
    }

    /// Waits until the process `pid` may be polled. A fenced process must wait while the deadline of
    /// the fence has passed.
    pub(crate) fn poll_fence(&self, pid: Pid, waker: &Waker) -> Poll<()> {
        let lease = &self.inner().lease;
        if lease.fence_end.load(Ordering::Relaxed) == u64::MAX {
            return Poll::Ready(());
        }
        let now = micros(self.lease_time());
        lease.poll(pid, waker, || self.is_fenced_off(pid, now))
    }
}

pub(super) fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}
