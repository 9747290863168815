//! `DueScan`: one pass over the servers that have an alarm, a message or a timer due soon.

use std::sync::Arc;
use std::time::Duration;

use noex_core::LocalNode;
use noex_core::id::EncodedKey;
use tokio::time::sleep;

use crate::backend::auxiliary::ReceiverSlot;
use crate::backend::auxiliary_tables::MessageScan;
use crate::backend::{Key, Scan, due_of};
use crate::leases::LEAD_TIME;
use crate::store::Store;

/// The pause between two passes.
pub const SCAN_INTERVAL: Duration = Duration::from_secs(1);

const PAGE_SIZE: usize = 1_000;

/// The pause between two pages of messages, so that a large backlog leaves the store to other
/// requests.
const PAGE_PAUSE: Duration = Duration::from_millis(50);

/// What a [`DueScan`] looks for.
#[derive(Debug)]
#[non_exhaustive]
pub enum Sought {
    /// The alarms of all servers.
    Alarms,
    /// The messages and timers of the entities in these slots, which are sorted.
    MessagesOfSlots(Vec<u16>),
    /// The messages and timers of named servers.
    MessagesOfNames,
}

/// A server that may have to be started.
#[derive(Debug)]
#[non_exhaustive]
pub struct DueServer {
    /// The key of the entity, or the name of the server.
    pub key: EncodedKey,
    /// When its work is due, in milliseconds since 1970.
    pub due: u64,
}

/// One pass over the servers of a kind that have work due within [`LEAD_TIME`].
#[derive(Debug)]
pub struct DueScan<'a> {
    store: &'a Store,
    position: Position,
}

/// The request for the next page.
#[derive(Debug)]
enum Position {
    Alarms(Scan),
    Messages(MessageScan),
}

impl<'a> DueScan<'a> {
    /// Begins a pass over the servers with the protocol name `kind`.
    #[must_use]
    pub fn new(store: &'a Store, node: &LocalNode, kind: &str, sought: Sought) -> Self {
        let due_by = due_of(store.connection.now(node) + LEAD_TIME);
        let messages = |slots| {
            Position::Messages(MessageScan {
                kind: kind.into(),
                slots,
                due_by,
                after: None,
                limit: PAGE_SIZE,
            })
        };
        let position = match sought {
            Sought::Alarms => Position::Alarms(Scan {
                kind: kind.into(),
                due_by: Some(due_by),
                after: None,
                limit: PAGE_SIZE,
            }),
            Sought::MessagesOfSlots(slots) => {
                messages(slots.into_iter().map(ReceiverSlot::entity).collect())
            }
            Sought::MessagesOfNames => messages(vec![ReceiverSlot::NAMED]),
        };
        Self { store, position }
    }

    /// Returns the next page, which can be empty. A server that has a message and runs on this node
    /// is woken instead of being returned.
    ///
    /// An error ends the pass, because the next one finds the same servers, and the store logs its
    /// own outages.
    pub async fn next_page(&mut self) -> Option<Vec<DueServer>> {
        match &mut self.position {
            Position::Alarms(scan) => next_alarms(self.store, scan).await,
            Position::Messages(scan) => next_messages(self.store, scan).await,
        }
    }
}

async fn next_alarms(store: &Store, scan: &mut Scan) -> Option<Vec<DueServer>> {
    let page = store.backend().scan(scan).await.ok()?;
    scan.after = Some(page.last()?.clone());
    let servers = page.into_iter().map(|state| DueServer {
        key: state.key,
        due: state.due.unwrap_or_default(),
    });
    Some(servers.collect())
}

async fn next_messages(store: &Store, scan: &mut MessageScan) -> Option<Vec<DueServer>> {
    if scan.slots.is_empty() {
        return None;
    }
    if scan.after.is_some() {
        sleep(PAGE_PAUSE).await;
    }
    let page = store.backend().auxiliary().scan_messages(scan).await.ok()?;
    scan.after = Some(page.last()?.clone());
    let lease = store.lease();
    let mut asleep = Vec::new();
    for message in page {
        let key = Key {
            kind: Arc::clone(&scan.kind),
            key: message.key,
        };
        let runs_here = lease.as_ref().is_some_and(|lease| lease.wake(&key));
        if !runs_here {
            asleep.push(DueServer {
                key: key.key,
                due: message.due.time(),
            });
        }
    }
    Some(asleep)
}
