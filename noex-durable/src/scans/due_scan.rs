//! `DueScan`: one pass over the servers that have an alarm, a message or a timer due soon.

use std::sync::Arc;
use std::time::Duration;

use noex_core::LocalNode;
use noex_core::id::EncodedKey;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::backend::auxiliary_tables::{DueMessage, MessageScan};
use crate::backend::{Answer, Answered, DueRows, Key, Pace, Scan, StoredTime};
use crate::leases::{Lease, Leases};

pub(super) const PAGE_SIZE: usize = 1_000;

/// The pause between two pages of messages, so that a large backlog leaves the store to other
/// requests.
const PAGE_PAUSE: Duration = Duration::from_millis(50);

/// After a page has woken more servers than this, the next one waits until no more reads and
/// commits are queued. Otherwise a backlog would move into the queues that all servers share.
const QUEUED_MAX: usize = 256;
const QUEUE_WAIT_MAX: Duration = Duration::from_secs(1);
const QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A server that may have to be started.
#[derive(Debug)]
#[non_exhaustive]
pub struct DueServer {
    /// The key of the entity, or the name of the server.
    pub key: EncodedKey,
    /// When its work is due, in milliseconds since 1970.
    pub due: StoredTime,
}

/// One pass over the servers of a kind that have work due soon.
#[derive(Debug)]
pub struct DueScan<'a> {
    pages: Pages<'a>,
    position: Position,
}

/// Reads the pages of one table, which are smaller while the store is slow.
#[derive(Debug)]
pub(super) struct Pages<'a> {
    pub(super) leases: &'a Leases,
    pub(super) node: LocalNode,
    pub(super) pace: &'a Mutex<Pace>,
}

/// The request for the next page.
#[derive(Debug)]
enum Position {
    Alarms(Scan),
    Messages(MessageScan),
    End,
}

impl<'a> DueScan<'a> {
    /// Begins a pass over `rows`. With `None`, the pass is empty, and sends no request.
    pub(super) fn new(pages: Pages<'a>, rows: Option<DueRows>, due_by: StoredTime) -> Self {
        let position = match rows {
            Some(DueRows::Alarms(kind)) => {
                Position::Alarms(Scan::first_alarms(&kind, due_by, PAGE_SIZE))
            }
            Some(DueRows::Messages(kind, slots)) => Position::Messages(MessageScan {
                kind,
                slots,
                due_by,
                after: None,
                limit: PAGE_SIZE,
            }),
            None => Position::End,
        };
        Self { pages, position }
    }

    /// Returns the next page, which can be empty. A server that has a message and runs on this node
    /// is woken instead of being returned.
    ///
    /// An error ends the pass, because the next one finds the same servers, and the store logs its
    /// own outages.
    pub async fn next_page(&mut self) -> Option<Vec<DueServer>> {
        match &mut self.position {
            Position::Alarms(scan) => next_alarms(&self.pages, scan).await,
            Position::Messages(scan) => next_messages(&self.pages, scan).await,
            Position::End => None,
        }
    }
}

impl Pages<'_> {
    /// Wakes the servers of a `page` that run on this node, and returns the others.
    pub(super) async fn wake(&self, kind: &Arc<str>, page: Vec<DueMessage>) -> Vec<DueServer> {
        let lease = self.leases.lease();
        let mut woken = 0;
        let mut asleep = Vec::new();
        for message in page {
            let key = Key::new(Arc::clone(kind), message.key);
            if lease.as_ref().is_some_and(|lease| lease.wake(&key)) {
                woken += 1;
            } else {
                asleep.push(DueServer {
                    key: key.key,
                    due: message.due.time(),
                });
            }
        }

        if let Some(lease) = lease
            && woken > QUEUED_MAX
        {
            let _goes_on_anyway = timeout(QUEUE_WAIT_MAX, short_queues(&lease)).await;
        }
        asleep
    }

    pub(super) async fn read<T>(&self, request: Answer<'_, Vec<T>>) -> Option<Vec<T>> {
        let answered = |page: &Vec<T>, time| Answered::items(page.len(), time);
        let connection = &self.leases.connection;
        connection
            .paced(&self.node, self.pace, request, answered)
            .await
            .ok()
    }
}

async fn next_alarms(pages: &Pages<'_>, scan: &mut Scan) -> Option<Vec<DueServer>> {
    scan.limit = pages.pace.lock().limit();
    let page = pages.read(pages.leases.backend().scan(scan)).await?;
    scan.after = Some(page.last()?.clone());
    let servers = page.into_iter().map(|state| DueServer {
        key: state.key,
        due: state.due.unwrap_or_default(),
    });
    Some(servers.collect())
}

async fn next_messages(pages: &Pages<'_>, scan: &mut MessageScan) -> Option<Vec<DueServer>> {
    if scan.slots.is_empty() {
        return None;
    }

    if scan.after.is_some() {
        sleep(PAGE_PAUSE).await;
    }
    scan.limit = pages.pace.lock().limit();
    let tables = pages.leases.backend().auxiliary();
    let page = pages.read(tables.scan_messages(scan)).await?;
    scan.after = Some(page.last()?.clone());
    Some(pages.wake(&scan.kind, page).await)
}

async fn short_queues(lease: &Lease) {
    while let Some(commits) = lease.with(|state| state.writes.queued_count())
        && commits + lease.reads.messages.queued_count() > QUEUED_MAX
    {
        sleep(QUEUE_POLL_INTERVAL).await;
    }
}
