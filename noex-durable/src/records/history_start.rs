//! What the start of a server with a log or a view reads and writes besides its state.

use std::time::Duration;

use noex_core::{ExitReason, report};
use noex_gen_server::durable::ServerType;
use tokio::time::sleep;

use super::Record;
use crate::backend::auxiliary::View;
use crate::backend::auxiliary_tables::{LogPage, LogRead};
use crate::backend::{BackendError, Key, Replaced, Replacement, Row, StartRows};
use crate::log::group_of;

/// The pause before a view is written again that another client has locked.
const LOCKED_PAUSE: Duration = Duration::from_millis(250);

/// What a start has found in the store.
pub(super) enum Found {
    NoState,
    /// A state, and its view if its type has one.
    State(Row, Option<Result<View, String>>),
}

/// Reads where the log of a server goes on, and brings its stored view up to date, if it has them.
/// `known` was read together with the state.
pub(super) async fn open_history(
    record: &Record,
    server: ServerType,
    found: Found,
    known: Option<StartRows>,
) -> Result<(), ExitReason> {
    if !server.has_log && !server.has_view {
        return Ok(());
    }
    // Boxed, so that the start of other servers does not grow.
    Box::pin(open_log_and_view(record, server, found, known)).await
}

async fn open_log_and_view(
    record: &Record,
    server: ServerType,
    found: Found,
    known: Option<StartRows>,
) -> Result<(), ExitReason> {
    let leases = &record.shared.leases;
    leases.check_tables().await.map_err(ExitReason::error)?;
    if server.has_view {
        leases.warn_of_encoding(record.node(), server.protocol);
    }
    // From here on each commit has auxiliary rows, so that it can write the view.
    record.with_collected(|_| {});

    let has_state = matches!(found, Found::State(..));
    let log = async {
        if server.has_log {
            let bounds = known.as_ref().and_then(|known| known.log.clone());
            open_log(record, has_state, bounds).await?;
        }
        Ok(())
    };
    let view = async {
        match found {
            Found::State(row, Some(view)) => open_view(record, row, view, known.as_ref()).await,
            Found::State(_, None) | Found::NoState => Ok(()),
        }
    };

    tokio::try_join!(biased; log, view).map_err(ExitReason::error)?;
    Ok(())
}

async fn open_log(
    record: &Record,
    has_state: bool,
    bounds: Option<LogPage>,
) -> Result<(), BackendError> {
    let page = if let Some(page) = bounds {
        page
    } else {
        let read = LogRead::bounds(record.key().clone());
        record.lease().reads.entries.ask(read).await?
    };
    let group = group_of(record.key());
    record.with_collected(|collected| {
        collected.history.first = page.first;
        collected.history.next = page.next;
        collected.history.group = group;
        // Release 0.1.9 leaves the log of a deleted state behind if its program has no log.
        if !has_state && page.first < page.next {
            collected.delete_log();
        }
    });
    Ok(())
}

/// The view is not written by a commit: if an index refused it, the server could never start.
async fn open_view(
    record: &Record,
    row: Row,
    view: Result<View, String>,
    known: Option<&StartRows>,
) -> Result<(), BackendError> {
    let reads = &record.lease().reads;
    let is_excused = view.is_err();
    let view = view.unwrap_or_else(|cause| {
        report_bad_view(record.key(), &cause);
        View::null()
    });

    let stored = match known {
        Some(known) => known.view_digest,
        None => reads.view_digests.ask(record.key().clone()).await?,
    };
    let mut digest = Some(view.digest);
    if stored != digest {
        let replacement = Replacement::with_view(row.clone(), row, Some(view));
        let replaced = loop {
            match reads.new_views.ask(replacement.clone()).await? {
                Some(replaced) => break replaced,
                None => sleep(LOCKED_PAUSE).await,
            }
        };
        match replaced {
            Replaced::Done => {}
            Replaced::Changed => digest = None,
            Replaced::WithoutView(cause) | Replaced::Refused(cause) => {
                report_bad_view(record.key(), &cause);
            }
        }
    }

    record.with_collected(|collected| {
        collected.history.digest = digest;
        collected.history.is_excused = is_excused;
    });
    Ok(())
}

fn report_bad_view(Key { kind, key }: &Key, cause: &str) {
    report!(
        warn, EventKind::ViewFailed, %kind, ?key, cause,
        "bad view of a stored state: starting the server with the view `null`, so queries miss \
         it until a change gives it a good view"
    );
}
