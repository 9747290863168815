//! `Scanner`: asks the store once a second what is due, for all types of a node together.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, mem};

use noex_core::{LocalNode, task};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::DueScan;
use crate::backend::auxiliary::{JOB_KINDS, ReceiverSlot};
use crate::backend::{DueRows, Key, due_of};
use crate::leases::{LEAD_TIME, Leases};

/// The pause between two rounds.
const INTERVAL: Duration = Duration::from_secs(1);

/// The scan of one node.
#[derive(Debug)]
pub struct Scanner {
    leases: Leases,
    /// The passes that wait for the next round. A task waits for one at a time.
    waiting: Mutex<Vec<Request>>,
    /// The kinds of named servers that have such a task.
    named_kinds: Mutex<BTreeSet<Arc<str>>>,
}

/// What a [`DueScan`] looks for.
#[derive(Clone)]
#[non_exhaustive]
pub enum Sought {
    /// The alarms of all servers.
    Alarms,
    /// The messages and timers of the entities in the slots that the function returns at the time of
    /// the round. They must be sorted.
    MessagesOfSlots(Arc<dyn Fn() -> Vec<u16> + Send + Sync>),
    /// The messages and timers of named servers.
    MessagesOfNames,
}

#[derive(Debug)]
struct Request {
    kind: Arc<str>,
    sought: Sought,
    /// Dropped if nothing is due.
    found: oneshot::Sender<DueRows>,
}

impl Scanner {
    pub(crate) fn new(leases: Leases) -> Self {
        Self {
            leases,
            waiting: Mutex::default(),
            named_kinds: Mutex::default(),
        }
    }

    /// Waits for the next round, and returns a pass over the servers with the protocol name `kind`.
    /// There is no round after the store is closed.
    pub async fn next_pass(&self, node: &LocalNode, kind: &str, sought: Sought) -> DueScan<'_> {
        let (found, rows) = oneshot::channel();
        self.waiting.lock().push(Request {
            kind: kind.into(),
            sought,
            found,
        });

        let rows = rows.await.ok();
        DueScan::new(&self.leases, rows, self.due_by(node))
    }

    /// From now on, wakes the named servers of this `kind` that have messages or timers due soon.
    pub(crate) fn add_named_kind(self: &Arc<Self>, node: &LocalNode, kind: &Arc<str>) {
        if !self.named_kinds.lock().insert(Arc::clone(kind)) {
            return;
        }

        let scanner = Arc::clone(self);
        let own_node = node.clone();
        let kind = Arc::clone(kind);
        drop(task::spawn(node, async move {
            tokio::select! {
                biased;
                () = scanner.leases.closed() => {}
                never = scanner.wake_named(&own_node, &kind) => match never {},
            }
        }));
    }

    pub(crate) async fn run(&self, node: &LocalNode) -> Infallible {
        loop {
            node.sleep_or_rest(INTERVAL).await;
            self.round(node).await;
        }
    }

    async fn round(&self, node: &LocalNode) {
        let requests = mem::take(&mut *self.waiting.lock());
        let queues = match self.leases.lease() {
            Some(lease) => lease.keys_with_prefix(JOB_KINDS),
            None => Vec::new(),
        };
        let mut all = Vec::from_iter(requests.iter().map(Request::rows));
        all.extend(queues.iter().map(rows_of_queue));
        if all.is_empty() {
            return;
        }

        // After an error, each part reads by itself, so that one locked table delays no other.
        let are_due = self
            .leases
            .backend()
            .are_due(&all, self.due_by(node))
            .await
            .unwrap_or_else(|_| vec![true; all.len()]);
        let mut answers = all.into_iter().zip(are_due);

        for (request, (rows, is_due)) in requests.into_iter().zip(&mut answers) {
            if is_due {
                let _host_has_ended = request.found.send(rows);
            }
        }
        for (queue, (_, is_due)) in queues.iter().zip(answers) {
            if is_due && let Some(lease) = self.leases.lease() {
                lease.wake(queue);
            }
        }
    }

    async fn wake_named(&self, node: &LocalNode, kind: &str) -> Infallible {
        loop {
            let mut pass = self.next_pass(node, kind, Sought::MessagesOfNames).await;
            // The pass wakes the servers that run here. A message starts no named server.
            while let Some(_not_running) = pass.next_page().await {}
        }
    }

    fn due_by(&self, node: &LocalNode) -> u64 {
        due_of(self.leases.connection.now(node) + LEAD_TIME)
    }
}

impl Request {
    fn rows(&self) -> DueRows {
        let kind = Arc::clone(&self.kind);
        match &self.sought {
            Sought::Alarms => DueRows::Alarms(kind),
            Sought::MessagesOfSlots(slots) => DueRows::Messages(
                kind,
                slots().into_iter().map(ReceiverSlot::entity).collect(),
            ),
            Sought::MessagesOfNames => DueRows::Messages(kind, vec![ReceiverSlot::NAMED]),
        }
    }
}

impl fmt::Debug for Sought {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Alarms => "Alarms",
            Self::MessagesOfSlots(_) => "MessagesOfSlots",
            Self::MessagesOfNames => "MessagesOfNames",
        })
    }
}

fn rows_of_queue(queue: &Key) -> DueRows {
    DueRows::Messages(
        Arc::clone(&queue.kind),
        vec![ReceiverSlot::of_queue(&queue.key)],
    )
}
