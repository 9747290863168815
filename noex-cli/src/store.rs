//! `noex store copy`, `backup`, `migrate`, `patches` and `keep-primary`, and what they print.

use std::cell::Cell;
use std::error::Error;
use std::io::{Write, stderr};
use std::process::ExitCode;

use noex_store::{CopyError, Progress, Step};
use tokio::runtime::Builder;

use crate::output::print_line;

/// A line is printed after each tenth of the states, and at least after this many.
const STATES_PER_LINE_MAX: u64 = 100_000;

pub(crate) fn run(
    copy: impl AsyncFnOnce(&dyn Fn(Progress)) -> Result<u64, CopyError>,
) -> Result<(), Box<dyn Error>> {
    let printed = Cell::new(None);
    let report = |progress: Progress| {
        let Progress { done, total, .. } = progress;
        let line = done / (total / 10).clamp(1, STATES_PER_LINE_MAX);
        let line = Some((progress.step, line));
        let previous = printed.replace(line);
        let is_due = previous != line || done == total;
        let text = match progress.step {
            Step::CopyingAuxiliary => {
                format!("copied {done} rows of receipts, messages, logs and views")
            }
            Step::Copying if is_due => format!("copied {done} of {total} states"),
            Step::Comparing if is_due => format!("compared {done} of {total} states"),
            Step::Copying | Step::Comparing => return,
        };
        let _the_copy_matters_more = writeln!(stderr(), "{text}");
    };

    let runtime = Builder::new_current_thread().enable_all().build()?;
    let count = runtime.block_on(Box::pin(copy(&report)))?;
    print_line(&format!("done: both stores have the same {count} states"))?;
    Ok(())
}

pub(crate) fn migrate(url: &str, roles: &[String], is_dry_run: bool) -> Result<(), Box<dyn Error>> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let text = runtime.block_on(Box::pin(noex_store::migrate(url, roles, is_dry_run)))?;
    if text.is_empty() {
        // A script can tell by the empty output that there is no SQL.
        writeln!(stderr(), "nothing to do: the tables are up to date")?;
    } else if is_dry_run {
        print_line(&format!("-- Run this in one transaction.\n{text}"))?;
    } else {
        print_line(&format!("done: {text}"))?;
    }
    Ok(())
}

pub(crate) fn set_patches(url: &str, are_on: bool) -> Result<(), Box<dyn Error>> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(Box::pin(noex_store::set_patches(url, are_on)))?;
    let switch = if are_on { "on" } else { "off" };
    print_line(&format!("done: patches are {switch}"))?;
    Ok(())
}

pub(crate) fn keep_primary(url: &str) -> Result<ExitCode, Box<dyn Error>> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let Some(host) = runtime.block_on(Box::pin(noex_store::keep_primary(url)))? else {
        writeln!(stderr(), "nothing to do: found no promoted standby")?;
        return Ok(ExitCode::FAILURE);
    };
    print_line(&format!(
        "done: nodes continue on {host}; stop the other server, or remove it from the address, \
         because nodes move to it if {host} fails"
    ))?;
    Ok(ExitCode::SUCCESS)
}
