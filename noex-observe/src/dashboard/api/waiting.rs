//! Lists, counts and changes the messages that a filter selects.
//!
//! A kind can have more messages than one request can read. So a list and a count end after
//! [`SCAN_TIME`], and return the position from which the client goes on.

use std::collections::BTreeMap;
use std::time::Duration;

use noex_core::{EventKind, LocalNode, report};
use noex_durable::backend::StoredTime;
use noex_durable::{
    Conditions, JobGroups, KeyPattern, Listed, MessageFilter, Selection, Store, Timers,
    all_controls,
};
use noex_gen_server::StoreError;
use serde::Deserialize;
use serde_json::{Value, json};

use super::messages::{Listing, PAGE_SIZE, position, row, row_with_steps};

/// The time after which a request reads no further page of the store.
const SCAN_TIME: Duration = Duration::from_secs(1);

/// How many groups one answer has. The client adds up those of all answers.
const GROUPS_MAX: usize = 2_000;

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
    DiscardSilently,
}

/// Returns the filter for a change, which must name one message or follow a count.
pub(super) fn filter_to_change(conditions: &Conditions) -> Result<MessageFilter, StoreError> {
    if conditions.after.is_some() || (conditions.id.is_none() && conditions.up_to.is_none()) {
        let hint = "give the `id` of a message or the `up_to` of a count, and no `after`";
        return Err(StoreError::Codec(hint.into()));
    }
    conditions.filter(KeyPattern::shown)
}

pub(super) async fn list(store: Store, conditions: Conditions) -> Result<Value, StoreError> {
    let filter = conditions.filter(KeyPattern::shown)?;
    let selection = Selection::new(store.backend().auxiliary(), &filter).await?;
    let after = position(conditions.after.as_deref())?;
    let mut pages = selection.pages(after).within(SCAN_TIME);
    let show = match conditions.job {
        Some(_) => row_with_steps,
        None => row,
    };
    let rows = pages.list(PAGE_SIZE, show).await?;
    Ok(json!({ "rows": rows, "next": pages.rest() }))
}

pub(super) async fn count(store: Store, conditions: Conditions) -> Result<Value, StoreError> {
    let filter = conditions.filter(KeyPattern::shown)?;
    let selection = Selection::new(store.backend().auxiliary(), &filter).await?;
    let after = position(conditions.after.as_deref())?;
    let mut pages = selection.pages(after).within(SCAN_TIME);
    let tally = pages.count().await?;
    let next = pages.rest();
    let mut answer = json!({ "count": tally.count, "parked": tally.parked, "up_to": tally.newest, "next": next });
    if tally.owners > 0 {
        answer["owners"] = tally.owners.into();
    }
    if let Some(time) = tally.safe_until {
        answer["safe_until"] = time.as_millis().into();
    }
    Ok(answer)
}

/// Returns the largest groups among the next jobs.
pub(super) async fn groups(store: Store, grouping: Grouping) -> Result<Value, StoreError> {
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
    let after = position(grouping.after.as_deref())?;
    let mut pages = selection.pages(after).within(SCAN_TIME);
    pages.count_in(&mut groups).await?;
    let groups = groups.take_largest(GROUPS_MAX);
    let names = Vec::from_iter(groups.iter().map(|(name, _)| &**name));
    let paused = controls.unwrap_or_default().paused_among(&names);
    Ok(json!({ "groups": groups, "paused": paused, "next": pages.rest() }))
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
    let rows = Vec::from_iter(page.iter().map(|(to, timer)| row(&Listed::new(to, timer))));
    Ok(json!({ "rows": rows, "next": has_more.then_some(next) }))
}

/// Returns the number of messages that were changed.
pub(super) async fn change(
    node: LocalNode,
    filter: MessageFilter,
    action: Change,
) -> Result<u64, StoreError> {
    let store = Store::of(&node)?;
    // A key is shown as it was entered.
    let messages = filter.to_string().replace(char::is_control, "?");
    report!(
        info, node, EventKind::OperatorAction, ?action, %messages,
        "action on messages requested through the dashboard"
    );
    match action {
        Change::Park => store.park_messages(&filter).await,
        Change::Retry => store.retry_messages(&filter).await,
        Change::RetryNow => store.retry_messages_now(&filter).await,
        Change::Discard => store.discard_messages(&filter).await,
        Change::DiscardSilently => store.discard_messages_silently(&filter).await,
    }
}
