//! The shutdown of a node: waits for open calls, and stops the processes.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::{LocalNode, runtimes};
use crate::event::EventKind;
use crate::exit::ExitReason;
use crate::id::Pid;
use crate::process::current_pid;
use crate::report;
use crate::signal::{Signal, Target};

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

    /// Waits until all calls from other nodes have been answered.
    ///
    /// # Cancel safety
    /// Dropping the future has no effect.
    #[doc(hidden)]
    pub async fn drained(&self) {
        self.inbound_calls().drained().await;
    }

    /// Stops the processes that were started without a link, one after the other, the most recently
    /// started first. Processes that are linked with them end with them. Returns how many had to be
    /// killed.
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
        let deadline = Instant::now() + total;
        let mut left = self.roots();
        left.retain(|pid| Some(*pid) != kept);

        let mut killed = Vec::new();
        while Instant::now() < deadline
            && let Some(pid) = left.pop()
        {
            let mut ended = self.ended(pid);
            self.ask_to_stop(pid);
            let stop_by = deadline.min(Instant::now() + each);
            if timeout_at(stop_by, &mut ended).await.is_err() {
                let server = self.process_info(pid).and_then(|info| info.server);
                report!(
                    warn, self, EventKind::UncleanStop, %pid, server?,
                    "process did not stop in time: killing it"
                );
                self.kill(pid);
                killed.push((pid, ended));
            }
        }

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
        for pid in left.into_iter().rev() {
            killed.push((pid, self.ended(pid)));
            self.kill(pid);
        }
        let count = killed.len();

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
        for pid in self.processes() {
            self.kill(pid);
        }
        self.flush_log();
    }

    fn roots(&self) -> Vec<Pid> {
        let me = current_pid();
        self.processes()
            .into_iter()
            .filter(|pid| Some(*pid) != me)
            .filter(|pid| self.process(*pid).is_some_and(|process| process.is_root()))
            .collect()
    }

    fn ask_to_stop(&self, pid: Pid) {
        let stop = Signal::Stop {
            reason: ExitReason::Shutdown,
        };
        self.deliver(self.creation(), &Target::Process(pid), stop);
    }

    fn kill(&self, pid: Pid) {
        let kill = Signal::Exit {
            from: self.pid(),
            reason: ExitReason::Killed,
            linked: false,
        };
        self.deliver(self.creation(), &Target::Process(pid), kill);
    }
}
