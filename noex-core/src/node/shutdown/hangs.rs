//! Waits for linked servers while a node stops, and shows their progress to its `HangWatch`.

use std::time::Duration;

use tokio::time::Instant;

use super::hang_watch::{Activity, LOOK_INTERVAL, Reading};
use super::orphans::is_server;
use crate::id::Pid;
use crate::node::LocalNode;
use crate::process::AnyProcess;
use crate::sorted::SortedSet;

impl LocalNode {
    /// Waits until each of these processes has ended or [is stuck](Self::is_stuck), or until
    /// `deadline`. A handler may take `each`.
    pub(super) async fn wait_unless_hanging(
        &self,
        pids: &[Pid],
        each: Duration,
        deadline: Instant,
    ) {
        let mut wait_until = Instant::now();
        while wait_until < deadline {
            let now = Instant::now().into_std();
            let is_look_due = self.inner().hang_watch.lock().is_look_due(now);
            if is_look_due {
                self.look_for_hangs(pids, each);
            }

            let mut awaited = pids.to_vec();
            awaited.retain(|pid| self.is_alive(*pid) && !self.is_stuck(*pid));
            if awaited.is_empty() {
                return;
            }
            wait_until = deadline.min(wait_until.max(Instant::now()) + LOOK_INTERVAL);
            if self.still_running_at(wait_until, awaited).await.is_empty() {
                // Those that were stuck may have recovered in the meantime.
                wait_until = Instant::now();
            }
        }
    }

    /// Records what the linked servers are doing. Only the first look searches all processes, and
    /// later ones add those that are `awaited`.
    pub(super) fn look_for_hangs(&self, awaited: &[Pid], each: Duration) {
        let watched = self.inner().hang_watch.lock().servers();
        let mut pids = SortedSet::from_iter(awaited.iter().copied());
        match watched {
            Some(watched) => pids.extend(watched),
            None => {
                let linked = self
                    .live_processes()
                    .filter(|process| is_linked_server(&**process));
                pids.extend(linked.map(|process| process.pid()));
            }
        }

        let mut readings = Vec::new();
        for pid in pids {
            if let Some(process) = self.process(pid)
                && is_linked_server(&*process)
            {
                readings.push(Reading {
                    pid,
                    activity: activity_of(&*process),
                    is_orphan: self.stops_after_parent(&*process),
                });
            }
        }
        let now = Instant::now().into_std();
        self.inner().hang_watch.lock().record(&readings, each, now);
    }

    /// Returns `true` if `pid` is an orphan that hangs, or only stops after one that does.
    pub(super) fn is_stuck(&self, pid: Pid) -> bool {
        let mut line = std::iter::successors(Some(pid), |pid| self.parent_of(*pid));
        line.any(|pid| self.inner().hang_watch.lock().hangs(pid))
    }

    pub(super) fn is_in_long_handler(&self, pid: Pid) -> bool {
        self.inner().hang_watch.lock().is_in_long_handler(pid)
    }
}

fn is_linked_server(process: &dyn AnyProcess) -> bool {
    is_server(process) && process.key().is_none() && process.parent().is_some()
}

fn activity_of(process: &dyn AnyProcess) -> Activity {
    let mailbox = process.mailbox();
    let is_idle = mailbox.header.is_receiver_waiting() && !mailbox.is_closed();
    if is_idle || mailbox.is_stopping_owned() || process.role().stops_children() {
        Activity::Waiting
    } else {
        Activity::Handling {
            taken: mailbox.watch_progress(),
        }
    }
}
