//! Drops the rows that must not create an entity: messages with `if_exists`, results of jobs, and
//! timers.

use noex_gen_server::durable::has_if_exists;

use super::PostShell;
use crate::backend::auxiliary::Message;
use crate::jobs::{is_result, report_dropped_result};
use crate::records::Record;

/// Takes such rows out of the first `page` of an entity without a state. Returns `true` if there were
/// some. The next commit must then delete the state again, which removes them.
pub(crate) fn drop_late_rows(record: &Record, page: &mut Vec<Message>) -> bool {
    let late = take_late_rows(page, record.now());
    for row in &late {
        if is_result(row) && !has_if_exists(&row.data) {
            report_dropped_result(record, row);
        }
        // Each deletion removes all timers, except one by an older release.
        if !row.id.is_timer() {
            PostShell(record).change_stored(row.id.clone(), None);
        }
    }
    !late.is_empty()
}

/// Messages that have arrived after one that creates the entity stay, because they will find a state.
fn take_late_rows(page: &mut Vec<Message>, now: u64) -> Vec<Message> {
    let creating = page
        .iter()
        .filter(|row| row.due.is_due_by(now) && !needs_state(row));
    let first_creating = creating.map(|row| row.id.number).min();
    let is_late = |row: &mut Message| {
        let finds_state = first_creating.is_some_and(|first| first < row.id.number);
        row.id.is_timer() || (needs_state(row) && !finds_state)
    };
    page.extract_if(.., is_late).collect()
}

fn needs_state(row: &Message) -> bool {
    row.id.is_timer() || is_result(row) || has_if_exists(&row.data)
}
