//! Shows the backlog, and retries or discards parked messages. `waiting.rs` has the filters.

use std::time::UNIX_EPOCH;

use axum::http::StatusCode;
use noex_core::{EventKind, LocalNode, report};
use noex_durable::{
    Backlog, Listed, MessageFilter, MessageRef, MessageSource, MessageStatus, Selection, Store,
};
use noex_gen_server::StoreError;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::dashboard::report::address::address;
use crate::dashboard::report::time::millis;

pub(super) const PAGE_SIZE: usize = 50;

/// Selects a page of the parked messages or of the timers of one kind.
#[derive(Deserialize)]
pub(super) struct Listing {
    pub(super) kind: String,
    /// Where the previous page has ended.
    pub(super) after: Option<String>,
}

/// Selects one parked message, or all of a kind.
#[derive(Deserialize)]
pub(super) struct Choice {
    kind: String,
    id: Option<String>,
    #[serde(default)]
    all: bool,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Decision {
    Retry,
    Discard,
}

/// Why a decision was not carried out. Only with `Store` may it have had an effect.
#[derive(Debug, thiserror::Error)]
pub(super) enum SettleError {
    #[error("give either the `id` of a parked message, or `all=true`")]
    Choice,
    #[error("the message is not parked; it may have been retried or discarded")]
    NotParked,
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl SettleError {
    pub(super) const fn status(&self) -> StatusCode {
        match self {
            Self::Choice => StatusCode::BAD_REQUEST,
            Self::NotParked | Self::Store(_) => StatusCode::CONFLICT,
        }
    }
}

pub(super) fn backlog(kinds: Option<&[Backlog]>) -> Value {
    let rows = kinds.unwrap_or_default().iter();
    let rows = rows.filter(|backlog| backlog.waiting + backlog.parked > 0).map(|backlog| {
        let oldest = millis(backlog.oldest);
        json!({
            "kind": backlog.kind, "waiting": backlog.waiting, "oldest": oldest, "parked": backlog.parked,
            "running": backlog.running, "retried": backlog.retried,
        })
    });
    json!({ "is_known": kinds.is_some(), "rows": Vec::from_iter(rows) })
}

pub(super) async fn parked(store: Store, listing: Listing) -> Result<Value, StoreError> {
    let after = position(listing.after.as_deref())?;
    let filter = MessageFilter::new(&listing.kind).parked();
    let selection = Selection::new(store.backend().auxiliary(), &filter).await?;
    let mut pages = selection.pages(after);
    let rows = pages.list(PAGE_SIZE, row).await?;
    Ok(json!({ "rows": rows, "has_more": pages.rest().is_some() }))
}

/// Returns the number of messages that were changed.
pub(super) async fn settle(
    node: &LocalNode,
    Choice { kind, id, all }: Choice,
    action: Decision,
) -> Result<u64, SettleError> {
    let parked = MessageFilter::new(&kind).parked();
    let filter = match (&id, all) {
        (Some(id), false) => parked.id(MessageRef::parse(id).ok_or(SettleError::Choice)?),
        (None, true) => parked,
        (Some(_), true) | (None, false) => return Err(SettleError::Choice),
    };

    let store = Store::of(node)?;
    let server = kind.escape_debug();
    let id = id.as_deref().unwrap_or("all");
    report!(
        info, node, EventKind::OperatorAction, ?action, %server, %id,
        "action on parked messages requested through the dashboard"
    );

    let count = match action {
        Decision::Retry => store.retry_messages(&filter).await?,
        Decision::Discard => store.discard_messages(&filter).await?,
    };
    if count == 0 && !all {
        return Err(SettleError::NotParked);
    }
    Ok(count)
}

/// Parses the parameter `after`.
pub(super) fn position(after: Option<&str>) -> Result<Option<MessageRef>, StoreError> {
    let invalid = || StoreError::Codec("`after` is not the id of a message".into());
    match after {
        Some(id) => Ok(Some(MessageRef::parse(id).ok_or_else(invalid)?)),
        None => Ok(None),
    }
}

pub(super) fn row(listed: &Listed) -> Value {
    let shown = &listed.message;
    let receiver = &shown.receiver;
    let mut row = json!({
        "id": listed.id, "key": format!("{:?}", receiver.key), "source": shown.source.to_string(),
        "since": listed.since, "is_parked": shown.status == MessageStatus::Parked,
        "retry_at": listed.retry_at, "failures": shown.failures,
        "error": shown.error.as_deref().unwrap_or_default(), "method": shown.method,
        "cast": shown.cast, "receiver": address(&receiver.kind, &receiver.key),
    });
    if let MessageSource::Sender(sender) = &shown.source {
        row["sender"] = address(&sender.kind, &sender.key);
    }
    if let Some(time) = listed.last_run {
        row["last_run"] = json!(time);
    }

    if let Some(every) = &shown.every {
        row["every"] = every.to_string().into();
    }
    if let Some(job) = &shown.job {
        let safe_until = job
            .safe_until
            .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        row["job"] = json!({
            "id": job.id, "is_running": shown.status == MessageStatus::Running,
            "attempt": job.attempt, "step_count": job.steps.len(), "safe_until": safe_until.map(millis),
        });
    }
    row
}

/// Like [`row`], with the steps if it is a job. They are too large for a list.
pub(super) fn row_with_steps(listed: &Listed) -> Value {
    let mut row = row(listed);
    if let Some(job) = &listed.message.job {
        row["job"]["steps"] = json!(job.steps);
        row["job"]["times"] = listed.times();
    }
    row
}
