//! `Tasks`: the tasks that a process owns. They are aborted when it ends.

use std::future::Future;

use noex_core::task::{linked, spawn_on};
use noex_core::{LocalNode, current_pid};
use tokio::runtime::Handle;
use tokio::task::AbortHandle;

/// The minimum number of tasks before finished tasks are removed from the list.
const SWEEP_MIN: usize = 16;

/// A set of tasks that are aborted when the set is dropped.
#[derive(Debug, Default)]
pub struct Tasks {
    tasks: Vec<AbortHandle>,
    /// The number of tasks after the last removal of finished ones.
    len_after_sweep: usize,
}

impl Tasks {
    /// Runs `work` in a task of this set. If it panics, so does the calling process, which would
    /// otherwise wait for its result forever.
    pub fn spawn(&mut self, work: impl Future<Output = ()> + Send + 'static) {
        if let Some(owner) = current_pid()
            && let Some(node) = LocalNode::current()
        {
            self.spawn_unlinked(linked(&node, owner, work));
        } else {
            self.spawn_unlinked(work);
        }
    }

    /// Like [`spawn`](Self::spawn), but a panic in `work` does not end the calling process.
    pub(crate) fn spawn_unlinked(&mut self, work: impl Future<Output = ()> + Send + 'static) {
        // Remove finished tasks only after the number of tasks has doubled, so that the average
        // cost of adding a task is constant.
        if self.tasks.len() >= SWEEP_MIN.max(2 * self.len_after_sweep) {
            self.tasks.retain(|task| !task.is_finished());
            self.len_after_sweep = self.tasks.len();
        }
        // The caller has decided what follows a panic.
        let task = spawn_on(&Handle::current(), work);
        self.tasks.push(task.abort_handle());
    }

    /// Aborts all tasks.
    pub fn abort(&mut self) {
        for task in self.tasks.drain(..) {
            task.abort();
        }
        self.len_after_sweep = 0;
    }
}

impl Drop for Tasks {
    fn drop(&mut self) {
        self.abort();
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    #[tokio::test(flavor = "current_thread")]
    async fn finished_tasks_are_let_go_of() {
        let mut tasks = Tasks::default();
        for _ in 0..1000 {
            tasks.spawn(async {});
            tokio::task::yield_now().await;
        }
        assert!(tasks.tasks.len() <= SWEEP_MIN);
        for _ in 0..1000 {
            tasks.spawn(pending());
        }
        assert!((1000..=1000 + SWEEP_MIN).contains(&tasks.tasks.len()));
    }
}
