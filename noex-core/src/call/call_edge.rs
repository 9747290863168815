//! `CallEdge`: the caller and the callee of a call, for deadlock detection.

use std::sync::atomic::{AtomicUsize, Ordering, fence};

use crate::process::{Process, current_process_addr};

/// The caller and the callee of a call on this node, for deadlock detection. Contains the addresses
/// of the two processes, which are cheaper to get than their pids. An address of 0 stands for code
/// outside of processes, or a process of another node.
///
/// # Examples
/// ```
/// use noex_core::call::CallEdge;
///
/// assert!(!CallEdge::none().is_self_call(), "there is no caller");
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CallEdge {
    caller: usize,
    /// The address of the callee. The bit [`FAIL_ON_DEADLOCK`] is set if the call should fail in a
    /// deadlock.
    callee: usize,
}

/// A flag in `CallEdge::callee`: if it is set, the call fails when it is part of a deadlock. The
/// lowest two bits are unused, because processes are aligned.
const FAIL_ON_DEADLOCK: usize = 1;

/// A flag in `CallEdge::callee`: the caller waits for the callee to start or exit, not for a reply.
const IS_WAIT: usize = 2;

/// The value of `CallEdge::callee` after the call was found to be part of a deadlock.
const DEADLOCK: usize = usize::MAX;

/// The callee of a call that waits in the queue of a pool. No process has this address.
const UNASSIGNED: usize = usize::MAX << 3;

/// The [`CallEdge`] of the call in a reply cell.
#[derive(Debug)]
pub(crate) struct AtomicCallEdge([AtomicUsize; 2]);

impl CallEdge {
    /// Returns a `CallEdge` without processes, for a call that can't be part of a deadlock.
    #[must_use]
    pub const fn none() -> Self {
        Self {
            caller: 0,
            callee: 0,
        }
    }

    /// Returns the `CallEdge` of a call from the current process to `callee`.
    #[must_use]
    #[inline]
    pub fn to<M>(callee: &Process<M>) -> Self {
        Self {
            caller: current_process_addr(),
            callee: std::ptr::from_ref(callee).addr(),
        }
    }

    /// Returns the `CallEdge` of a call from the current process to another node, or to a process
    /// that is not known yet.
    #[must_use]
    #[inline]
    pub fn remote() -> Self {
        Self {
            caller: current_process_addr(),
            callee: 0,
        }
    }

    /// Returns the `CallEdge` of the current process while it waits for the process at the address
    /// `callee` to start or exit.
    pub(crate) fn of_wait(callee: usize) -> Self {
        Self {
            caller: current_process_addr(),
            callee: callee | IS_WAIT,
        }
    }

    /// Replaces the caller with the process at this address.
    pub(super) const fn with_caller(mut self, caller: usize) -> Self {
        self.caller = caller;
        self
    }

    /// Removes the caller, for a call whose sender does not wait for the reply yet.
    #[must_use]
    pub const fn without_caller(mut self) -> Self {
        self.caller = 0;
        self
    }

    /// Sets whether the call should fail if it is part of a deadlock.
    #[must_use]
    pub const fn fail_on_deadlock(mut self, fail: bool) -> Self {
        if fail {
            self.callee |= FAIL_ON_DEADLOCK;
        }
        self
    }

    /// Returns `true` if a process calls itself.
    #[must_use]
    pub const fn is_self_call(&self) -> bool {
        self.caller != 0 && self.caller == self.callee()
    }

    pub(super) const fn caller(&self) -> usize {
        self.caller
    }

    pub(super) const fn callee(&self) -> usize {
        self.callee & !(FAIL_ON_DEADLOCK | IS_WAIT)
    }

    pub(super) const fn is_call(&self) -> bool {
        self.callee & IS_WAIT == 0
    }

    pub(super) const fn fails_on_deadlock(&self) -> bool {
        self.callee & FAIL_ON_DEADLOCK != 0
    }

    /// Whether the caller and the callee are processes of this node, and the call is not marked as
    /// deadlocked.
    pub(super) const fn is_edge(&self) -> bool {
        self.caller != 0 && self.callee() != 0 && self.callee != DEADLOCK
    }
}

impl AtomicCallEdge {
    pub(super) const fn new() -> Self {
        Self([AtomicUsize::new(0), AtomicUsize::new(0)])
    }

    #[inline]
    pub(super) fn set(&self, edge: CallEdge) {
        self.0[0].store(edge.caller, Ordering::Relaxed);
        self.0[1].store(edge.callee, Ordering::Relaxed);
    }

    pub(super) fn get(&self) -> CallEdge {
        CallEdge {
            caller: self.0[0].load(Ordering::Relaxed),
            callee: self.0[1].load(Ordering::Relaxed),
        }
    }

    /// Records the process that waits for the reply. Returns `false` if it was already recorded.
    #[inline]
    pub(super) fn set_caller(&self, caller: usize) -> bool {
        let is_new = self.0[0].load(Ordering::Relaxed) != caller;
        if is_new {
            self.0[0].store(caller, Ordering::Relaxed);
        }
        is_new
    }

    pub(super) fn set_callee<M>(&self, edge: CallEdge, process: &Process<M>) {
        self.replace_callee(edge, std::ptr::from_ref(process).addr());
    }

    /// Records that no process has the call of `edge` yet.
    pub(super) fn set_unassigned(&self, edge: CallEdge) {
        self.replace_callee(edge, UNASSIGNED);
    }

    /// Whether an expired call is still marked as unassigned. If so, no handler will ever see it.
    pub(super) fn is_unassigned(&self) -> bool {
        // This fence pairs with the one in `CallGuard::assign`: either that method sees the expiry,
        // or this one sees the new callee.
        fence(Ordering::SeqCst);
        self.get().callee() == UNASSIGNED
    }

    /// Marks the call of `edge` as deadlocked. Returns `false` if the reply cell has been reused
    /// for another call.
    pub(super) fn mark_deadlocked(&self, edge: CallEdge) -> bool {
        self.exchange(edge.callee, DEADLOCK)
    }

    /// Removes the mark that [`mark_deadlocked`](Self::mark_deadlocked) has set.
    pub(super) fn clear_deadlocked(&self, edge: CallEdge) {
        // The exchange fails if the cell has been reused. That is harmless, because the new call is
        // not marked.
        self.exchange(DEADLOCK, edge.callee);
    }

    /// Whether the call is marked as deadlocked.
    pub(super) fn is_deadlocked(&self) -> bool {
        self.0[1].load(Ordering::Relaxed) == DEADLOCK
    }

    fn replace_callee(&self, edge: CallEdge, callee: usize) {
        let before = edge.callee;
        if before != DEADLOCK {
            self.exchange(before, callee | before & FAIL_ON_DEADLOCK);
        }
    }

    fn exchange(&self, before: usize, after: usize) -> bool {
        self.0[1]
            .compare_exchange(before, after, Ordering::Relaxed, Ordering::Relaxed)
            .is_ok()
    }
}
