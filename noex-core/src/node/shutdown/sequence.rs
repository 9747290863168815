//! The shutdown of a node: waits for open calls, and stops the processes.

use std::iter::once;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::stop_order::{Root, StopOrder};
use crate::event::EventKind;
use crate::exit::ExitReason;
use crate::id::Pid;
use crate::mailbox::Info;
use crate::node::{Ended, LocalNode, runtimes};
use crate::process::{StopLimit, current_pid};
use crate::report;

impl LocalNode {
    /// How long [`stop_processes`](Self::stop_processes) waits for processes that it has killed. A
    /// killed process ends as soon as its handler yields.
    #[doc(hidden)]
    pub const KILL_TIMEOUT: Duration = Duration::from_millis(500);

    /// Refuses new calls from other nodes from now on, with
    /// [`CallError::Draining`](crate::CallError::Draining). Earlier calls are still answered, and
    /// processes of this node can still make calls.
    #[doc(hidden)]
    pub fn drain(&self) {
        self.inner().draining.store(true, Ordering::Relaxed);
        self.inner().began_draining.notify_waiters();
    }

    /// Waits until [`drain`](Self::drain) has been called.
    #[doc(hidden)]
    pub async fn until_draining(&self) {
        let began = self.inner().began_draining.notified();
        if !self.is_draining() {
            began.await;
        }
    }

    /// Returns `true` after [`drain`](Self::drain).
    #[doc(hidden)]
    #[must_use]
    pub fn is_draining(&self) -> bool {
        self.inner().draining.load(Ordering::Relaxed)
    }

    /// Returns `true` once the node has begun to [stop its processes](Self::stop_processes).
    #[doc(hidden)]
    #[must_use]
    pub fn is_stopping_processes(&self) -> bool {
        self.inner().is_stopping_processes.load(Ordering::Relaxed)
    }

    /// Records that the current process kills this many, because they did not stop in time.
    #[doc(hidden)]
    pub fn count_overdue_kills(&self, count: usize) {
        self.count_overdue_kills_by(current_pid(), count);
    }

    pub(crate) fn count_overdue_kills_by(&self, killer: Option<Pid>, count: usize) {
        // An orphan only stops in spare time, so nothing that it does may change the exit code.
        if self.is_draining() && killer.is_some_and(|killer| self.is_below_orphan(killer)) {
            return;
        }
        let kills = &self.inner().overdue_kills;
        kills.fetch_add(count as u64, Ordering::Relaxed);
    }

    /// Returns how many processes were killed so far, because they did not stop in time.
    #[doc(hidden)]
    #[must_use]
    pub fn overdue_kills(&self) -> u64 {
        self.inner().overdue_kills.load(Ordering::Relaxed)
    }

    /// Returns `true` for a node of a test cluster.
    #[doc(hidden)]
    #[must_use]
    pub fn is_simulated(&self) -> bool {
        self.test_control().is_simulated()
    }

    /// Waits until all calls from other nodes have been answered.
    ///
    /// # Cancel safety
    /// Dropping the future has no effect.
    #[doc(hidden)]
    pub async fn drained(&self) {
        self.inbound_calls().drained().await;
    }

    /// Stops the processes that have no parent on this node, one after the other, the most recently
    /// started first. If time runs short, slow ones of one type stop together. Processes that are
    /// linked with them end with them, and delay the next one if there is time to spare. Returns how
    /// many had to be killed.
    ///
    /// A process that has not ended after `each` is killed. All that are left after `total` are
    /// killed at once. The method returns at most [`KILL_TIMEOUT`](Self::KILL_TIMEOUT) later, even
    /// if processes do not yield. After that, [`current`](Self::current) no longer finds this node
    /// through its tokio runtime.
    ///
    /// # Cancel safety
    /// If the future is dropped, no more processes are asked to stop. Those that were already asked
    /// still stop.
    #[doc(hidden)]
    pub async fn stop_processes(&self, each: Duration, total: Duration) -> usize {
        let killed = self.stop_processes_except(None, each, total).await;
        self.flush_log();
        runtimes::remove(self.inner());
        killed
    }

    /// Like [`stop_processes`](Self::stop_processes), but `kept` continues, and so does the node.
    #[doc(hidden)]
    pub async fn stop_processes_except(
        &self,
        kept: Option<Pid>,
        each: Duration,
        total: Duration,
    ) -> usize {
        let is_stopping = &self.inner().is_stopping_processes;
        is_stopping.store(true, Ordering::Relaxed);
        let deadline = Instant::now() + total;
        let mut order = StopOrder::new(self.roots(kept), total);

        let mut killed = Vec::new();
        let mut children = self.orphans();
        while Instant::now() < deadline
            && let Some(root) = order.take_next()
        {
            if !children.is_empty() {
                let began = Instant::now();
                let limit = order.time_for_children(each, deadline - began);
                self.wait_unless_hanging(&children, each, began + limit)
                    .await;
                order.record_children(began.elapsed());
            }
            children = self.linked_servers(root.pid);

            let began = Instant::now();
            let mut first = self.ask_to_stop(root, deadline.min(began + each));
            let mut others = Vec::new();
            if let Some(alone) = order.time_alone(root.server, deadline - began)
                && began + alone < first.stop_by
            {
                if timeout_at(began + alone, &mut first.ended).await.is_ok() {
                    order.record(began.elapsed());
                    continue;
                }
                let stop_by = deadline.min(Instant::now() + each);
                let together = order.take_type(root.server);
                for root in &together {
                    children.extend(self.linked_servers(root.pid));
                }
                others = self.ask_together(together, stop_by);
            }

            for mut asked in once(first).chain(others) {
                if timeout_at(asked.stop_by, &mut asked.ended).await.is_err() {
                    let Root { pid, server } = asked.root;
                    report!(
                        warn, self, EventKind::UncleanStop, %pid, server?,
                        "process did not stop in time: killing it"
                    );
                    self.kill_overdue(pid, deadline);
                    killed.push((pid, asked.ended));
                    // Its remaining children may need the older servers.
                    if self.has_grace_time(pid) {
                        children.push(pid);
                    }
                }
            }
            order.record(began.elapsed());
        }

        if killed.is_empty() {
            let stop_by = deadline.min(Instant::now() + each);
            self.wait_for_exiting(each, stop_by).await;
        }

        let left = order.into_left();
        if !left.is_empty() {
            let processes = left.len();
            report!(
                warn,
                self,
                EventKind::UncleanStop,
                processes,
                ?total,
                "processes did not stop in time: killing all that are left"
            );
        }
        for Root { pid, .. } in left.into_iter().rev() {
            killed.push((pid, self.ended(pid)));
            self.kill_overdue(pid, deadline);
        }
        let count = killed.len();
        self.wait_for_overdue_owners(deadline).await;

        // All killed processes share one deadline, so that the waits for blocked processes don't
        // add up.
        let deadline = Instant::now() + Self::KILL_TIMEOUT;
        for (pid, ended) in killed {
            if timeout_at(deadline, ended).await.is_err() {
                report!(
                    warn, self, EventKind::UncleanStop,
                    %pid, "killed process does not yield: no longer waiting for it"
                );
            }
        }
        count
    }

