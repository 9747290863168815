//! Shows on a terminal how many rows a tool has read.
//!
//! The count belongs to the process, like the terminal. So it covers every command, including the
//! rows that a single request skips or sums up.

use std::io::{IsTerminal, Write, stderr};
use std::sync::OnceLock;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The least distance between two lines. Time alone would also print lines into an idle pager.
const ROWS_PER_LINE: u64 = 20_000;
const INTERVAL: Duration = Duration::from_secs(2);

/// It is never set in a node.
static PROGRESS: OnceLock<Mutex<Progress>> = OnceLock::new();

#[derive(Default)]
struct Progress {
    rows: u64,
    printed_rows: u64,
    printed_at: Option<Instant>,
}

pub(crate) fn show_progress() {
    if stderr().is_terminal() {
        PROGRESS.get_or_init(Mutex::default);
    }
}

/// Records that a statement has read this many rows.
pub(crate) fn add_rows(count: usize) {
    let Some(progress) = PROGRESS.get() else {
        return;
    };
    let mut progress = progress.lock();
    progress.rows += count as u64;

    let rows = progress.rows;
    let has_paused = progress
        .printed_at
        .is_none_or(|time| time.elapsed() >= INTERVAL);
    if has_paused && rows >= progress.printed_rows + ROWS_PER_LINE {
        progress.printed_rows = rows;
        progress.printed_at = Some(Instant::now());
        let _the_command_matters_more = writeln!(stderr(), "noex: read about {rows} rows so far");
    }
}
