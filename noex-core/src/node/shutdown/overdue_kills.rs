//! Counts the kills by a time limit that lose work. During a shutdown, they make the program fail.

use std::sync::atomic::Ordering;

use super::watch::is_program_server;
use crate::id::Pid;
use crate::node::LocalNode;
use crate::process::AnyProcess;

impl LocalNode {
    /// Records that a time limit is about to kill `pid`, which was asked to stop. This only counts if
    /// it, or a server below it, has queued messages, a `terminate`, or a state to move or store.
    #[doc(hidden)]
    pub fn count_overdue_kill(&self, pid: Pid) {
        if self.would_kill_lose_work(pid) {
            self.count_overdue_kills(1);
        }
    }

    pub(super) fn would_kill_lose_work(&self, pid: Pid) -> bool {
        if pid.creation() != self.creation() {
            // Without a report from its node, it may have work.
            let clock = self.stop_clock();
            let state = clock.state.lock();
            let stop = state.remote_stops.get(&pid);
            return stop.is_none_or(|stop| !stop.has_nothing_to_lose);
        }
        let below = self.linked_descendants(pid);
        let mut tree = self.process(pid).into_iter().chain(below);
        tree.any(|process| has_work(&*process))
    }

    /// Records that a time limit has cost this many servers their messages or their state.
    #[doc(hidden)]
    pub fn count_overdue_kills(&self, count: usize) {
        let kills = &self.inner().overdue_kills;
        kills.fetch_add(count as u64, Ordering::Relaxed);
    }

    /// Returns how many servers have lost work so far, because they did not stop in time.
    #[doc(hidden)]
    #[must_use]
    pub fn overdue_kills(&self) -> u64 {
        self.inner().overdue_kills.load(Ordering::Relaxed)
    }
}

fn has_work(process: &dyn AnyProcess) -> bool {
    let mailbox = process.mailbox();
    // A process with a closed mailbox is past its `terminate`.
    if !is_program_server(process) || mailbox.is_closed() {
        return false;
    }
    let process_type = process.origin().process_type();
    let requests = usize::from(mailbox.header.is_stop_queued());
    process_type.skipped_terminate.is_some() || process_type.keeps_state || mailbox.len() > requests
}
