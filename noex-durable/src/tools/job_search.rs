//! Finds the row of a job by its id, with a few reads however many jobs wait.

use std::sync::Arc;

use noex_core::sorted::SortedSet;
use noex_gen_server::durable::JobId;

use crate::backend::auxiliary::{Message, MessageId};
use crate::backend::auxiliary_tables::{AuxiliaryTables, MessageList};
use crate::backend::{Key, RowLane, Stage, StoreError};

/// A job can move to a place that was read already. To be missed twice, it would have to fail and to
/// begin again between the reads.
const ROUNDS: usize = 2;

/// Returns the job with its queue, if it is among those of this `kind`.
pub(super) async fn find_job(
    tables: &dyn AuxiliaryTables,
    kind: &Arc<str>,
    id: JobId,
) -> Result<Option<(Key, Message)>, StoreError> {
    for _round in 0..ROUNDS {
        // The jobs of a function that has got a limit move to its first queue.
        for queue in SortedSet::from([0, id.queue()]).into_iter().rev() {
            for stage in [Stage::New, Stage::Running, Stage::Again] {
                let before = MessageId::of_job(stage, id, &RowLane::default());
                let list = MessageList::all(Arc::clone(kind), Some(([queue][..].into(), before)));
                if let Some((to, row)) = tables.list_messages(&list).await?.into_iter().next()
                    && row.id.job_id() == Some(id)
                {
                    return Ok(Some((to.key, row)));
                }
            }
        }
    }
    Ok(None)
}
