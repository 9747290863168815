//! The shutdown of a node: waits for open calls, and stops the processes.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::stop_order::{Root, StopOrder};
use super::watch::{StopRule, StopWatch};
use crate::event::EventKind;
use crate::exit::ExitReason;
use crate::id::Pid;
use crate::mailbox::Info;
use crate::node::{LocalNode, runtimes};
use crate::process::{StopLimit, current_pid};
use crate::report;
use crate::stop_budget::{StopBudget, StopMark};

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
    /// A process that makes no progress for `each` is killed. All that are left after `total` are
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
        self.stop_roots(kept, each, Some(Instant::now() + total))
            .await
    }

    /// Like [`stop_processes_except`](Self::stop_processes_except), with the limits of the stop that
    /// has [begun](Self::begin_stop).
    #[doc(hidden)]
    pub async fn stop_servers_except(&self, kept: Option<Pid>) {
        self.stop_roots(kept, self.stop_budget().patience(), None)
            .await;
    }

    async fn stop_roots(&self, kept: Option<Pid>, each: Duration, end: Option<Instant>) -> usize {
        let is_stopping = &self.inner().is_stopping_processes;
        is_stopping.store(true, Ordering::Relaxed);
        let deadline = || {
            let end = end.or_else(|| self.stop_time(StopMark::Servers));
            end.unwrap_or_else(Instant::now)
        };
        let ask = |root: Root| {
            let watch = self.watch_stop(None, root.pid, StopRule::Progress);
            self.ask_to_stop(root.pid);
            match end {
                Some(end) => watch.with_patience(each).until(end),
                None => watch.of_root(StopBudget::DIRECT.patience()),
            }
        };
        let mut order = StopOrder::new(self.roots(kept), deadline() - Instant::now());

        let mut killed = Vec::new();
        let mut children = self.orphans();
        while Instant::now() < deadline()
            && let Some(root) = order.take_next()
        {
            if !children.is_empty() {
                let began = Instant::now();
                let limit = order.time_for_children(each, deadline() - began);
                self.wait_unless_hanging(&children, each, began + limit)
                    .await;
                order.record_children(began.elapsed());
            }
            children = self.linked_servers(root.pid);

            let began = Instant::now();
            let mut asked = vec![ask(root)];
            if let Some(alone) = order.time_alone(root.server, deadline() - began) {
                // A lifted deadline moves with each progress, and this time moves with it.
                let reserve = (deadline() - began).saturating_sub(alone);
                if outlasts(&mut asked[0], &|| deadline() - reserve).await {
                    let together = order.take_type(root.server);
                    self.log_together(&together);
                    for root in together {
                        children.extend(self.linked_servers(root.pid));
                        asked.push(ask(root));
                    }
                }
            }

            let mut kill = |pid| {
                let server = root.server;
                report!(
                    warn, self, EventKind::UncleanStop, %pid, server?,
                    "process did not stop in time: killing it"
                );
                killed.push((pid, self.ended(pid)));
                self.kill_overdue(pid, deadline());
                // Its remaining children may need the older servers.
                if self.has_grace_time(pid) {
                    children.push(pid);
                }
            };
            StopWatch::wait_for_all(asked, &mut kill).await;
            order.record(began.elapsed());
        }

        if killed.is_empty() {
            let stop_by = deadline().min(Instant::now() + each);
            self.wait_for_exiting(each, stop_by).await;
        }

        let deadline = deadline();
        let left = order.into_left();
        if !left.is_empty() {
            let processes = left.len();
            report!(
                warn,
                self,
                EventKind::UncleanStop,
                processes,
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
            .is_some_and(|process| process.mailbox().header.is_asked_to_exit())
    }

    fn log_together(&self, roots: &[Root]) {
        crate::info!(
            node = %self.id(), server = roots.first().and_then(|root| root.server),
            processes = roots.len(),
            "too little time to stop servers one by one: stopping the rest of this type together"
        );
    }

    fn ask_to_stop(&self, pid: Pid) {
        if self.is_plain_worker(pid) {
            self.hide_exits_from_peers(pid);
        }
        let reason = if self.has_remote_parent(pid) {
            ExitReason::node_stopping()
        } else {
            ExitReason::Shutdown
        };
        self.post(pid, Info::Stop(reason));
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
        self.count_overdue_kill(pid);
        if self.is_plain_worker(pid) {
            self.hide_exits_from_peers(pid);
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

/// Returns `true` if the process is still stopping at `time`, which can become later meanwhile.
async fn outlasts(watch: &mut StopWatch, time: &(dyn Fn() -> Instant + Sync)) -> bool {
    loop {
        let end = time();
        if timeout_at(end, watch.ends_in_time()).await.is_ok() {
            return false;
        }
        if time() <= end {
            return true;
        }
    }
}
