//! Pure: the next run of a recurring timer. Times are in milliseconds since 1970.

use noex_gen_server::durable::schedule_of;

use crate::backend::auxiliary::{Message, NextAttempt};
use crate::backend::{StoredTime, with_last_run};

/// Returns the row that follows a recurring timer if it rings `now`, and `None` for any other row.
/// Fails with the cause if this program can't use the schedule.
pub(crate) fn next_run(row: &Message, now: StoredTime) -> Result<Option<Message>, String> {
    if !row.id.is_timer() {
        return Ok(None);
    }
    let Some(every) = schedule_of(&row.data)? else {
        return Ok(None);
    };
    let next = every.next_run(row.since.as_millis(), now.as_millis())?;
    let due = NextAttempt::at(StoredTime::from_millis(next));
    let data = with_last_run(row.data.clone(), Some(now));
    Ok(Some(Message::timer(row.id.clone(), due, data)))
}
