//! `noex store messages` and `parked`: print the messages that wait in a store.

use std::collections::BTreeSet;
use std::io::{Write, stderr};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use noex_durable::backend::StoredTime;
use noex_durable::backend::pages::Rows;
use noex_durable::{Listed, Selection, Tally};
use noex_durable::{
    MessageFilter, MessageRef, MessageSource, MessageStatus, Timers, job_function_of,
};
use serde::Serialize;
use serde_json::{Value, json};

use crate::json;
use crate::states::{Outcome, Output, run};
use crate::text::harmless;

/// Which messages to print, and how.
pub(crate) struct Query {
    /// `None` stands for all kinds.
    pub(crate) kind: Option<String>,
    /// Returns the filter for a kind.
    pub(crate) filter: Box<dyn Fn(&str) -> MessageFilter>,
    /// Whether to print a count for each kind instead of its messages.
    pub(crate) is_count: bool,
}

/// Prints the messages that the query selects.
pub(crate) fn list(store: &str, query: &Query) -> Outcome<ExitCode> {
    run(store, "no message is selected", async |rows, out| {
        let Some(kind) = &query.kind else {
            let mut count = 0;
            for kind in kinds(rows).await? {
                count += print_kind(rows, out, query, &kind).await?;
            }
            return Ok(count > 0);
        };
        if print_kind(rows, out, query, kind).await? > 0 {
            return Ok(true);
        }
        let reason = unknown_kind(rows, kind)
            .await?
            .unwrap_or_else(|| no_match(&(query.filter)(kind)));
        let _the_exit_code_tells = writeln!(stderr(), "noex: {}", harmless(&reason));
        Ok(false)
    })
}

/// Prints the parked messages of `kind`, or else of all kinds.
pub(crate) fn parked(store: &str, kind: Option<&str>) -> Outcome<ExitCode> {
    let missing = "no server of this kind has a state or a message that is due; `noex store parked \
                   STORE` prints the parked messages of all kinds";
    run(store, missing, async |rows, out| {
        // A time of 0 leaves out the timers that have not failed.
        let mut kinds = rows.auxiliary().backlog(StoredTime::ZERO).await?;
        kinds.retain(|backlog| kind.is_none_or(|wanted| *wanted == *backlog.kind));
        for backlog in kinds.iter().filter(|backlog| backlog.parked > 0) {
            print_lines(rows, out, &MessageFilter::new(&backlog.kind).parked()).await?;
        }
        match kind {
            Some(kind) if kinds.is_empty() => {
                let with_states = rows.kinds_with_states().await?;
                Ok(with_states.iter().any(|stored| stored == kind))
            }
            Some(_) | None => Ok(true),
        }
    })
}

/// Prints the timers of `kind`, or else of all kinds, that ring `within` this time.
pub(crate) fn timers(
    store: &str,
    kind: Option<&str>,
    within: Option<Duration>,
) -> Outcome<ExitCode> {
    let until = within.map_or(StoredTime::MAX, |time| now() + time);
    run(store, "no such timer is set", async |rows, out| {
        warn_of_unknown_kind(rows, kind).await?;
        let mut kinds = rows.kinds_with_states().await?;
        kinds.retain(|known| {
            job_function_of(known).is_none() && kind.is_none_or(|wanted| wanted == known)
        });
        for kind in kinds {
            let mut timers = Timers::first();
            while let Some(page) = timers.next(rows.auxiliary(), &kind, until).await? {
                for (server, timer) in &page {
                    out.write(&Line::with_last_run(&Listed::new(server, timer)))?;
                }
            }
        }
        Ok(out.has_printed)
    })
}

/// Returns the answer for a kind that has neither states nor messages, or else `None`.
pub(crate) async fn unknown_kind(rows: &dyn Rows, kind: &str) -> Outcome<Option<String>> {
    let known = Vec::from_iter(kinds(rows).await?);
    if known.iter().any(|known| known == kind) {
        return Ok(None);
    }
    Ok(Some(format!(
        "the store has nothing of the kind {kind:?}; its kinds are {known:?}"
    )))
}

/// Prints that answer, so that a misspelt kind is not taken for one that has nothing to show.
pub(crate) async fn warn_of_unknown_kind(rows: &dyn Rows, kind: Option<&str>) -> Outcome<()> {
    if let Some(kind) = kind
        && let Some(hint) = unknown_kind(rows, kind).await?
    {
        let _the_exit_code_tells = writeln!(stderr(), "noex: {}", harmless(&hint));
    }
    Ok(())
}

