//! `noex store jobs`: prints the jobs in a store, or their number for each function, error or key.

use std::collections::BTreeMap;
use std::process::ExitCode;

use noex_durable::backend::auxiliary_tables::Backlog;
use noex_durable::backend::pages::Rows;
use noex_durable::{JobGroup, JobGroups, Selection, all_controls, job_function_of};
use serde::Serialize;
use serde_json::Value;

use crate::messages::{Query, now, print_kind, print_lines, warn_of_unknown_kind};
use crate::states::{Outcome, run};

/// How many groups of a function are printed.
const GROUPS_MAX: usize = 100;

#[derive(Serialize)]
struct Group<'a> {
    kind: &'a str,
    #[serde(flatten)]
    name: Name,
    #[serde(flatten)]
    jobs: JobGroup,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Name {
    Error(String),
    Key(Value),
}

/// The jobs of one function. Each counts in one field.
#[derive(Serialize)]
struct Counts<'a> {
    kind: &'a str,
    waiting: u64,
    running: u64,
    retried: u64,
    parked: u64,
}

/// Prints a line for each function that has jobs.
pub(crate) fn count(store: &str) -> Outcome<ExitCode> {
    run(store, "the store has no jobs", async |rows, out| {
        let functions = functions(rows).await?;
        for backlog in &functions {
            out.write(&Counts {
                kind: &backlog.kind,
                waiting: backlog.waiting - backlog.running - backlog.retried,
                running: backlog.running,
                retried: backlog.retried,
                parked: backlog.parked,
            })?;
        }
        Ok(!functions.is_empty())
    })
}

/// Prints the jobs that the query selects.
pub(crate) fn list(store: &str, query: &Query) -> Outcome<ExitCode> {
    run(store, "no job is selected", async |rows, out| {
        if let Some(kind) = &query.kind {
            let has_jobs = print_kind(rows, out, query, kind).await? > 0;
            if !has_jobs {
                warn_of_unknown_kind(rows, Some(kind)).await?;
            }
            return Ok(has_jobs);
        }
        let mut count = 0;
        for backlog in functions(rows).await? {
            count += print_lines(rows, out, &(query.filter)(&backlog.kind)).await?;
        }
        Ok(count > 0)
    })
}

/// Prints the groups of the jobs that the query selects, for each function.
pub(crate) fn groups(store: &str, query: &Query, is_by_error: bool) -> Outcome<ExitCode> {
    run(store, "no job is selected", async |rows, out| {
        warn_of_unknown_kind(rows, query.kind.as_deref()).await?;
        let controls = BTreeMap::from_iter(all_controls(rows).await?);
        for Backlog { kind, .. } in functions(rows).await? {
            if query.kind.as_ref().is_some_and(|wanted| *wanted != *kind) {
                continue;
            }
            let (filter, mut groups) = if is_by_error {
                ((query.filter)(&kind).failed(), JobGroups::by_error())
            } else {
                (
                    (query.filter)(&kind),
                    JobGroups::by_key(controls.get(&*kind)),
                )
            };
            let selection = Selection::new(rows.auxiliary(), &filter).await?;
            selection.pages(None).count_in(&mut groups).await?;

            for (name, jobs) in groups.take_largest(GROUPS_MAX) {
                let name = if is_by_error {
                    Name::Error(name)
                } else {
                    Name::Key(serde_json::from_str(&name).unwrap_or(Value::String(name)))
                };
                out.write(&Group {
                    kind: &kind,
                    name,
                    jobs,
                })?;
            }
        }
        Ok(out.has_printed)
    })
}

async fn functions(rows: &dyn Rows) -> Outcome<Vec<Backlog>> {
    let mut kinds = rows.auxiliary().backlog(now()).await?;
    kinds.retain(|backlog| job_function_of(&backlog.kind).is_some());
    Ok(kinds)
}
