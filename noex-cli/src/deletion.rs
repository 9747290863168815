//! `noex store delete`: removes all that the store has for one key.

use std::io::{Write, stderr};
use std::process::ExitCode;

use noex_durable::backend::pages::BackendRows;
use noex_durable::backend::{DYNAMIC_CHILDREN, Key, is_state};
use noex_durable::{Dossier, job_function_of};
use tokio::runtime::Builder;

use crate::change::{confirm, open_to_change, operator};
use crate::dossier::{self, NOTHING};
use crate::output::print_line;
use crate::states::Outcome;
use crate::text::harmless;

const STORED_AGAIN: &str = "noex: a call or a message has created it again; end what sends these, \
                            or add `.if_exists()` to it, and run this command again";

const NO_SERVER: &str = "this kind belongs to noex itself, so nothing was changed; `noex store \
                         discard` removes jobs, and `noex children` terminates dynamic children";

pub(crate) fn run(store: &str, kind: &str, key: &str, is_confirmed: bool) -> Outcome<ExitCode> {
    check_kind(kind)?;
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let before = runtime.block_on(Box::pin(async {
        dossier::find(&*noex_store::open_to_read(store).await?, kind, key, true).await
    }))?;
    let Some(before) = before else {
        writeln!(stderr(), "noex: {NOTHING}")?;
        return Ok(ExitCode::FAILURE);
    };

    let name = harmless(&format!("{kind} {:?}", before.key.key));
    print_list(&format!("to remove for {name}:"), &before.removable())?;
    print_list("to stay:", &before.lasting())?;
    if before.removable().is_empty() {
        return Ok(ExitCode::FAILURE);
    }
    confirm(is_confirmed, "delete it permanently")?;

    writeln!(stderr(), "noex: deleting; this can take some seconds")?;
    let after = runtime.block_on(Box::pin(delete(store, before.key)))?;
    print_line(&format!("{name} is deleted"))?;
    if after.removable().is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    print_list("stored since then:", &after.removable())?;
    writeln!(stderr(), "{STORED_AGAIN}")?;
    Ok(ExitCode::FAILURE)
}

pub(crate) fn check_kind(kind: &str) -> Outcome<()> {
    if !is_state(kind) || job_function_of(kind).is_some() || kind == DYNAMIC_CHILDREN {
        return Err(NO_SERVER.into());
    }
    Ok(())
}

/// Returns what is stored afterwards.
async fn delete(store: &str, key: Key) -> Outcome<Dossier> {
    let rows = BackendRows(open_to_change(store).await?);
    let mut operator = operator(&*rows.0);
    let after = match operator.delete(&key).await {
        Ok(_is_gone) => dossier::read(&rows, key).await,
        Err(error) => {
            Err(format!("{error}; a part may be removed, so run this command again").into())
        }
    };
    operator.close().await;
    after
}

pub(crate) fn print_list(title: &str, items: &[String]) -> Outcome<()> {
    let items = if items.is_empty() {
        "nothing".into()
    } else {
        items.join("\n  ")
    };
    Ok(print_line(&format!("{title}\n  {items}"))?)
}
