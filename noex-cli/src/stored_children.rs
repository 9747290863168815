//! `noex children --store`: works on the stored list, for when a child keeps all nodes from starting.

use std::process::ExitCode;

use noex_durable::backend::pages::{BackendRows, Rows};
use noex_durable::{Operator, StoredChildren};
use serde_json::json;
use tokio::runtime::Builder;

use crate::change::{announce, open_to_change, operator};
use crate::children::{not_found, print_json};
use crate::output::print_line;
use crate::states::Outcome;

const NO_LIST: &str = "the store has no list of a supervisor with this name; `noex store list \
    noex.dynamic_children` prints the keys of all lists";

const RUNNING_NODES: &str =
    "if a node with this supervisor is still running, repeat the command without --store";

pub(crate) fn list(store: &str, supervisor: &str) -> Outcome<ExitCode> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let rows = runtime.block_on(Box::pin(async {
        read(&*noex_store::open_to_print(store).await?, supervisor).await
    }))?;

    let mut ids = Vec::new();
    for row in rows {
        ids.extend(row.ids()?);
    }
    ids.sort();
    for id in ids {
        print_json(&json!({ "id": id }))?;
    }
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn terminate(store: &str, supervisor: &str, id: &str) -> Outcome<ExitCode> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let rows = BackendRows(runtime.block_on(Box::pin(open_to_change(store)))?);
    let mut operator = operator(&*rows.0);
    let removed = runtime.block_on(Box::pin(remove(&rows, &mut operator, supervisor, id)));
    runtime.block_on(operator.close());
    if !removed? {
        return not_found(supervisor, id);
    }

    print_line(&format!("{id:?} is removed from the stored list"))?;
    if rows.0.is_shared() {
        print_line(RUNNING_NODES)?;
    }
    Ok(ExitCode::SUCCESS)
}

async fn remove(
    rows: &BackendRows,
    operator: &mut Operator<'_>,
    supervisor: &str,
    id: &str,
) -> Outcome<bool> {
    for row in read(rows, supervisor).await? {
        if row.remove(id, rows, operator).await? {
            announce(
                operator,
                format!("terminate the child {id:?} of {supervisor:?}"),
            )
            .await;
            return Ok(true);
        }
    }
    Ok(false)
}

async fn read(rows: &dyn Rows, supervisor: &str) -> Outcome<Vec<StoredChildren>> {
    let found = StoredChildren::read(rows, Some(supervisor)).await?;
    if found.is_empty() {
        return Err(NO_LIST.into());
    }
    Ok(found)
}
