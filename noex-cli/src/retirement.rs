//! `noex store delete KIND --all`: removes all that the store has for a type.

use std::io::{IsTerminal, Write, stderr};
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::Duration;

use noex_durable::backend::pages::BackendRows;
use noex_durable::{Operator, RecordedShapes};
use noex_store::{Amounts, Retirement, RetirementError};
use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;

use crate::change::{announce, confirm, operator};
use crate::deletion::{check_kind, print_list};
use crate::output::print_line;
use crate::states::Outcome;
use crate::text::harmless;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// A type with fewer rows needs no progress.
const PROGRESS_ROWS_MIN: u64 = 1_000;

const LASTING: [&str; 3] = [
    "the messages that it has sent to other types",
    "the keys, for up to a day",
    "old bytes on the disk and in backups, until they are overwritten",
];

pub(crate) fn run(store: &str, kind: &str, is_confirmed: bool) -> Outcome<ExitCode> {
    check_kind(kind)?;
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let retirement = runtime
        .block_on(Box::pin(Retirement::open(store, kind)))
        .map_err(|error| unchanged(&error))?;

    let backend = retirement.backend();
    let mut operator = operator(&*backend);
    let outcome = retire(&runtime, &retirement, &mut operator, kind, is_confirmed);
    runtime.block_on(operator.close());
    outcome
}

fn retire(
    runtime: &Runtime,
    retirement: &Retirement,
    operator: &mut Operator<'_>,
    kind: &str,
    is_confirmed: bool,
) -> Outcome<ExitCode> {
    let name = harmless(kind);
    let counted = progress(|rows| format!("counted {rows} rows so far"));
    let found = runtime
        .block_on(retirement.count(&counted))
        .map_err(|error| unchanged(&error))?;
    let rows = BackendRows(retirement.backend());
    let shapes = runtime
        .block_on(RecordedShapes::read(&rows, Some(kind)))?
        .pop();
    if found.total() == 0 && shapes.is_none() {
        writeln!(
            stderr(),
            "noex: the store has nothing of the kind {kind:?}; `noex store usage` lists its types"
        )?;
        return Ok(ExitCode::FAILURE);
    }

    let mut lines = lines(&found);
    if shapes.is_some() {
        lines.push("its recorded shapes".into());
    }
    print_list(&format!("to remove for all of {name}:"), &lines)?;
    print_list("to stay:", &LASTING.map(String::from))?;
    confirm(is_confirmed, "delete the whole type permanently")?;

    runtime.block_on(announce(operator, format!("delete all of {kind}")));
    let deleted = progress(|rows| format!("deleted {rows} of {} rows", found.total()));
    runtime
        .block_on(retirement.delete(&deleted))
        .map_err(|error| {
            format!("{error}\nA part may be removed. Run this command again to remove the rest.")
        })?;
    // The shapes go last, because they protect the states for as long as any is left.
    if let Some(shapes) = shapes {
        runtime.block_on(shapes.delete(operator))?;
    }
    print_line(&format!("all of {name} is deleted"))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns a function that adds up rows, and shows their number if standard error is a terminal.
fn progress(describe: impl Fn(u64) -> String + Sync) -> impl Fn(u64) + Sync {
    let is_terminal = stderr().is_terminal();
    let state = Mutex::new((0, Instant::now()));
    move |more| {
        let (rows, next_line) = &mut *state.lock().expect("printing does not panic");
        *rows += more;
        if is_terminal && *rows >= PROGRESS_ROWS_MIN && Instant::now() >= *next_line {
            *next_line = Instant::now() + PROGRESS_INTERVAL;
            let _the_deletion_matters_more = writeln!(stderr(), "noex: {}", describe(*rows));
        }
    }
}

fn unchanged(error: &RetirementError) -> String {
    format!("nothing was changed: {error}")
}

fn lines(amounts: &Amounts) -> Vec<String> {
    let mut lines = Vec::new();
    for (what, count) in [
        ("states", amounts.states),
        ("views", amounts.views),
        ("log entries", amounts.entries),
        ("positions of trimmed or deleted logs", amounts.trims),
        ("timers and messages", amounts.messages),
        ("rows of jobs and their queues", amounts.job_rows),
        ("stored replies and job summaries", amounts.receipts),
    ] {
        if count > 0 {
            lines.push(format!("{what}: {count}"));
        }
    }
    lines
}
