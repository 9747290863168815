//! `KeptChild`: keeps the mailbox of a child across its restarts.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use noex_core::node::StopWatch;
use noex_core::process::{Keep, KeptMailbox};
use noex_core::stop_budget::child_backlog;
use noex_core::{ExitReason, LocalNode, Pid};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::child_spec::ChildId;
use super::machine::WaitingMail;
use super::notices::{ChildNotice, Notices};
use crate::stop_child::{ask_to_stop, stop_watched};
use crate::subtree::Worker;
use crate::tasks::Tasks;
use crate::{Restart, Shutdown};

/// Owns the mailbox of a child, and closes it when it is dropped.
#[derive(Debug)]
pub(super) struct KeptChild {
    id: ChildId,
    mailbox: KeptMailbox,
    /// When the child began to empty its mailbox. All its processes share one shutdown time.
    drains_since: Option<Instant>,
    /// The watch of that stop, from one process to the next.
    drain_watch: Option<Arc<Mutex<Option<StopWatch>>>>,
    watching: Tasks,
    /// `None` outside of a distributed child.
    worker: Option<Worker>,
}

impl KeptChild {
    pub(super) fn new(id: ChildId, mailbox: KeptMailbox, worker: Option<Worker>) -> Self {
        Self {
            mailbox,
            id,
            drains_since: None,
            drain_watch: None,
            watching: Tasks::default(),
            worker,
        }
    }

    /// Adds a notice when the current process has ended.
    pub(super) fn watch_exit(&mut self, notices: &Notices) {
        let Some((pid, ended)) = self.mailbox.ended() else {
            return;
        };
        let id = Arc::clone(&self.id);
        let notices = notices.clone();
        self.watching
            .spawn(async move { notices.add(ChildNotice::Exited(id, pid, ended.await)) });
    }

    pub(super) fn stop_watching(&mut self) {
        self.watching.abort();
    }

    /// Returns what is left of the child's shutdown time, if that has a limit.
    pub(super) fn time_to_drain(&self, shutdown: Shutdown, patience: Duration) -> Option<Duration> {
        let used = self
            .drains_since
            .map_or(Duration::ZERO, |since| since.elapsed());
        match shutdown {
            Shutdown::After(limit) => Some(limit.saturating_sub(used)),
            Shutdown::Kill => Some(Duration::ZERO),
            Shutdown::Unlimited => None,
            Shutdown::WhileProgressing => Some(patience),
        }
    }

    /// Stops the process `pid`. Returns its exit reason if it has failed, and another process could
    /// handle the remaining messages in time.
    pub(super) fn stop(
        &mut self,
        node: LocalNode,
        supervisor: Pid,
        pid: Pid,
        shutdown: Shutdown,
        mail: WaitingMail,
    ) -> impl Future<Output = Option<ExitReason>> + Send + use<> {
        let mailbox = self.mailbox.clone();
        let now = Instant::now();
        let mut drain_watch = None;
        if mail == WaitingMail::Handled {
            self.drains_since.get_or_insert(now);
            drain_watch = Some(Arc::clone(self.drain_watch.get_or_insert_default()));
        }

        let backlog_deadline = self.backlog_deadline();
        let worker = self.worker();
        let is_final = mail == WaitingMail::Handled;
        let with_state = worker
            .as_ref()
            .and_then(|worker| worker.begin_stop(is_final));
        if with_state.is_some()
            && let Some(worker) = &worker
        {
            worker.allow_wait(pid, shutdown);
        }
        async move {
            // The messages that are left at the deadline go to the next process.
            let mut urging = Tasks::default();
            if let Some(mut deadline) = backlog_deadline
                && let Some(worker) = worker
            {
                if let Shutdown::After(limit) = shutdown {
                    deadline = deadline.min(now + child_backlog(limit));
                }
                urging.spawn(async move {
                    sleep_until(deadline).await;
                    worker.urge(pid);
                });
            }

            let request = || {
                if let Some(request) = with_state {
                    mailbox.keep(Keep::AfterFailure);
                    node.post(pid, request);
                    return Ok(());
                }
                let is_asked = if mail == WaitingMail::Handled {
                    drain(&mailbox)
                } else {
                    mailbox.keep(Keep::Always);
                    mailbox.stop_before_messages()
                };
                if is_asked {
                    return Ok(());
                }
                // A task has no mailbox.
                ask_to_stop(&node, supervisor, pid)
            };
            let earlier = drain_watch.as_ref().and_then(|watch| watch.lock().take());
            let mut watch = match earlier {
                Some(mut watch) => {
                    watch.follow(pid);
                    watch
                }
                None => node.watch_stop(Some(supervisor), pid, shutdown.rule()),
            };
            let is_in_time = stop_watched(&node, supervisor, &mut watch, shutdown, request).await;

            let drain_watch = drain_watch?;
            if !is_in_time || !watch.pass_on(mailbox.unstarted()?) {
                return None;
            }
            *drain_watch.lock() = Some(watch);
            let (_, ended) = mailbox.ended()?;
            Some(ended.await)
        }
    }

    /// Returns the mailbox for a process that is restarted according to `restart`.
    pub(super) fn for_start(&self, restart: Restart) -> KeptMailbox {
        self.mailbox.keep(match restart {
            Restart::Permanent => Keep::Always,
            Restart::Transient => Keep::AfterFailure,
            Restart::Temporary => Keep::Never,
        });
        self.mailbox.clone()
    }

    /// Fails the calls to the child until its next start.
    pub(super) fn refuse_calls(&self) {
        self.mailbox.refuse_calls();
        if let Some(worker) = &self.worker {
            worker.refuse_calls();
        }
    }

    pub(super) const fn mailbox(&self) -> &KeptMailbox {
        &self.mailbox
    }

    pub(super) fn worker(&self) -> Option<Worker> {
        self.worker.clone()
    }

    /// Returns `true` if messages wait that only a new process on this node can handle.
    pub(super) fn is_start_needed(&self) -> bool {
        self.mailbox.is_start_needed() && self.backlog_deadline().is_none()
    }

    /// Closes the mailbox of a child that is not restarted, and gives up its global names.
    pub(super) fn finish(self) {
        if let Some(worker) = &self.worker {
            worker.finish(&self.mailbox);
        }
    }

    fn backlog_deadline(&self) -> Option<Instant> {
        self.worker.as_ref()?.backlog_deadline()
    }
}

impl Drop for KeptChild {
    fn drop(&mut self) {
        if let Some(worker) = &self.worker {
            worker.leave(&self.mailbox);
        }
        self.mailbox.close(&self.id);
    }
}

/// Asks a child to stop after its waiting messages. Returns `false` if it has no mailbox.
pub(super) fn drain(mailbox: &KeptMailbox) -> bool {
    mailbox.keep(Keep::AfterFailure);
    mailbox.stop_after_messages()
}
