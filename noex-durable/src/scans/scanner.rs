//! `Scanner`: asks the store once a second what is due, for all types of a node together.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{fmt, mem};

use noex_core::{LocalNode, task};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::DueScan;
use super::due_scan::{PAGE_SIZE, Pages};
use crate::backend::auxiliary::{JOB_KINDS, ReceiverSlot};
use crate::backend::{DueRows, Key, Pace, StoredTime};
use crate::leases::{LEAD_TIME, Leases};

/// The pause between two rounds.
const INTERVAL: Duration = Duration::from_secs(1);

/// The scan of one node.
#[derive(Debug)]
pub struct Scanner {
    leases: Leases,
    /// The passes that wait for the next round. A task waits for one at a time.
    for_alarms: Mutex<Vec<Request>>,
    for_messages: Mutex<Vec<Request>>,
    alarm_pace: Mutex<Pace>,
    message_pace: Mutex<Pace>,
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
    /// The waiting task owns it, because its function can own the node, which owns the scanner.
    sought: Weak<Sought>,
    /// Dropped if nothing is due.
    found: oneshot::Sender<DueRows>,
}

impl Scanner {
    pub(crate) fn new(leases: Leases) -> Self {
        Self {
            leases,
            for_alarms: Mutex::default(),
            for_messages: Mutex::default(),
            alarm_pace: Mutex::new(Pace::new(PAGE_SIZE)),
            message_pace: Mutex::new(Pace::new(PAGE_SIZE)),
            named_kinds: Mutex::default(),
        }
    }

    /// Waits for the next round, and returns a pass over the servers with the protocol name `kind`.
    /// There is no round after the store is closed.
    pub async fn next_pass(&self, node: &LocalNode, kind: &str, sought: Sought) -> DueScan<'_> {
        let (waiting, pace) = match sought {
            Sought::Alarms => (&self.for_alarms, &self.alarm_pace),
            Sought::MessagesOfSlots(_) | Sought::MessagesOfNames => {
                (&self.for_messages, &self.message_pace)
            }
        };
        let sought = Arc::new(sought);
        let (found, rows) = oneshot::channel();
        waiting.lock().push(Request {
            kind: kind.into(),
            sought: Arc::downgrade(&sought),
            found,
        });

        let rows = rows.await.ok();
        let pages = Pages {
            leases: &self.leases,
            node: node.clone(),
            pace,
        };
        DueScan::new(pages, rows, self.due_by(node))
    }

    /// In the next round, wakes the servers that run on this node and have messages or timers due
    /// soon. Returns how long it has taken to read them.
    pub async fn wake_running(&self, node: &LocalNode, kind: &str, sought: &Sought) -> Duration {
        let mut pass = self.next_pass(node, kind, sought.clone()).await;
        let began = Instant::now();
        while let Some(_not_running) = pass.next_page().await {}
        began.elapsed()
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
            // A message starts no named server.
            let sought = Sought::MessagesOfNames;
            loop {
                tokio::select! {
                    biased;
                    () = scanner.leases.closed() => return,
                    _ = scanner.wake_running(&own_node, &kind, &sought) => {}
                }
            }
        }));
    }

    /// Alarms and messages have separate rounds, so that a locked or slow table delays only its own.
    pub(crate) async fn run(&self, node: &LocalNode) -> Infallible {
        tokio::select! {
            biased;
            never = self.scan_alarms(node) => never,
            never = self.scan_messages(node) => never,
        }
    }

    async fn scan_alarms(&self, node: &LocalNode) -> Infallible {
        loop {
            node.sleep_or_rest(INTERVAL).await;
            let requests = mem::take(&mut *self.for_alarms.lock());
            self.round(node, requests, &[]).await;
        }
    }

    async fn scan_messages(&self, node: &LocalNode) -> Infallible {
        loop {
            node.sleep_or_rest(INTERVAL).await;
            let requests = mem::take(&mut *self.for_messages.lock());
            let queues = match self.leases.lease() {
                Some(lease) => lease.keys_with_prefix(JOB_KINDS),
                None => Vec::new(),
            };
            self.round(node, requests, &queues).await;
        }
    }

    async fn round(&self, node: &LocalNode, requests: Vec<Request>, queues: &[Key]) {
        let mut all = Vec::new();
        let mut passes = Vec::new();
        for request in requests {
            if let Some(rows) = request.rows() {
                all.push(rows);
                passes.push(request.found);
            }
        }
        all.extend(queues.iter().map(rows_of_queue));
        if all.is_empty() {
            return;
        }

        // After an error, each part reads by itself, because a single kind may be the cause.
        let are_due = self
            .leases
            .backend()
            .are_due(&all, self.due_by(node))
            .await
            .unwrap_or_else(|_| vec![true; all.len()]);
        let mut answers = all.into_iter().zip(are_due);

        for (pass, (rows, is_due)) in passes.into_iter().zip(&mut answers) {
            if is_due {
                let _host_has_ended = pass.send(rows);
            }
        }
        for (queue, (_, is_due)) in queues.iter().zip(answers) {
            if is_due && let Some(lease) = self.leases.lease() {
                lease.wake(queue);
            }
        }
    }

    fn due_by(&self, node: &LocalNode) -> StoredTime {
        StoredTime::ceil(self.leases.connection.now(node) + LEAD_TIME)
    }
}

impl Request {
    /// Returns `None` if the task has ended.
    fn rows(&self) -> Option<DueRows> {
        let sought = self.sought.upgrade()?;
        let kind = Arc::clone(&self.kind);
        Some(match &*sought {
            Sought::Alarms => DueRows::Alarms(kind),
            Sought::MessagesOfSlots(slots) => DueRows::Messages(
                kind,
                slots().into_iter().map(ReceiverSlot::entity).collect(),
            ),
            Sought::MessagesOfNames => DueRows::Messages(kind, vec![ReceiverSlot::NAMED]),
        })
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
