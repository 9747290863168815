//! `Scanner`: asks the store once a second what is due, for all types of a node together.

use std::convert::Infallible;
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{fmt, mem};

use noex_core::sorted::SortedSet;
use noex_core::{LocalNode, task};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until};

use super::due_scan::{PAGE_SIZE, Pages};
use super::sweeps::{Scope, Sweeps};
use super::{DueScan, DueServer};
use crate::backend::auxiliary::{JOB_KINDS, NextAttempt, ReceiverSlot};
use crate::backend::auxiliary_tables::MessageScan;
use crate::backend::{DueRows, Key, Pace, StoredTime};
use crate::leases::{LEAD_TIME, Leases};

/// The pause between two rounds.
const INTERVAL: Duration = Duration::from_secs(1);

/// The store counts as slow while the pages of a pass have to be smaller than this.
const SLOW_PAGE_SIZE: usize = 100;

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
    named_kinds: Mutex<SortedSet<Arc<str>>>,
    /// The kind of each pass that is [`Behind`].
    behind: Mutex<Vec<Arc<str>>>,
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

/// Marks a kind for as long as its pass is late.
struct Behind<'a> {
    scanner: &'a Scanner,
    kind: &'a Arc<str>,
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
            behind: Mutex::default(),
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

    /// Runs beside a pass over messages, and does nothing unless that pass misses a round. From then
    /// on, it wakes the running servers on time, and gives `start_soon` the other servers whose
    /// timers have just fallen due.
    pub async fn sweep(
        &self,
        node: &LocalNode,
        kind: &str,
        sought: &Sought,
        start_soon: &(dyn Fn(Vec<DueServer>) + Sync),
    ) -> Infallible {
        let now = || self.leases.connection.now(node);
        // The previous pass may have ended just before its next sweep, a round ago.
        let mut sweeps = Sweeps::new(StoredTime::floor(now().saturating_sub(2 * INTERVAL)));
        sleep(INTERVAL).await;

        let kind = Arc::from(kind);
        let _behind = Behind::new(self, &kind);
        let pace = Mutex::new(Pace::new(PAGE_SIZE));
        let pages = Pages {
            leases: &self.leases,
            node: node.clone(),
            pace: &pace,
        };
        let tables = self.leases.backend().auxiliary();
        loop {
            let mut next_round = Instant::now() + INTERVAL;
            let mut slowest = Duration::ZERO;
            sweeps.begin_round(StoredTime::floor(now()));
            while Instant::now() < next_round
                && let Some(sweep) = sweeps.current()
            {
                let scope = sweep.scope;
                let from = NextAttempt::from_stored(sweep.dues.start.as_millis());
                let scan = MessageScan {
                    kind: Arc::clone(&kind),
                    slots: sought.slots(),
                    due_by: sweep.due_by(),
                    after: sweep.after.clone(),
                    limit: pace.lock().limit().min(self.message_pace.lock().limit()),
                };
                let sent = Instant::now();
                let page = pages.read(tables.sweep(&scan, from)).await;
                slowest = slowest.max(sent.elapsed());
                // The next round retries the page, and the store logs its own outages.
                let Some(mut page) = page else {
                    break;
                };

                sweeps.handle_page(&page, scan.limit);
                page.dedup();
                let asleep = pages.wake(&kind, page).await;
                if scope == Scope::Recent {
                    start_soon(asleep);
                }
            }
            // Sweeps would otherwise take a slow store's time from the pass.
            if slowest >= INTERVAL || self.message_pace.lock().limit() < SLOW_PAGE_SIZE {
                next_round += 10 * slowest;
            }
            sleep_until(next_round).await;
        }
    }

    /// Returns `true` while a pass over the messages of this `kind` takes longer than a round.
    pub(crate) fn is_behind(&self, kind: &Arc<str>) -> bool {
        self.behind.lock().contains(kind)
    }

    /// From now on, wakes the named servers of this `kind` that have messages or timers due soon.
    pub(crate) fn add_named_kind(self: &Arc<Self>, node: &LocalNode, kind: &Arc<str>) {
        if !self.named_kinds.lock().insert(Arc::clone(kind)) {
            return;
        }

        let scanner = Arc::clone(self);
        let own_node = node.clone();
        let kind = Arc::clone(kind);
        drop(task::spawn_vital(node, "scans", async move {
            loop {
                tokio::select! {
                    biased;
                    () = scanner.leases.closed() => return,
                    () = scanner.wake_named(&own_node, &kind) => {}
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

    /// Makes the next pass over the named servers of a `kind`. A message starts none of them.
    async fn wake_named(&self, node: &LocalNode, kind: &str) {
        let sought = Sought::MessagesOfNames;
        let mut scan = self.next_pass(node, kind, sought.clone()).await;
        let pass = async { while let Some(_not_running) = scan.next_page().await {} };
        tokio::select! {
            biased;
            () = pass => {}
            never = self.sweep(node, kind, &sought, &drop) => match never {},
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
            Sought::MessagesOfSlots(_) | Sought::MessagesOfNames => {
                DueRows::Messages(kind, sought.slots())
            }
        })
    }
}

impl<'a> Behind<'a> {
    fn new(scanner: &'a Scanner, kind: &'a Arc<str>) -> Self {
        scanner.behind.lock().push(Arc::clone(kind));
        Self { scanner, kind }
    }
}

impl Drop for Behind<'_> {
    fn drop(&mut self) {
        let mut kinds = self.scanner.behind.lock();
        let index = kinds.iter().position(|kind| kind == self.kind);
        kinds.swap_remove(index.expect("`new` has added the kind"));
    }
}

impl Sought {
    /// Returns the slots to scan for messages.
    fn slots(&self) -> Vec<ReceiverSlot> {
        match self {
            Self::Alarms => Vec::new(),
            Self::MessagesOfSlots(slots) => slots().into_iter().map(ReceiverSlot::entity).collect(),
            Self::MessagesOfNames => vec![ReceiverSlot::NAMED],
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
