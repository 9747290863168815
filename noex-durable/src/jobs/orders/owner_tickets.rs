//! Removes the tickets of a deleted owner without their queue, which may not run.

use crate::backend::auxiliary_tables::{AuxiliaryTables, PAGE_ROWS, RowVerdict};
use crate::backend::message_page::{LaneRead, RangeRead};
use crate::backend::{BackendError, Key, RowKind, RowLane};
use crate::jobs::rows::QueueRow;

/// Removes the tickets of the ended jobs of this `kind` that name the `owner`.
pub(crate) async fn remove_tickets(
    tables: &dyn AuxiliaryTables,
    kind: &str,
    owner: &Key,
) -> Result<(), BackendError> {
    // Only the first queue has tickets.
    let queue = Key::new(kind, [0][..].into());
    let owner = RowLane::of_sender(owner);
    let mut from = RowLane::TURNS.end;
    loop {
        let read = RangeRead::new(queue.clone(), from..RowLane::KEY_ROWS.end, PAGE_ROWS);
        let rows = tables.ranges(&[read]).await?.concat();
        let Some(last) = rows.last() else {
            return Ok(());
        };
        from = last.id.lane().only().end;

        let mut tickets = Vec::new();
        let mut jobs = Vec::new();
        for row in rows {
            if row.id.kind() == RowKind::Ticket
                && let QueueRow::Ticket(ticket) = QueueRow::decode(row)
                && let job = ticket.job.into_id()
                && job.owner() == owner
            {
                tickets.push((queue.clone(), ticket.place.into_id()));
                jobs.push(LaneRead::new(queue.clone(), job, 1));
            }
        }
        if tickets.is_empty() {
            continue;
        }

        // A new entity with the same key may have jobs already.
        let found = tickets.into_iter().zip(tables.lanes(&jobs).await?);
        let void = Vec::from_iter(
            found
                .filter(|(_, job)| job.is_none())
                .map(|(ticket, _)| ticket),
        );
        tables.settle(&void, RowVerdict::Park).await?;
        tables.settle(&void, RowVerdict::Discard).await?;
    }
}
