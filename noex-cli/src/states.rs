//! `noex store list` and `noex store show`: print stored states, one page at a time.

use std::error::Error;
use std::io::{self, BufWriter, ErrorKind, StdoutLock, Write, stderr, stdout};
use std::process::ExitCode;

use noex_core::id::EncodedKey;
use noex_durable::backend::pages::{Pages, Rows};
use noex_durable::backend::{Key, Row, StateInfo, StoredTime, is_state};
use noex_durable::{KeyPattern, job_function_of};
use serde::Serialize;
use serde_json::Value;
use tokio::runtime::Builder;

use crate::json;

pub(crate) type Outcome<T> = Result<T, Box<dyn Error>>;

pub(crate) const NO_STATE: &str = "no such state; `noex store list` prints the kinds and the keys";

/// Prints the states of `kind`, or else all states, without their data.
pub(crate) fn list(store: &str, kind: Option<String>) -> Outcome<ExitCode> {
    run(store, NO_STATE, async |rows, out| {
        let is_whole_store = kind.is_none();
        for kind in kinds(rows, kind).await? {
            // The state of a queue of jobs has no contents.
            if is_whole_store && job_function_of(&kind).is_some() {
                continue;
            }
            let mut pages = Pages::new(&kind);
            while let Some(page) = pages.next_listed(rows).await? {
                for state in &page {
                    out.write(&Line::new(&kind, state))?;
                }
            }
        }
        Ok(is_whole_store || out.has_printed)
    })
}

/// Prints all states of `kind`.
pub(crate) fn show(store: &str, kind: &str) -> Outcome<ExitCode> {
    run(store, NO_STATE, async |rows, out| {
        for kind in kinds(rows, Some(kind.into())).await? {
            let mut pages = Pages::new(&kind);
            while let Some(page) = pages.next(rows).await? {
                for row in &page {
                    out.write(&Line::of_row(row))?;
                }
            }
        }
        Ok(out.has_printed)
    })
}

/// Prints how much room each type takes.
pub(crate) fn usage(store: &str) -> Outcome<ExitCode> {
    run(store, NO_STATE, async |rows, out| {
        for line in rows.usage().await?.lines() {
            out.write(&line)?;
        }
        Ok(true)
    })
}

/// Runs `print`, which returns `false` if it has not found what the arguments name. The error
/// message is then `missing`.
pub(crate) fn run(
    store: &str,
    missing: &str,
    print: impl AsyncFnOnce(&dyn Rows, &mut Output) -> Outcome<bool>,
) -> Outcome<ExitCode> {
    let mut out = Output {
        lines: BufWriter::new(stdout().lock()),
        has_printed: false,
    };

    let runtime = Builder::new_current_thread().enable_all().build()?;
    let printed: Outcome<bool> = runtime.block_on(Box::pin(async {
        let rows = noex_store::open_to_print(store).await?;
        let is_found = print(&*rows, &mut out).await?;
        out.lines.flush()?;
        Ok(is_found)
    }));

    let is_closed = |error: &io::Error| error.kind() == ErrorKind::BrokenPipe;
    match printed {
        Ok(true) => Ok(ExitCode::SUCCESS),
        Ok(false) => {
            let _the_exit_code_tells = writeln!(stderr(), "noex: {missing}");
            Ok(ExitCode::FAILURE)
        }
        // A reader such as `head` has all that it wants.
        Err(error) if error.downcast_ref().is_some_and(is_closed) => Ok(ExitCode::SUCCESS),
        Err(error) => Err(error),
    }
}

/// Returns the kinds that have states or tombstones: all of them, or only the `wanted` one.
async fn kinds(rows: &dyn Rows, wanted: Option<String>) -> Outcome<Vec<String>> {
    let mut kinds = rows.kinds().await?;
    kinds.retain(|kind| is_state(kind));
    kinds.retain(|kind| wanted.as_ref().is_none_or(|wanted| wanted == kind));
    Ok(kinds)
}

/// Returns the state with this `key`. Unless it is found `to_change` it, the order of the fields
/// of a struct may be guessed.
pub(crate) async fn find(
    rows: &dyn Rows,
    kind: &str,
    key: &KeyPattern,
    to_change: bool,
) -> Outcome<Option<Row>> {
    if kinds(rows, Some(kind.into())).await?.is_empty() {
        return Ok(None);
    }
    let read = async |keys: Vec<EncodedKey>| -> Outcome<Vec<Row>> {
        let mut found = Vec::new();
        for key in keys {
            let kind = kind.into();
            found.extend(rows.read_existing(&[Key { kind, key }]).await?);
        }
        Ok(found)
    };
    // Text that is JSON only stands for itself if no key has its value.
    let text = key.to_string();
    let is_json = serde_json::from_str::<Value>(&text).is_ok();
    let is_literal = |key: &EncodedKey| is_json && json::of(&key.0) == text;
    let (literal, readings): (Vec<_>, Vec<_>) =
        key.readings().iter().cloned().partition(is_literal);
    if let Some(row) = read(readings).await?.into_iter().next() {
        return Ok(Some(row));
    }
    let mut pages = Pages::new(kind);
    while let Some(page) = pages.next_listed(rows).await? {
        let mut keys = page.into_iter().map(|state| state.key);
        if let Some(stored) = keys.find(|stored| key.matches(stored) && !is_literal(stored)) {
            return Ok(read(vec![stored]).await?.pop());
        }
    }
    if let Some(row) = read(literal).await?.pop() {
        return Ok(Some(row));
    }

    let mut found = read(key.guesses()).await?;
    if found.is_empty() {
        return Ok(None);
    }
    let keys = Vec::from_iter(found.iter().map(|row| format!("{:?}", row.key.key)));
    let hint = format!(
        "a stored key has no names of fields; this may be {}",
        keys.join(" or ")
    );
    if to_change || found.len() > 1 {
        return Err(format!("{hint}; give the key in that form").into());
    }
    let _the_state_matters_more = writeln!(stderr(), "noex: {hint}");
    Ok(found.pop())
}

pub(crate) struct Output {
    lines: BufWriter<StdoutLock<'static>>,
    pub(crate) has_printed: bool,
}

impl Output {
    pub(crate) fn write(&mut self, line: &impl Serialize) -> io::Result<()> {
        self.has_printed = true;
        json::write_line(&mut self.lines, line)
    }
}

#[derive(Serialize)]
pub(crate) struct Line<'a> {
    kind: &'a str,
    key: Value,
    format: u32,
    version: u64,
    size: usize,
    /// In milliseconds since 1970.
    alarm: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<Value>,
}

impl<'a> Line<'a> {
    pub(crate) fn of_row(row: &'a Row) -> Self {
        Self {
            state: row.data.as_deref().map(json::of),
            ..Self::new(&row.key.kind, &row.info())
        }
    }

    fn new(kind: &'a str, state: &StateInfo) -> Self {
        Self {
            kind,
            key: json::of(&state.key.0),
            format: state.format,
            version: state.version,
            size: state.size,
            alarm: state.due.map(StoredTime::as_millis),
            state: None,
        }
    }
}
