//! Lists, counts and changes the messages that a filter selects.
//!
//! A kind can have more messages than one request can read. So a list and a count end after
//! [`SCAN_TIME`], and return the position from which the client goes on.

use std::collections::BTreeMap;
use std::time::Duration;

use noex_core::{EventKind, LocalNode, report};
use noex_durable::backend::StoredTime;
use noex_durable::{
    JobGroups, KeyPattern, MessageFilter, MessageRef, Selection, Store, Tally, Timers,
    all_controls, with_first_steps,
};
use noex_gen_server::StoreError;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::messages::{Listing, PAGE_SIZE, position, row, row_with_steps};

/// The time after which a request reads no further page of the store.
const SCAN_TIME: Duration = Duration::from_secs(1);

/// How many groups one answer has. The client adds up those of all answers.
const GROUPS_MAX: usize = 2_000;

/// The parameters that select messages. A mistyped one is refused, because the filter would select
/// more without it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Conditions {
    kind: String,
    id: Option<String>,
    receiver: Option<String>,
    sender: Option<String>,
    sender_key: Option<String>,
    timer: Option<String>,
    cast: Option<String>,
    error: Option<String>,
    job: Option<String>,
    #[serde(default)]
    parked: bool,
    #[serde(default)]
    running: bool,
    #[serde(default)]
    retried: bool,
    /// The `up_to` of a count. It leaves out the messages that were sent after it.
    up_to: Option<u64>,
    /// The `next` of the previous answer.
    after: Option<String>,
}

