//! `MessageScanner`: one pass over the servers that have messages or timers due soon.

use std::time::Duration;

use noex_core::LocalNode;
use tokio::time::sleep;

use crate::backend::auxiliary::ReceiverSlot;
use crate::backend::auxiliary_tables::{AuxiliaryTables, DueMessage, MessageScan};
use crate::backend::due_of;
use crate::leases::LEAD_TIME;

const PAGE_SIZE: usize = 1_000;

/// The pause between two pages, so that a large backlog leaves the store to other requests.
const PAGE_PAUSE: Duration = Duration::from_millis(50);

/// One pass over the servers that have rows due within [`LEAD_TIME`].
#[derive(Debug)]
pub struct MessageScanner(MessageScan);

impl MessageScanner {
    /// Begins a pass over the servers of one `kind` in these sorted `slots`.
    #[must_use]
    pub fn new(node: &LocalNode, kind: &str, slots: Vec<ReceiverSlot>) -> Self {
        Self(MessageScan {
            kind: kind.into(),
            slots,
            due_by: due_of(node.wall_clock() + LEAD_TIME),
            after: None,
            limit: PAGE_SIZE,
        })
    }

    /// Returns the next page. An error ends the pass too, because the next one finds the same rows,
    /// and the store logs its own outages.
    pub async fn next(&mut self, tables: &dyn AuxiliaryTables) -> Option<Vec<DueMessage>> {
        if self.0.slots.is_empty() {
            return None;
        }
        if self.0.after.is_some() {
            sleep(PAGE_PAUSE).await;
        }
        let page = tables.scan_messages(&self.0).await.ok()?;
        self.0.after = Some(page.last()?.clone());
        Some(page)
    }
}
