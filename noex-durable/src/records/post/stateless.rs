//! Drops the rows that must not create an entity: messages with `if_exists`, results of jobs, and
//! timers.

use noex_gen_server::durable::has_if_exists;

use super::PostShell;
use crate::backend::auxiliary::{Message, MessageNumber};
use crate::backend::auxiliary_tables::messages_of;
use crate::backend::message_page::has_reached_a_limit;
use crate::backend::{BackendError, RowKind, RowLane, StoredTime};
use crate::jobs::report_dropped_result;
use crate::records::Record;

/// Takes such rows out of the first `page` of an entity without a state. Returns `true` if there were
/// some. The next commit must then delete the state again, which removes them.
///
/// Messages that have arrived after one that creates the entity stay, because they will find a state.
pub(crate) async fn drop_late_rows(
    record: &Record,
    page: &mut Vec<Message>,
) -> Result<bool, BackendError> {
    let first_creating = if has_reached_a_limit(page) && page.iter().any(needs_state) {
        first_creating_in_store(record).await?
    } else {
        first_creating_of(page, record.now())
    };
    let is_late = |row: &mut Message| {
        let finds_state = first_creating.is_some_and(|first| first < row.id.number);
        row.id.is_timer() || (needs_state(row) && !finds_state)
    };
    let late = Vec::from_iter(page.extract_if(.., is_late));

    for row in &late {
        if row.id.kind() == RowKind::Result && !has_if_exists(&row.data) {
            report_dropped_result(record.node(), record.key(), row);
        }
        // Each deletion removes all timers, except one by an older release.
        if !row.id.is_timer() {
            PostShell(record).change_stored(row.id.clone(), None);
        }
    }
    Ok(!late.is_empty())
}

/// Reads all rows of the entity, a page at a time.
async fn first_creating_in_store(record: &Record) -> Result<Option<MessageNumber>, BackendError> {
    let lease = record.lease();
    let mut first = None;
    let mut after = RowLane::FIRST_TIMER.into_id();
    loop {
        let list = || messages_of(lease.auxiliary(), record.key(), after.clone());
        let rows = lease.until_known(list).await?;

        let Some(last) = rows.last() else {
            return Ok(first);
        };
        after = last.id.clone();
        let found = first_creating_of(&rows, record.now());
        first = first.into_iter().chain(found).min();
    }
}

/// Returns the lowest number of a message that creates the entity.
fn first_creating_of(rows: &[Message], now: StoredTime) -> Option<MessageNumber> {
    let creating = rows
        .iter()
        .filter(|row| row.due.is_due_by(now) && !needs_state(row));
    creating.map(|row| row.id.number).min()
}

fn needs_state(row: &Message) -> bool {
    matches!(row.id.kind(), RowKind::Timer | RowKind::Result) || has_if_exists(&row.data)
}