pub(crate) fn no_match(filter: &MessageFilter) -> String {
    let hint = if filter.has_error() {
        "`noex store jobs STORE --by error` prints the errors. Give a whole one, without the \
         backslashes of JSON."
    } else {
        "`noex store messages STORE KIND` prints the keys, senders and casts of those that wait."
    };
    format!("no message has all of these: {filter}\n{hint}")
}

/// Returns the time of this machine.
#[expect(
    clippy::disallowed_methods,
    reason = "the stored times are those of wall clocks"
)]
pub(crate) fn now() -> StoredTime {
    let time = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    StoredTime::ceil(time.unwrap_or_default())
}

/// Returns the kinds that have a state, a message or a job.
pub(crate) async fn kinds(rows: &dyn Rows) -> Outcome<BTreeSet<String>> {
    let mut kinds = BTreeSet::from_iter(rows.kinds_with_states().await?);
    // This leaves out the timers that are not due, but their servers have states.
    for backlog in rows.auxiliary().backlog(now()).await? {
        kinds.insert((*backlog.kind).into());
    }
    Ok(kinds)
}

/// Returns the number of selected messages.
pub(crate) async fn print_kind(
    rows: &dyn Rows,
    out: &mut Output,
    query: &Query,
    kind: &str,
) -> Outcome<u64> {
    let filter = (query.filter)(kind);
    if !query.is_count {
        return print_lines(rows, out, &filter).await;
    }
    let selection = Selection::new(rows.auxiliary(), &filter).await?;
    let Tally { count, parked, .. } = selection.count().await?;
    if count > 0 || query.kind.is_some() {
        out.write(&json!({ "kind": kind, "count": count, "parked": parked }))?;
    }
    Ok(count)
}

/// Returns the number of lines.
pub(crate) async fn print_lines(
    rows: &dyn Rows,
    out: &mut Output,
    filter: &MessageFilter,
) -> Outcome<u64> {
    let selection = Selection::new(rows.auxiliary(), filter).await?;
    let mut count = 0;
    let mut pages = selection.pages(None);
    while let Some(page) = pages.next().await? {
        for (receiver, message) in page {
            let listed = Listed::read(rows.auxiliary(), &receiver, &message).await?;
            out.write(&Line::new(&listed))?;
            count += 1;
        }
    }
    Ok(count)
}

/// A message, a timer or a job.
#[derive(Serialize)]
pub(crate) struct Line<'a> {
    kind: &'a str,
    key: Value,
    id: &'a MessageRef,
    #[serde(flatten)]
    source: Value,
    /// The schedule of a recurring timer.
    #[serde(skip_serializing_if = "Option::is_none")]
    every: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_run: Option<StoredTime>,
    /// In milliseconds since 1970.
    since: u64,
    parked: bool,
    /// The time of the next attempt after a failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_at: Option<StoredTime>,
    failures: u32,
    error: Option<&'a str>,
    cast: Value,
    #[serde(flatten)]
    job: Option<JobFields>,
}

#[derive(Serialize)]
struct JobFields {
    job: String,
    running: bool,
    attempt: u32,
    steps: Vec<Value>,
}

impl<'a> Line<'a> {
    pub(crate) fn with_last_run(listed: &'a Listed) -> Self {
        Self {
            last_run: listed.last_run,
            ..Self::new(listed)
        }
    }

    pub(crate) fn new(listed: &'a Listed) -> Self {
        let waiting = &listed.message;
        Self {
            kind: &waiting.receiver.kind,
            key: json::of(&waiting.receiver.key.0),
            id: &listed.id,
            source: match &waiting.source {
                MessageSource::Timer(name) => json!({ "timer": name }),
                MessageSource::Sender(sender) => {
                    json!({ "sender": { "kind": sender.kind, "key": json::of(&sender.key.0) } })
                }
                _of_a_later_release => json!({}),
            },
            every: waiting.every.as_ref().map(ToString::to_string),
            last_run: None,
            since: listed.since.as_millis(),
            parked: waiting.status == MessageStatus::Parked,
            retry_at: listed.retry_at,
            failures: waiting.failures,
            error: waiting.error.as_deref(),
            cast: listed.cast(),
            job: waiting.job.as_ref().map(|job| JobFields {
                job: job.id.to_string(),
                running: waiting.status == MessageStatus::Running,
                attempt: job.attempt,
                steps: listed.steps(),
            }),
        }
    }
}