    /// Kills all processes without waiting until they have ended. After that,
    /// [`current`](Self::current) no longer finds this node through its tokio runtime.
    #[doc(hidden)]
    pub fn kill_processes(&self) {
        runtimes::remove(self.inner());
        for table in self.all_tables() {
            table.abandon(self);
        }
        // Kill the oldest processes first, so that a supervisor is killed before its children and
        // can't restart them.
        let mut processes = self.processes();
        self.test_control().shuffle(&mut processes);
        for pid in processes {
            self.kill(pid);
        }
        self.flush_log();
    }

    /// Returns the processes that have no parent on this node, the oldest first.
    fn roots(&self, kept: Option<Pid>) -> Vec<Root> {
        let me = current_pid();
        let mut roots = Vec::new();
        for process in self.live_processes() {
            let pid = process.pid();
            let is_root = process.is_root() || process.has_remote_parent();
            if Some(pid) != me && Some(pid) != kept && is_root {
                let server = process.origin().process_type().server_type();
                roots.push(Root { pid, server });
            }
        }
        roots
    }

    /// Waits for the processes that an exit signal ends, because a thread may still be dropping
    /// their state. Each of them can pass the signal on.
    async fn wait_for_exiting(&self, each: Duration, deadline: Instant) {
        let me = current_pid();
        while Instant::now() < deadline {
            let mut exiting = self.processes();
            exiting.retain(|pid| Some(*pid) != me && self.is_exiting(*pid) && !self.is_stuck(*pid));
            if exiting.is_empty() {
                return;
            }
            self.wait_unless_hanging(&exiting, each, deadline).await;
        }
    }

    fn is_exiting(&self, pid: Pid) -> bool {
        self.process(pid)
            .is_some_and(|process| process.mailbox().header.is_exiting())
    }

    fn ask_together(&self, roots: Vec<Root>, stop_by: Instant) -> Vec<Asked> {
        crate::info!(
            node = %self.id(), server = roots.first().and_then(|root| root.server),
            processes = roots.len(),
            "too little time to stop servers one by one: stopping the rest of this type together"
        );
        let ask = |root| self.ask_to_stop(root, stop_by);
        roots.into_iter().map(ask).collect()
    }

    fn ask_to_stop(&self, root: Root, stop_by: Instant) -> Asked {
        let ended = self.ended(root.pid);
        if self.is_plain_worker(root.pid) {
            self.hide_exits_from_peers(root.pid);
        }
        let reason = if self.has_remote_parent(root.pid) {
            ExitReason::node_stopping()
        } else {
            ExitReason::Shutdown
        };
        self.post(root.pid, Info::Stop(reason));
        Asked {
            root,
            ended,
            stop_by,
        }
    }

    fn has_remote_parent(&self, pid: Pid) -> bool {
        self.process(pid)
            .is_some_and(|process| process.has_remote_parent())
    }

    /// Whether `pid` has a parent on another node, but is not the remote child of a supervisor.
    fn is_plain_worker(&self, pid: Pid) -> bool {
        self.has_remote_parent(pid) && !self.is_remote_child(pid)
    }

    fn kill_overdue(&self, pid: Pid, deadline: Instant) {
        if self.is_plain_worker(pid) {
            // Its parent treats it as lost with its node either way, so the stop has not failed.
            self.hide_exits_from_peers(pid);
        } else {
            self.count_overdue_kills_by(None, 1);
        }

        if self.has_remote_parent(pid) {
            // Its supervisor would count `Killed` as a failure of the child.
            self.end_process(pid, ExitReason::node_stopping());
        } else {
            self.kill_at_limit(pid, deadline);
        }
    }

    /// Kills a process that is out of time. Its owned children get their grace time, until `deadline`.
    pub(super) fn kill_at_limit(&self, pid: Pid, deadline: Instant) {
        self.note_overdue(pid, StopLimit::Node, deadline);
        self.kill(pid);
    }

    fn kill(&self, pid: Pid) {
        let linked = false;
        self.exit_signal(pid, self.pid(), ExitReason::Killed, linked);
    }
}

/// A process that was asked to stop.
struct Asked {
    root: Root,
    ended: Ended,
    /// When it is killed.
    stop_by: Instant,
}
