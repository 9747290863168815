//! `noex store park`, `retry` and `discard`: change the messages that wait in a store.

use std::io::{IsTerminal, Write, stderr, stdin, stdout};
use std::process::ExitCode;
use std::sync::Arc;

use noex_core::setting::variable;
use noex_durable::backend::Backend;
use noex_durable::backend::auxiliary_tables::RowVerdict;
use noex_durable::{MessageFilter, Operator, Selection, StoreError, Tally, job_function_of};
use noex_store::OpenError;
use tokio::runtime::Builder;

use crate::messages::{no_match, now, unknown_kind};
use crate::output::print_line;
use crate::states::Outcome;
use crate::text::harmless;

const LOCKED: &str = "\
a node has this file open, so only that node can change it; nothing was changed
Use the page Store of its dashboard, or stop the node and run this command again.";

const MAY_REPEAT: &str = "\
a selected job has stored no step for 23 hours; the ids of its steps may have expired, so a retry \
can repeat the effect of its next step";

/// What to do with which messages.
pub(crate) struct Change {
    pub(crate) kind: String,
    pub(crate) filter: MessageFilter,
    pub(crate) verdict: RowVerdict,
    /// Whether it discards what filters select, or what is not parked.
    pub(crate) is_drastic: bool,
    /// Whether it names one message.
    pub(crate) has_id: bool,
    /// Whether the owners of discarded jobs get no result.
    pub(crate) is_silent: bool,
    pub(crate) is_confirmed: bool,
}

impl Change {
    /// Returns a text such as `3 messages`.
    fn amount(&self, count: u64) -> String {
        let noun = match job_function_of(&self.kind) {
            Some(_) => "job",
            None => "message",
        };
        match count {
            1 => format!("1 {noun}"),
            _ => format!("{count} {noun}s"),
        }
    }

    fn effect_on_owners(&self, count: u64) -> String {
        if self.is_silent {
            return "no owner will be told: no `then` handler runs".into();
        }
        let owners = match count {
            1 => "1 owner will be told".into(),
            _ => format!("{count} owners will be told, one for each job"),
        };
        format!("{owners}: the `then` handler, if any, gets an error; `--silently` tells none")
    }
}

pub(crate) fn run(store: &str, change: &Change) -> Outcome<ExitCode> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let Some(tally) = runtime.block_on(Box::pin(count(store, change)))? else {
        return Ok(ExitCode::FAILURE);
    };

    let has_owners = change.verdict == RowVerdict::Discard && tally.owners > 0;
    // The handlers of many owners can do as much harm as the loss of the jobs.
    let needs_confirmation = change.is_drastic || has_owners && !change.has_id;
    if needs_confirmation {
        let filter = harmless(&change.filter.to_string());
        let count = change.amount(tally.count);
        writeln!(
            stdout(),
            "selected {count} ({} parked): {filter}",
            tally.parked
        )?;
    }
    if has_owners {
        writeln!(stdout(), "{}", change.effect_on_owners(tally.owners))?;
    }
    if needs_confirmation {
        confirm(change.is_confirmed, "discard them permanently")?;
    }
    let is_retry = matches!(change.verdict, RowVerdict::Retry | RowVerdict::Hasten);
    if is_retry && tally.safe_until.is_some_and(|time| time < now()) {
        writeln!(stderr(), "noex: {MAY_REPEAT}")?;
        confirm(change.is_confirmed, "retry them anyway")?;
    }

    let filter = change.filter.clone().up_to(tally.newest);
    let count = runtime.block_on(Box::pin(open_and_apply(store, &filter, change)))?;

    let done = match change.verdict {
        RowVerdict::Park => "parked",
        RowVerdict::Retry | RowVerdict::Hasten => "will be tried again",
        RowVerdict::Discard | RowVerdict::GiveUp => "discarded",
    };
    print_line(&format!("{} {done}", change.amount(count)))?;
    if count < tally.count && change.verdict != RowVerdict::Hasten {
        let hint = "noex: the others were handled or changed in the meantime; `noex store messages` \
                    prints what is left";
        let _the_count_tells = writeln!(stderr(), "{hint}");
    }
    Ok(u8::from(count == 0).into())
}

