//! `OwedReplies`: the calls that a process has received and not answered.
//!
//! A call records nothing for this purpose. The open calls are found by a scan, which the processes
//! that ask at the same time share.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::{CallGuard, Inbound, ReplyAddress, pool};
use crate::id::Pid;
use crate::node::LocalNode;
use crate::sorted::{SortedMap, SortedSet};

/// A snapshot of the unanswered calls of a process.
#[derive(Debug, Default)]
pub struct OwedReplies {
    local: SortedMap<(usize, u64), CallGuard>,
    encoded: SortedSet<ReplyAddress>,
}

/// A point in time. Unlike two instants of a paused clock, two moments are never equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(u64);

/// The result of the last scan of a node.
#[derive(Default)]
struct Scan {
    began: Option<Moment>,
    /// The key is the address of the process.
    owed: SortedMap<usize, OwedReplies>,
}

impl Moment {
    /// Returns a moment that is later than all earlier ones.
    #[must_use]
    pub fn now() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self(NEXT.fetch_add(1, Ordering::SeqCst))
    }
}

impl OwedReplies {
    /// Returns the open calls of `pid`, including those in its mailbox. Calls that have arrived
    /// after `since` can be missing. A process must use a new moment each time that it asks.
    #[must_use]
    pub fn of(node: &LocalNode, pid: Pid, since: Moment) -> Self {
        let Some(process) = node.process(pid) else {
            return Self::default();
        };
        let last_scan = node.extension_or_default::<Mutex<Scan>>();
        let mut scan = last_scan.lock();
        if scan.began < Some(since) {
            *scan = Scan::new(node);
        }
        scan.owed.remove(&process.addr()).unwrap_or_default()
    }

    /// Leaves out a call of this node.
    pub fn forget_local(&mut self, call: CallGuard) {
        self.local.remove(&call.id());
    }

    /// Leaves out an encoded call.
    pub fn forget_encoded(&mut self, call: &Inbound) {
        if let Some(address) = call.own_call() {
            self.encoded.remove(&address);
        }
    }

    /// Returns `true` if no call is left, without checking whether the callers still wait.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.local.is_empty() && self.encoded.is_empty()
    }

    /// Returns `true` if a caller still waits. Unlike [`count`](Self::count), it stops at the first.
    pub fn has_waiting(&mut self, node: &LocalNode) -> bool {
        while let Some((_, call)) = self.local.first_key_value() {
            if call.is_waiting() {
                return true;
            }
            self.local.pop_first();
        }
        let calls = node.inbound_calls();
        while let Some(call) = self.encoded.first() {
            if calls.receiver(*call).is_some() {
                return true;
            }
            self.encoded.pop_first();
        }
        false
    }

    /// Returns how many of the calls are still open.
    pub fn count(&mut self, node: &LocalNode) -> usize {
        self.local.retain(|_, call| call.is_waiting());
        let calls = node.inbound_calls();
        self.encoded.retain(|call| calls.receiver(*call).is_some());
        self.local.len() + self.encoded.len()
    }
}

impl Scan {
    fn new(node: &LocalNode) -> Self {
        let began = Some(Moment::now());
        let mut owed = SortedMap::<usize, OwedReplies>::new();
        pool::for_each(|_chunk, cells| {
            for cell in cells {
                let Some(generation) = cell.waiting() else {
                    continue;
                };
                let edge = cell.edge().get();
                if edge.is_call() && edge.callee() != 0 {
                    let call = CallGuard::new(cell, generation);
                    let replies = owed.entry(edge.callee()).or_default();
                    replies.local.insert(call.id(), call);
                }
            }
        });
        for (call, receiver) in node.inbound_calls().receivers() {
            owed.entry(receiver).or_default().encoded.insert(call);
        }
        Self { began, owed }
    }
}
