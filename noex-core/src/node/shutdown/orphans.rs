//! The servers that are still stopping after their parent has exited, while their node stops.
//!
//! A linked child that traps exits only learns of its parent's exit after its queued messages. The
//! node gives it the time that its other servers don't need, unless it hangs.
//!
//! - Before each further root, the node waits for as long as the remaining roots can't need
//!   (`stop_order.rs`). This lets a child use an older server, as its parent could. With more than
//!   two roots left, no time is certain to be spare, so all such waits share about half a second.
//!   Without that, most programs would get no wait.
//! - After the last root, the node waits for each generation of orphans while it makes progress.
//!   These waits leave a reserve for the last moves of entities and for the store
//!   (`stop_budget.rs`).

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::watch::StopRule;
use crate::call::deadline_after;
use crate::event::EventKind;
use crate::id::Pid;
use crate::node::LocalNode;
use crate::process::{AnyProcess, current_pid};
use crate::report;
use crate::sorted::SortedMap;

impl LocalNode {
    /// Waits for the servers that stop because their parent has exited, and then for their children.
    /// Kills those that make no progress for `each`, and all that are left after `total`. For a server
    /// that stays in one handler, earlier waits count towards `each`.
    ///
    /// # Cancel safety
    /// If the future is dropped, the servers continue to stop.
    #[doc(hidden)]
    pub async fn wait_for_orphans(&self, each: Duration, total: Duration) {
        let deadline = deadline_after(Instant::now(), total);
        let mut watches = SortedMap::new();
        loop {
            let orphans = self.orphans();
            if orphans.is_empty() {
                return;
            }

            for pid in &orphans {
                watches.entry(*pid).or_insert_with(|| {
                    let watch = self.watch_stop(None, *pid, StopRule::Progress);
                    watch.with_patience(each).until(deadline).unhurried()
                });
            }
            let stop_by = deadline.min(deadline_after(Instant::now(), each));
            self.wait_unless_hanging(&orphans, each, stop_by).await;
            let earliest_kill = self.inner().hang_watch.lock().earliest_kill(&orphans);
            if let Some(earliest_kill) = earliest_kill {
                let until = stop_by.min(Instant::from_std(earliest_kill));
                let _still_running = self.still_running_at(until, orphans.clone()).await;
            }
            self.look_for_hangs(&orphans, each);

            let now = Instant::now();
            let mut overdue = orphans;
            overdue.retain(|pid| {
                let next_look = watches.get_mut(pid).and_then(|watch| watch.look(now));
                self.is_alive(*pid) && (next_look.is_none() || self.is_stuck(*pid))
            });
            let mut descendants = Vec::new();
            for pid in &overdue {
                descendants.extend(self.linked_servers(*pid));
            }
            if now >= deadline {
                for pid in descendants.into_iter().chain(overdue) {
                    self.kill_orphan(pid, deadline);
                }
                return;
            }

            // The other descendants are the next generation. The parents end first, so that a
            // supervisor between the two stops instead of restarting its worker.
            self.kill_orphans(overdue, deadline).await;
            descendants.retain(|pid| self.is_in_long_handler(*pid));
            self.kill_orphans(descendants, deadline).await;
            self.wait_for_overdue_owners(deadline).await;
        }
    }

    /// Returns `true` if `pid` is a running server of this node.
    #[doc(hidden)]
    #[must_use]
    pub fn is_server(&self, pid: Pid) -> bool {
        self.process(pid)
            .is_some_and(|process| is_server(&*process))
    }

    /// Returns the servers that are stopping, and that nothing else waits for.
    pub(super) fn orphans(&self) -> Vec<Pid> {
        let me = current_pid();
        let mut orphans = Vec::new();
        for process in self.live_processes() {
            // The table of an entity moves it, but does not wait for its owned children.
            let is_orphan = match process.key() {
                None => is_server(&*process) && self.stops_after_parent(&*process),
                Some(_) => process.mailbox().is_stopping_owned(),
            };
            if is_orphan && Some(process.pid()) != me && !process.mailbox().is_killed() {
                orphans.push(process.pid());
            }
        }
        orphans
    }

    /// Returns the servers below `root` that its exit stops, except for the current one.
    pub(super) fn linked_servers(&self, root: Pid) -> Vec<Pid> {
        let me = current_pid();
        let mut servers = Vec::new();
        for process in self.linked_descendants(root) {
            if is_server(&*process) && process.key().is_none() && Some(process.pid()) != me {
                servers.push(process.pid());
            }
        }
        servers
    }

    /// Waits until these processes have ended, or until `deadline`. Returns those that still run.
    pub(crate) async fn still_running_at(&self, deadline: Instant, pids: Vec<Pid>) -> Vec<Pid> {
        let mut running = Vec::new();
        for pid in pids {
            let has_time = Instant::now() < deadline;
            if has_time && timeout_at(deadline, self.ended(pid)).await.is_ok() {
                continue;
            }
            if self.is_alive(pid) {
                running.push(pid);
            }
        }
        running
    }

    pub(super) fn stops_after_parent(&self, process: &dyn AnyProcess) -> bool {
        let Some(parent) = process.parent() else {
            return false;
        };
        if parent.creation() != self.creation() || self.is_alive(parent) {
            return false;
        }
        // The parent leaves the table of processes just before it sends its exit signals.
        let is_signal_due = process.relations().lock().is_linked_to(parent);
        is_signal_due || process.mailbox().has_lost_parent()
    }

    /// Kills these servers, and waits briefly until they have ended.
    async fn kill_orphans(&self, pids: Vec<Pid>, deadline: Instant) {
        for pid in &pids {
            self.kill_orphan(*pid, deadline);
        }
        let yield_by = deadline.min(Instant::now() + Self::KILL_TIMEOUT);
        let _blocked = self.still_running_at(yield_by, pids).await;
    }

    fn kill_orphan(&self, pid: Pid, deadline: Instant) {
        let Some(process) = self.process(pid) else {
            return;
        };
        let server = process.origin().process_type().server_type();
        report!(
            warn, self, EventKind::UncleanStop, %pid, server?,
            "server did not stop in time after its parent: killing it"
        );
        self.count_overdue_kill(pid);
        self.kill_at_limit(pid, deadline);
    }
}

pub(super) fn is_server(process: &dyn AnyProcess) -> bool {
    process.origin().process_type().server_type().is_some()
}
