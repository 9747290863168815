//! Finds the jobs of entities that were deleted, and then created again under the same key. The
//! deleted entity is the *predecessor* of the new one.
//!
//! An entity ignores the result of such a job, which it recognizes by the job's stamp. Discarding a
//! job erases that stamp, so the tool compares it first.

use noex_core::sorted::SortedSet;

use crate::backend::auxiliary::{Message, MessageId};
use crate::backend::auxiliary_tables::AuxiliaryTables;
use crate::backend::{BackendError, Key};
use crate::jobs::JobRow;
use crate::messages::{MessageSource, Stamp};

/// Returns the jobs in a `page` that a predecessor of their owner has enqueued.
pub(super) async fn jobs_of_predecessors(
    tables: &dyn AuxiliaryTables,
    page: &[(Key, Message)],
) -> Result<SortedSet<MessageId>, BackendError> {
    let mut jobs = Vec::new();
    let mut places = Vec::new();
    for (_, row) in page {
        if let Some(stamp) = JobRow::decode(row).ok().and_then(|job| job.data.stamp)
            && let MessageSource::Sender(owner) = MessageSource::of(&row.id)
        {
            let owner = Key::new(owner.kind.as_str(), owner.key);
            places.push(Stamp::place_of_birth(&owner));
            jobs.push((row, stamp));
        }
    }

    let mut found = SortedSet::new();
    if jobs.is_empty() {
        return Ok(found);
    }
    for ((row, stamp), births) in jobs.into_iter().zip(tables.receipts(&places).await?) {
        if births.iter().any(|birth| stamp.precedes(row.since, birth)) {
            found.insert(row.id.clone());
        }
    }
    Ok(found)
}
