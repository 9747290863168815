//! `noex store show` with a key, and `noex store log`: print what the store has for one server.

use std::io::{Write, stderr};
use std::process::ExitCode;

use noex_durable::backend::auxiliary_tables::{LogPosition, LogRead, PAGE_ROWS};
use noex_durable::backend::pages::Rows;
use noex_durable::backend::{Key, NO_LEASE, Row};
use noex_durable::{Details, KeyPattern, Listed};
use serde::Serialize;
use serde_json::{Value, json};

use crate::states::{NO_STATE, Outcome, find, run};
use crate::text::harmless;
use crate::{json, messages, states};

/// Prints the state, the view, the newest entries of the log, and the timers and messages.
pub(crate) fn show(store: &str, kind: &str, key: &str) -> Outcome<ExitCode> {
    run(store, NO_STATE, async |rows, out| {
        let Some((key, row)) = locate(rows, kind, key).await? else {
            return Ok(false);
        };

        // A role may have the right to read only the states.
        let details = Details::read(rows.auxiliary(), &key, None)
            .await
            .inspect_err(|error| {
                let hint = "noex: the view, the log and the messages can't be read";
                let error = harmless(&error.to_string());
                let _the_state_matters_more = writeln!(stderr(), "{hint}: {error}");
            });

        let state = match &row {
            Some(row) => Head::State(states::Line::of_row(row)),
            None => Head::NoState {
                kind,
                key: json::of(&key.key.0),
            },
        };
        let details = details.as_ref().ok();
        let waiting = details.iter().flat_map(|details| &details.waiting);
        let waiting = Vec::from_iter(waiting.map(|row| Listed::new(&key, row)));
        let details = details.map(|details| Tail::new(details, &waiting));
        out.write(&Line { state, details })?;
        Ok(true)
    })
}

/// Prints the entries of a log, the oldest one first.
pub(crate) fn log(store: &str, kind: &str, key: &str) -> Outcome<ExitCode> {
    run(store, NO_STATE, async |rows, out| {
        let Some((key, _)) = locate(rows, kind, key).await? else {
            return Ok(false);
        };
        let mut reads = [LogRead {
            key,
            from: LogPosition::After(0),
            limit: PAGE_ROWS,
        }];
        while let Some(page) = rows.auxiliary().entries(NO_LEASE, &reads).await?.pop()
            && let Some((last, _)) = page.entries.last()
        {
            reads[0].from = LogPosition::After(*last);
            for (number, data) in &page.entries {
                out.write(&Entry::new(*number, data))?;
            }
        }
        Ok(true)
    })
}

/// Returns the key that `text` stands for, and its state. Messages can wait for a server that has
/// no state.
async fn locate(rows: &dyn Rows, kind: &str, text: &str) -> Outcome<Option<(Key, Option<Row>)>> {
    let pattern = KeyPattern::written(text);
    if let Some(row) = find(rows, kind, &pattern, false).await? {
        return Ok(Some((row.key.clone(), Some(row))));
    }
    for reading in pattern.readings() {
        let key = Key {
            kind: kind.into(),
            key: reading.clone(),
        };
        let details = Details::read(rows.auxiliary(), &key, None).await;
        if details.is_ok_and(|details| !details.is_empty()) {
            return Ok(Some((key, None)));
        }
    }
    Ok(None)
}

#[derive(Serialize)]
struct Line<'a> {
    #[serde(flatten)]
    state: Head<'a>,
    #[serde(flatten)]
    details: Option<Tail<'a>>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Head<'a> {
    State(states::Line<'a>),
    NoState { kind: &'a str, key: Value },
}

#[derive(Serialize)]
struct Tail<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    view: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    log: Option<Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    waiting: Vec<messages::Line<'a>>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    more_waiting: bool,
}

impl<'a> Tail<'a> {
    fn new(details: &Details, waiting: &'a [Listed]) -> Self {
        let Details { view, log, .. } = details;
        let parse = |text: &str| serde_json::from_str(text).unwrap_or_else(|_too_deep| text.into());
        let log = if details.has_log() {
            let entries = log.entries.iter().rev();
            let newest = Vec::from_iter(entries.map(|(number, data)| Entry::new(*number, data)));
            Some(json!({ "first": log.first, "next": log.next, "newest": newest }))
        } else {
            None
        };
        Self {
            view: view.as_ref().map(|view| parse(&view.json)),
            log,
            waiting: waiting.iter().map(messages::Line::new).collect(),
            more_waiting: details.has_more_waiting,
        }
    }
}

#[derive(Serialize)]
struct Entry {
    number: u64,
    entry: Value,
}

impl Entry {
    fn new(number: u64, data: &[u8]) -> Self {
        let entry = json::of(data);
        Self { number, entry }
    }
}