/// Returns `None`, and prints why, if no message is selected.
async fn count(store: &str, change: &Change) -> Outcome<Option<Tally>> {
    // Opening a store to write would create it, or migrate one that has no messages.
    let rows = noex_store::open_to_read(store).await?;
    let selection = Selection::new(rows.auxiliary(), &change.filter).await?;
    let tally = selection.count().await?;
    if tally.count > 0 {
        return Ok(Some(tally));
    }
    let mut reason = unknown_kind(&*rows, &change.kind)
        .await?
        .unwrap_or_else(|| no_match(&change.filter));
    if change.verdict == RowVerdict::Discard && !change.is_drastic {
        reason.push_str("\nTo discard messages that are not parked, add `--waiting`.");
    } else if change.verdict == RowVerdict::Retry {
        reason.push_str("\nTo retry what waits for its next attempt, add `--now`.");
    }
    let _the_exit_code_tells = writeln!(stderr(), "noex: {}", harmless(&reason));
    Ok(None)
}

pub(crate) fn confirm(is_confirmed: bool, action: &str) -> Outcome<()> {
    if is_confirmed {
        return Ok(());
    }
    if !stdin().is_terminal() {
        return Err(format!("nothing was changed; add `--yes` to {action}").into());
    }
    write!(
        stderr(),
        "{}{}? [y/N] ",
        action[..1].to_uppercase(),
        &action[1..]
    )?;
    let mut answer = String::new();
    stdin().read_line(&mut answer)?;
    if ["y", "yes"].contains(&answer.trim().to_lowercase().as_str()) {
        Ok(())
    } else {
        Err("nothing was changed".into())
    }
}

pub(crate) async fn open_to_change(store: &str) -> Outcome<Arc<dyn Backend>> {
    match noex_store::try_open(store).await {
        Err(OpenError::InUse(_)) => Err(LOCKED.into()),
        Err(OpenError::Other(error)) => Err(error.into()),
        Ok(backend) => Ok(backend),
    }
}

pub(crate) fn operator(backend: &dyn Backend) -> Operator<'_> {
    let user = ["SUDO_USER", "USER"]
        .into_iter()
        .find_map(|name| variable(name).ok()?);
    Operator::with_tool(backend, user, now())
}

/// A role that may change only the messages can still do that.
pub(crate) async fn announce(operator: &mut Operator<'_>, change: String) {
    if let Err(error) = operator.announce(change).await {
        let error = harmless(&error.to_string());
        let _the_change_matters_more =
            writeln!(stderr(), "noex: no node will log this change: {error}");
    }
}

async fn open_and_apply(store: &str, filter: &MessageFilter, change: &Change) -> Outcome<u64> {
    let backend = open_to_change(store).await?;
    let mut operator = operator(&*backend);
    let verb = match change.verdict {
        RowVerdict::Park => "park",
        RowVerdict::Hasten => "retry now",
        RowVerdict::Retry => "retry",
        RowVerdict::Discard | RowVerdict::GiveUp if change.is_silent => "discard silently",
        RowVerdict::Discard | RowVerdict::GiveUp => "discard",
    };
    announce(&mut operator, format!("{verb} {filter}")).await;
    let count = apply(&*backend, filter, change).await;
    operator.close().await;
    let hint = "some messages may have been parked or changed; run this command again, or see \
                `noex store messages`";
    Ok(count.map_err(|error| format!("{error}; {hint}"))?)
}

async fn apply(
    backend: &dyn Backend,
    filter: &MessageFilter,
    change: &Change,
) -> Result<u64, StoreError> {
    let mut selection = Selection::new(backend.auxiliary(), filter).await?;
    if !backend.is_shared() {
        selection.assume_no_servers();
    }
    if change.is_silent {
        selection.tell_no_owner();
    }
    match change.verdict {
        RowVerdict::Park => selection.park().await,
        RowVerdict::Hasten => selection.retry_now().await,
        RowVerdict::Retry => selection.retry().await,
        RowVerdict::Discard | RowVerdict::GiveUp => selection.discard().await,
    }
}
