//! `noex store shapes`: lists the shapes that each type has had, and lets a refused one start.

use std::io::{Write, stderr};
use std::process::ExitCode;

use noex_durable::backend::pages::BackendRows;
use noex_durable::{Operator, RecordedShapes};
use serde::Serialize;
use tokio::runtime::Builder;

use crate::change::{announce, open_to_change, operator};
use crate::output::print_line;
use crate::states::{Outcome, run};

const NO_RECORD: &str = "no shape is recorded for this kind; `noex store shapes` prints all kinds";
const BAD_ID: &str = "ID is not valid: copy its 16 characters from the error of the program";

#[derive(Serialize)]
struct Line<'a> {
    kind: &'a str,
    id: String,
    shape: Option<String>,
}

pub(crate) fn list(store: &str, kind: Option<&str>) -> Outcome<ExitCode> {
    run(store, NO_RECORD, async |rows, out| {
        for recorded in RecordedShapes::read(rows, kind).await? {
            let kind = recorded.protocol();
            if recorded.is_damaged() {
                writeln!(
                    stderr(),
                    "noex: the shapes of {kind:?} are damaged; its next start replaces them"
                )?;
            }
            for (id, shape) in recorded.shapes() {
                out.write(&Line { kind, id, shape })?;
            }
        }
        Ok(kind.is_none() || out.has_printed)
    })
}

pub(crate) fn accept(store: &str, kind: &str, id: &str) -> Outcome<ExitCode> {
    let id = id.to_ascii_lowercase();
    if id.len() != 16 || !id.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Err(BAD_ID.into());
    }

    let runtime = Builder::new_current_thread().enable_all().build()?;
    let rows = BackendRows(runtime.block_on(Box::pin(open_to_change(store)))?);
    let mut operator = operator(&*rows.0);
    let accepted = runtime.block_on(Box::pin(add(&rows, &mut operator, kind, &id)));
    runtime.block_on(operator.close());
    if !accepted? {
        writeln!(stderr(), "noex: {NO_RECORD}")?;
        return Ok(ExitCode::FAILURE);
    }
    print_line(&format!(
        "done: a program with the shape {id} can start; no state is converted, and the ID is only \
         checked by that program"
    ))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns `false` if `kind` has no record, and so refuses nothing.
async fn add(
    rows: &BackendRows,
    operator: &mut Operator<'_>,
    kind: &str,
    id: &str,
) -> Outcome<bool> {
    let Some(recorded) = RecordedShapes::read(rows, Some(kind)).await?.pop() else {
        return Ok(false);
    };
    recorded.accept(id, operator).await?;
    announce(operator, format!("accept the shape {id} of {kind}")).await;
    Ok(true)
}
