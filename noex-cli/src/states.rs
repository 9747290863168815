//! `noex store list` and `noex store show`: print stored states, one page at a time.

use std::error::Error;
use std::io::{self, BufWriter, ErrorKind, StdoutLock, Write, stderr, stdout};
use std::process::ExitCode;

use noex_core::codec::encode_value;
use noex_durable::backend::pages::{Pages, Rows};
use noex_durable::backend::{Key, Row, StateInfo, StoredTime};
use noex_durable::job_function_of;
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
        let rows = noex_store::open_to_read(store).await?;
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

/// Returns the kinds that have states: all of them, or only the `wanted` one.
async fn kinds(rows: &dyn Rows, wanted: Option<String>) -> Outcome<Vec<String>> {
    let mut kinds = rows.kinds_with_states().await?;
    kinds.retain(|kind| wanted.as_ref().is_none_or(|wanted| wanted == kind));
    Ok(kinds)
}

/// Returns the keys that `text` can stand for: its value as JSON, and then the text itself.
pub(crate) fn readings(text: &str) -> impl Iterator<Item = Value> {
    serde_json::from_str(text).into_iter().chain([text.into()])
}

/// Returns the state with the key that is written as `text`.
pub(crate) async fn find(rows: &dyn Rows, kind: &str, text: &str) -> Outcome<Option<Row>> {
    if kinds(rows, Some(kind.into())).await?.is_empty() {
        return Ok(None);
    }
    for key in readings(text) {
        if let Some(row) = find_key(rows, kind, &key).await? {
            return Ok(Some(row));
        }
    }
    Ok(None)
}

async fn find_key(rows: &dyn Rows, kind: &str, wanted: &Value) -> Outcome<Option<Row>> {
    let read = async |key| -> Outcome<Option<Row>> {
        let kind = kind.into();
        Ok(rows.read_existing(&[Key { kind, key }]).await?.pop())
    };
    if let Ok(bytes) = encode_value(wanted)
        && json::of(&bytes) == *wanted
        && let Some(row) = read(bytes[..].into()).await?
    {
        return Ok(Some(row));
    }
    // JSON does not tell the bytes of every key, such as the width of a float.
    let mut pages = Pages::new(kind);
    while let Some(page) = pages.next_listed(rows).await? {
        if let Some(state) = page
            .into_iter()
            .find(|state| json::of(&state.key.0) == *wanted)
        {
            return read(state.key).await;
        }
    }
    Ok(None)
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
