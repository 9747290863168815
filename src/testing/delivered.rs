//! `delivered`: waits until the durable messages are handled.

use std::fmt::Write;
use std::time::Duration;

use noex_core::LocalNode;
use noex_durable::backend::auxiliary::JOB_KINDS;
use noex_durable::backend::auxiliary_tables::{AuxiliaryTables, Backlog, MessageList};
use noex_durable::backend::{BackendError, StoredTime};
use noex_gen_server::durable::store_time;
use tokio::time::{Instant, sleep};

use crate::store::Store;

/// How long [`delivered`] waits at most, and how often it asks the store.
const TIMEOUT: Duration = Duration::from_mins(5);
const INTERVAL: Duration = Duration::from_millis(20);

/// The maximum number of messages of one kind that a failure lists.
const LISTED_MAX: usize = 10;

/// What a failure says after its list.
const ADVICE: &str = "\
`quiet` and `delivered` wait for all retries. If a mock fails on purpose, either:
  - let it recover before this wait;
  - sleep for as long as the outage should last, and check the state without this wait;
  - or run the test with `testing::explore`, where `quiet` waits until a job gives up.
Hours of retries take processor time, so give such a job a short `give_up_after` in tests.";

/// Waits until all durable messages and all due timers have been handled and committed. This
/// includes any messages that their handlers send, as well as all jobs and their results.
///
/// <span class="stab portability">Requires the `testing` feature</span>
///
/// In new code, prefer [`quiet`](super::quiet), which does the same thing but also works in
/// `explore`.
///
/// This function waits for a failed message that is being retried, but not for a parked message or
/// a timer that is not due yet. It queries the current node's store, so either call it from a
/// scenario passed to [`crash_at_each_commit`](super::crash_at_each_commit), or use
/// [`run_on`](super::TestCluster::run_on) to call it on a node that has a store.
///
/// # Panics
/// Panics if the current node has no store, or if messages are still pending after five minutes.
/// The panic message lists the receivers and errors of the pending messages, and explains how to
/// test a longer outage.
pub async fn delivered() {
    let node = LocalNode::current()
        .expect("`delivered` runs on a node: use `net.run_on(name, delivered())`");
    let store = Store::of(&node).expect("`delivered` runs on a node that has opened its store");
    let tables = store.backend().auxiliary();
    let began = Instant::now();
    loop {
        if is_delivered(tables, &node).await == Ok(true) {
            return;
        }
        if began.elapsed() >= TIMEOUT {
            let now = StoredTime::ceil(store_time(&node));
            let left = describe(tables, now)
                .await
                .unwrap_or_else(|error| format!(" the store has failed: {error}"));
            panic!("messages are not delivered after {TIMEOUT:?}:{left}\n{ADVICE}");
        }
        sleep(INTERVAL).await;
    }
}

async fn is_delivered(
    tables: &dyn AuxiliaryTables,
    node: &LocalNode,
) -> Result<bool, BackendError> {
    // A job or a timer that is stored during a request is due after the time in that request. So
    // this one asks for all rows, and the clock is read afterwards.
    let all = tables.backlog(Backlog::ANY_TIME).await?;
    let now = StoredTime::ceil(store_time(node));
    if all.iter().all(|backlog| backlog.waiting == 0) {
        return Ok(true);
    }
    for backlog in &all {
        if let Some(oldest) = backlog.oldest
            && (oldest <= now || backlog.kind.starts_with(JOB_KINDS))
        {
            return Ok(false);
        }
    }

    // The rest are later timers, or messages from a node whose clock is ahead. Such a message is
    // either still due, or its handler has changed the rows.
    let due = tables.backlog(now).await?;
    if due.iter().any(|backlog| backlog.waiting > 0) {
        return Ok(false);
    }
    Ok(tables.backlog(Backlog::ANY_TIME).await? == all)
}

async fn describe(tables: &dyn AuxiliaryTables, now: StoredTime) -> Result<String, BackendError> {
    let mut text = String::new();
    let backlog = tables.backlog(now).await?;
    for Backlog { kind, waiting, .. } in backlog.into_iter().filter(|backlog| backlog.waiting > 0) {
        let _infallible = write!(text, "\n  {waiting} for `{kind}`");

        let list = MessageList {
            kind,
            is_parked_only: false,
            after: None,
        };
        let all = tables.list_messages(&list).await?;
        let due = all
            .iter()
            .filter(|(_, message)| message.due.is_due_by(now) || message.failures > 0);
        for (to, message) in due.take(LISTED_MAX) {
            let _infallible = write!(text, "\n    to {:?}", to.key.key);
            if let Some(error) = &message.error {
                let _infallible = write!(text, ", failed {} times: {error}", message.failures);
            } else {
                text.push_str(", not tried: no node hosts it, or an earlier message has failed");
            }
        }
    }
    Ok(text)
}