/// Selects the jobs of one function that follow a position, and how they are grouped.
#[derive(Deserialize)]
pub(super) struct Grouping {
    kind: String,
    by: Criterion,
    after: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Criterion {
    Error,
    Key,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Change {
    Park,
    Retry,
    RetryNow,
    Discard,
}

impl Conditions {
    /// Returns the filter for a change, which must name one message or follow a count.
    pub(super) fn filter_to_change(&self) -> Result<MessageFilter, StoreError> {
        if self.after.is_some() || (self.id.is_none() && self.up_to.is_none()) {
            let hint = "give the `id` of a message or the `up_to` of a count, and no `after`";
            return Err(StoreError::Codec(hint.into()));
        }
        self.filter()
    }

    fn filter(&self) -> Result<MessageFilter, StoreError> {
        let mut filter = MessageFilter::new(&self.kind);
        if let Some(id) = &self.job {
            let invalid = |_cause| StoreError::Codec("`job` is not the id of a job".into());
            filter = filter.job(id.trim().parse().map_err(invalid)?);
        }
        if let Some(id) = &self.id {
            let invalid = || StoreError::Codec("`id` is not the id of a message".into());
            filter = filter.id(MessageRef::parse(id).ok_or_else(invalid)?);
        }

        if let Some(key) = &self.receiver {
            filter = filter.written_receiver(KeyPattern::shown(key));
        }
        if let Some(kind) = &self.sender {
            filter = filter.sender_kind(kind);
        }
        if let Some(key) = &self.sender_key {
            filter = filter.written_sender(KeyPattern::shown(key));
        }
        if let Some(name) = &self.timer {
            filter = filter.timer(name);
        }
        if let Some(name) = &self.cast {
            filter = filter.cast(name);
        }
        if let Some(error) = &self.error {
            filter = filter.error(error);
        }

        if self.parked {
            filter = filter.parked();
        }
        if self.running {
            filter = filter.running();
        }
        if self.retried {
            filter = filter.retried();
        }
        if let Some(newest) = self.up_to {
            filter = filter.up_to(newest);
        }
        Ok(filter)
    }
}

pub(super) async fn list(store: Store, conditions: Conditions) -> Result<Value, StoreError> {
    let deadline = Instant::now() + SCAN_TIME;
    let filter = conditions.filter()?;
    let selection = Selection::new(store.backend().auxiliary(), &filter).await?;
    let mut pages = selection.pages(position(conditions.after.as_deref())?);
    let show = match conditions.job {
        Some(_) => row_with_steps,
        None => row,
    };
    let mut rows: Vec<Value> = Vec::new();
    while let Some(page) = pages.next().await? {
        for (receiver, message) in page {
            if rows.len() == PAGE_SIZE {
                return Ok(json!({ "rows": rows, "next": rows[PAGE_SIZE - 1]["id"] }));
            }
            let message = with_first_steps(store.backend().auxiliary(), &receiver, message).await?;
            rows.push(show(&receiver, &message));
        }
        if Instant::now() >= deadline {
            break;
        }
    }
    let next = pages.rest().map(|position| position.to_string());
    Ok(json!({ "rows": rows, "next": next }))
}

pub(super) async fn count(store: Store, conditions: Conditions) -> Result<Value, StoreError> {
    let deadline = Instant::now() + SCAN_TIME;
    let filter = conditions.filter()?;
    let selection = Selection::new(store.backend().auxiliary(), &filter).await?;
    let mut pages = selection.pages(position(conditions.after.as_deref())?);
    let mut tally = Tally::default();
    while let Some(page) = pages.next().await? {
        tally.add(&page);
        if Instant::now() >= deadline {
            break;
        }
    }
    let next = pages.rest().map(|position| position.to_string());
    let mut answer = json!({ "count": tally.count, "parked": tally.parked, "up_to": tally.newest, "next": next });
    if let Some(time) = tally.safe_until {
        answer["safe_until"] = time.as_millis().into();
    }
    Ok(answer)
}

/// Returns the largest groups among the next jobs.
pub(super) async fn groups(store: Store, grouping: Grouping) -> Result<Value, StoreError> {
    let deadline = Instant::now() + SCAN_TIME;
    let mut filter = MessageFilter::new(&grouping.kind);
    let mut groups = JobGroups::by_error();
    let mut controls = None;
    match grouping.by {
        Criterion::Error => filter = filter.failed(),
        Criterion::Key => {
            controls =
                BTreeMap::from_iter(all_controls(&store.rows()).await?).remove(&grouping.kind);
            groups = JobGroups::by_key(controls.as_ref());
        }
    }

    let selection = Selection::new(store.backend().auxiliary(), &filter).await?;
    let mut pages = selection.pages(position(grouping.after.as_deref())?);
    while let Some(page) = pages.next().await? {
        groups.add(&page);
        if Instant::now() >= deadline {
            break;
        }
    }
    let next = pages.rest().map(|position| position.to_string());
    let groups = groups.take_largest(GROUPS_MAX);
    let names = Vec::from_iter(groups.iter().map(|(name, _)| &**name));
    let paused = controls.unwrap_or_default().paused_among(&names);
    Ok(json!({ "groups": groups, "paused": paused, "next": next }))
}

/// Returns the next timers of a kind, in the order in which they ring.
pub(super) async fn timers(store: Store, listing: Listing) -> Result<Value, StoreError> {
    let invalid = || StoreError::Codec("`after` is not a position in the timers".into());
    let mut timers = match &listing.after {
        Some(after) => Timers::parse(after).ok_or_else(invalid)?,
        None => Timers::first(),
    };
    let tables = store.backend().auxiliary();
    let page = timers
        .next(tables, &listing.kind, StoredTime::MAX)
        .await?
        .unwrap_or_default();
    let next = timers.to_string();
    let has_more = timers
        .next(tables, &listing.kind, StoredTime::MAX)
        .await?
        .is_some();
    let rows = Vec::from_iter(page.iter().map(|(server, timer)| row(server, timer)));
    Ok(json!({ "rows": rows, "next": has_more.then_some(next) }))
}

/// Returns the number of messages that were changed.
pub(super) async fn change(
    node: LocalNode,
    filter: MessageFilter,
    action: Change,
) -> Result<u64, StoreError> {
    let (node, filter) = (&node, &filter);
    let store = Store::of(node)?;
    // A key is shown as it was entered.
    let messages = filter.to_string().replace(char::is_control, "?");
    report!(
        info, node, EventKind::OperatorAction, ?action, %messages,
        "action on messages requested through the dashboard"
    );
    match action {
        Change::Park => store.park_messages(filter).await,
        Change::Retry => store.retry_messages(filter).await,
        Change::RetryNow => store.retry_messages_now(filter).await,
        Change::Discard => store.discard_messages(filter).await,
    }
}
