//! Opens the connection for leases when a store is opened.

use std::time::Duration;

use noex_core::{report, task};
use noex_durable::backend::BackendError;
use tokio::time::{Instant, sleep};

use super::lease_thread::LeaseThread;
use crate::open::Opener;
use crate::postgres::connecting::connection::{Connection, within};
use crate::postgres::connecting::primary::{Primary, find_primary};
use crate::postgres::connecting::timeouts::OPEN_TIMEOUT;
use crate::postgres::endpoint::address::Address;

const RETRY_DELAY: Duration = Duration::from_millis(500);

/// How often a node that waits repeats the same explanation.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

pub(super) async fn first_connection(
    address: &Address,
    lease_thread: &LeaseThread,
    opener: Opener,
) -> Result<Connection, BackendError> {
    let mut reported: Option<(String, Instant)> = None;
    let mut seen = Vec::new();
    loop {
        // A connection is driven by the runtime on which it was opened.
        let find = Box::pin(find_primary(address.clone(), seen.clone()));
        let find = within(OPEN_TIMEOUT, find);
        // A panic continues in the caller.
        let found = task::spawn_on(&lease_thread.runtime, find).await;
        let error = match found.expect("the thread runs") {
            Ok(Primary::Found(connection)) => return Ok(*connection),
            Ok(Primary::Ambiguous { explanation, .. }) if opener == Opener::Tool => {
                return Err(BackendError::Unavailable(explanation));
            }
            Ok(Primary::Ambiguous {
                explanation,
                servers,
            }) => {
                for server in servers {
                    if !seen.contains(&server) {
                        seen.push(server);
                    }
                }
                explanation
            }
            // The operator may be stopping one of the servers, as the explanation has asked.
            Err(error) if reported.is_some() => error.to_string(),
            Err(error) => return Err(error),
        };

        let is_known =
            |(last, at): &(String, Instant)| *last == error && at.elapsed() < REPORT_INTERVAL;
        if !reported.as_ref().is_some_and(is_known) {
            report!(
                error,
                EventKind::StoreUnavailable,
                error,
                "store not opened, because it is unclear which server is the primary: retrying"
            );
            reported = Some((error, Instant::now()));
        }
        sleep(RETRY_DELAY).await;
    }
}
