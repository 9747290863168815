//! Asks the store whether it still has the [`History`] of this node.

use std::time::Duration;

use noex_durable::backend::BackendError;
use parking_lot::Mutex;
use tokio::time::sleep;

use super::history::{Fence, History, Trace};
use crate::postgres::connecting::channel::Channel;
use crate::postgres::statements::columns::column;
use crate::postgres::statements::session::Parameters;
use crate::postgres::statements::sql;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Checks each witness that no write follows. If it is missing, the next renewal fails.
pub(crate) async fn keep_checking(channel: &Channel, history: &Mutex<History>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let due = history.lock().due_check();
        if let Some(fence) = due {
            let _still_due_after_an_error = check(channel, history, &fence).await;
        }
    }
}

/// Returns the error for a statement that `fence` has stopped.
pub(crate) async fn explain(
    channel: &Channel,
    history: &Mutex<History>,
    fence: &Fence,
) -> BackendError {
    match check(channel, history, fence).await {
        Ok(()) => BackendError::Unavailable("the lease was missing for a moment".into()),
        Err(error) => error,
    }
}

async fn check(
    channel: &Channel,
    history: &Mutex<History>,
    fence: &Fence,
) -> Result<(), BackendError> {
    let rows = channel
        .try_execute(&sql::CHECK, &fence.parameters())
        .await?;
    let Some(row) = rows.first() else {
        let traces = history.lock().traces();
        if is_any_lost(channel, fence, &traces).await? {
            history.lock().handle_check(fence, false);
        }
        return Err(BackendError::LeaseLost);
    };

    let holds = row.get(0);
    history.lock().handle_check(fence, holds);
    if holds {
        Ok(())
    } else {
        Err(BackendError::LeaseLost)
    }
}

async fn is_any_lost(
    channel: &Channel,
    fence: &Fence,
    traces: &[Trace],
) -> Result<bool, BackendError> {
    let parameters: Parameters<'_> = &[
        &fence.lease,
        &column(traces, |trace| &*trace.key.kind),
        &column(traces, |trace| &*trace.key.key.0),
        &column(traces, |trace| trace.version.cast_signed()),
        &column(traces, |trace| trace.time.cast_signed()),
    ];
    let rows = channel.try_execute(&sql::LOST_TRACES, parameters).await?;
    Ok(!rows.is_empty())
}
