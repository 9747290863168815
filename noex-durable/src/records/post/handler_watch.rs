//! Ends the handler of a message that an operator has parked, or that is over its time limit. A handler
//! that has committed is left alone, because its message is gone and would not be handled again.

use std::sync::Weak;
use std::time::Duration;

use noex_core::{ExitReason, LocalNode};
use tokio::time::{sleep, timeout};

use super::state::{Post, Running};
use crate::backend::message_page::LaneRead;
use crate::records::Record;

/// How often the row of a running handler is looked up. A shorter handler costs no request.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

const PARKED: &str = "an operator has parked or discarded the message that it was handling";

/// Watches the handlers of a server, until it finds none that runs.
pub(super) async fn watch(record: Weak<Record>, node: LocalNode, limit: Duration) -> Option<()> {
    let mut pause = LOOK_INTERVAL.min(limit);
    loop {
        sleep(pause).await;
        let running = record.upgrade()?.with_post(Post::watched)?;
        let elapsed = || node.uptime().saturating_sub(running.since);
        if elapsed() >= LOOK_INTERVAL {
            let look = timeout(
                limit.saturating_sub(elapsed()),
                is_parked(&record, &running),
            );
            if look.await == Ok(Some(true)) && end(&record, &running, PARKED, true)? {
                return Some(());
            }
        }
        if elapsed() >= limit {
            let cause = format!("the handler of a message has not committed within {limit:?}");
            if end(&record, &running, &cause, false)? {
                return Some(());
            }
        }
        pause = LOOK_INTERVAL.min(limit.saturating_sub(elapsed()));
    }
}

/// Returns `true` if the row is parked or gone, and `None` if the server or its lease has ended.
async fn is_parked(record: &Weak<Record>, running: &Running) -> Option<bool> {
    // The record must not be kept, because the next server of its key waits for its end.
    let front = record.upgrade().map(|record| {
        let read = LaneRead::new(record.key().clone(), running.id.clone(), 1);
        record.lease().reads.lanes.ask(read)
    })?;
    let front = front.await.ok()?;
    Some(front.is_none_or(|front| front.number != running.id.number || front.due.is_parked()))
}

/// Ends the server. Returns `false` instead if the handler no longer runs.
fn end(record: &Weak<Record>, running: &Running, cause: &str, is_parked: bool) -> Option<bool> {
    let record = record.upgrade()?;
    let still_runs = record.with_post(|post| {
        let still_runs = post.running().as_ref() == Some(running);
        if still_runs && is_parked {
            post.intake.handle_parked();
        }
        still_runs
    });
    if still_runs {
        record.end_for_message(ExitReason::error(cause));
    }
    Some(still_runs)
}
