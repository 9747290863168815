//! `MachineTimer`: notifies a process when a time-out of its machine is due.

use std::time::Instant;

use noex_core::mailbox::Info;
use noex_core::{LocalNode, Pid};
use tokio::time::sleep_until;

use crate::tasks::Tasks;

/// Posted when the time-out is due.
#[derive(Debug)]
#[non_exhaustive]
pub struct Tick;

/// Posts a [`Tick`] to a process at the deadline that was set last.
#[derive(Debug)]
pub struct MachineTimer {
    node: LocalNode,
    pid: Pid,
    set_to: Option<Instant>,
    task: Tasks,
}

impl MachineTimer {
    /// Returns a timer for the process `pid`, without a deadline.
    #[must_use]
    pub fn new(node: &LocalNode, pid: Pid) -> Self {
        Self {
            node: node.clone(),
            pid,
            set_to: None,
            task: Tasks::default(),
        }
    }

    /// Sets the deadline. The [`Tick`] goes through the mailbox like any other message, so
    /// time-outs can't starve other messages, even if one is always due.
    pub fn set(&mut self, at: Option<Instant>) {
        if self.set_to == at {
            return;
        }
        self.set_to = at;
        self.task.abort();
        if let Some(at) = at {
            let node = self.node.clone();
            let pid = self.pid;
            self.task.spawn(async move {
                sleep_until(at.into()).await;
                node.post(pid, Info::Other(Box::new(Tick)));
            });
        }
    }

    /// Must be called when the process receives the [`Tick`], so that a new deadline can be set.
    pub const fn fired(&mut self) {
        self.set_to = None;
    }
}
