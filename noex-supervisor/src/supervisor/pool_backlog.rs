//! `PoolBacklog`: how many messages wait in the queue of a pool, for metrics and the dashboard.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use noex_core::sorted::SortedMap;
use noex_core::{LocalNode, Pid};
use parking_lot::Mutex;

/// The state of one pool's queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct PoolBacklog {
    /// The server type of the workers.
    pub worker: &'static str,
    /// The number of messages that wait for a free worker.
    pub len: usize,
    /// Whether all of these messages count towards the mailbox of the queue's process.
    pub is_mailbox: bool,
}

/// Returns the backlog of each running queue of `node`, by the pid of the queue.
#[must_use]
pub fn pool_backlogs(node: &LocalNode) -> BTreeMap<Pid, PoolBacklog> {
    let mut backlogs = BTreeMap::new();
    let Some(queues) = node.extension::<Queues>() else {
        return backlogs;
    };
    let queues = queues.0.lock().clone();
    for (pid, queue) in queues {
        let Some((_, mailbox)) = node.load_of(pid) else {
            continue;
        };
        let mut len = mailbox.len;
        if !queue.is_mailbox {
            len += queue.taken.load(Ordering::Relaxed);
        }
        let backlog = PoolBacklog {
            worker: queue.worker,
            len,
            is_mailbox: queue.is_mailbox,
        };
        backlogs.insert(pid, backlog);
    }
    backlogs
}

/// Lists a queue in [`pool_backlogs`] until this value is dropped.
pub(super) struct BacklogGauge {
    pid: Pid,
    queue: Arc<Queue>,
    queues: Arc<Queues>,
}

impl BacklogGauge {
    pub(super) fn new(node: &LocalNode, pid: Pid, worker: &'static str, is_mailbox: bool) -> Self {
        let queue = Arc::new(Queue {
            worker,
            is_mailbox,
            taken: AtomicUsize::new(0),
        });
        let queues = node.extension_or_default::<Queues>();
        queues.0.lock().insert(pid, Arc::clone(&queue));
        Self { pid, queue, queues }
    }

    /// Records how many of the messages that the queue has taken from its mailbox still wait.
    pub(super) fn set_taken(&self, taken: usize) {
        self.queue.taken.store(taken, Ordering::Relaxed);
    }
}

impl Drop for BacklogGauge {
    fn drop(&mut self) {
        self.queues.0.lock().remove(&self.pid);
    }
}

/// The running queues of a node.
#[derive(Default)]
struct Queues(Mutex<SortedMap<Pid, Arc<Queue>>>);

struct Queue {
    worker: &'static str,
    is_mailbox: bool,
    taken: AtomicUsize,
}
