//! Looks for a store or a standby at an address, and changes nothing.

use std::time::Duration;

use tokio::time::timeout;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};

use super::timeouts::{CONNECT_TIMEOUT, LOGIN_TIME_MAX};
use crate::postgres::endpoint::address::Address;
use crate::postgres::endpoint::login::Cause;
use crate::postgres::statements::errors::describe;

/// If the row is hidden, the answer is `NULL`, which is an error.
const STORE: &str = "SELECT (SELECT id::text FROM noex_store)";

/// Lists the stores in all schemas, except for the one that this user has in the database `$1`.
const OTHER_STORES: &str = "
    SELECT relnamespace::regnamespace::text FROM pg_class
    WHERE relname = 'noex_store'
        AND (current_database() <> $1 OR oid IS DISTINCT FROM to_regclass('noex_store'))";

const DATABASE: &str = "SELECT datname::text FROM pg_database WHERE datname = $1";

const STANDBY: &str = "SELECT 'standby' WHERE pg_is_in_recovery()";

/// What is at a place. If its hosts disagree, the last variant wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Found {
    /// No socket was opened.
    Unreachable(String),
    /// The server does not accept the login.
    Refused(String),
    Unclear(String),
    /// The database does not exist, or has no store.
    Nothing,
    /// A store with this id.
    Store(String),
}

pub(super) async fn examine(address: &Address, connect_timeout: Duration) -> Found {
    ask(address, connect_timeout, STORE, None).await
}

/// Returns `true` if the login of `current` shows that `locked`, which refuses its own login, has
/// no store other than that of `current`. Each user can read the catalogs of its server.
pub(super) async fn is_ruled_out(locked: &Address, current: &Address) -> bool {
    if !locked.has_hosts_of(current) {
        return false;
    }
    let inside = current.with_database(locked.database());
    let ours = Some(current.database());
    let theirs = Some(locked.database());
    match ask(&inside, CONNECT_TIMEOUT, OTHER_STORES, ours).await {
        // `pg_hba.conf` refuses a login before the server looks for the database.
        Found::Refused(_) => {
            ask(current, CONNECT_TIMEOUT, DATABASE, theirs).await == Found::Nothing
        }
        found => found == Found::Nothing,
    }
}

/// Returns `true` if the server at `host` is in recovery. A former primary that was only made
/// read-only refuses a login in the same way, but needs no promotion to accept writes again.
pub(super) async fn is_standby(address: &Address, host: usize) -> bool {
    let address = address.with_any_session();
    let answer = Box::pin(ask_host(&address, host, CONNECT_TIMEOUT, STANDBY, None)).await;
    matches!(answer, Found::Store(_))
}

/// Runs a query on each host. The text in its first row is returned as [`Found::Store`].
async fn ask(
    address: &Address,
    connect_timeout: Duration,
    sql: &str,
    parameter: Option<&str>,
) -> Found {
    let mut found = Found::Unreachable(String::new());
    for host in 0..address.hosts() {
        let answer = Box::pin(ask_host(address, host, connect_timeout, sql, parameter));
        let answer = timeout(LOGIN_TIME_MAX, answer).await;
        found = found.max(answer.unwrap_or_else(|_elapsed| Found::Unclear("no answer".into())));
        if matches!(found, Found::Store(_)) {
            break;
        }
    }
    found
}

async fn ask_host(
    address: &Address,
    host: usize,
    connect_timeout: Duration,
    sql: &str,
    parameter: Option<&str>,
) -> Found {
    let (client, mut transport) = match Box::pin(address.log_in(host, connect_timeout)).await {
        Ok(session) => session,
        Err(error) => {
            return match error.cause {
                Cause::Unreachable => Found::Unreachable(error.text),
                Cause::Other | Cause::ReadOnly | Cause::Full => Found::Unclear(error.text),
                Cause::Refused => Found::Refused(error.text),
                Cause::NoDatabase => Found::Nothing,
            };
        }
    };

    // The transport ends when the client is dropped. If it fails earlier, so does the query.
    let query = async move {
        let mut parameters: Vec<(&(dyn ToSql + Sync), Type)> = Vec::new();
        if let Some(text) = &parameter {
            parameters.push((text, Type::TEXT));
        }
        let rows = client.query_typed(sql, &parameters).await?;
        match rows.first() {
            Some(row) => row.try_get(0).map(Some),
            None => Ok(None),
        }
    };
    let (answer, ()) = tokio::join!(query, Box::pin(async move { transport.run().await }));

    match answer {
        Ok(Some(text)) => Found::Store(text),
        Ok(None) => Found::Nothing,
        Err(error) if error.code() == Some(&SqlState::UNDEFINED_TABLE) => Found::Nothing,
        Err(error) => Found::Unclear(describe(&error)),
    }
}
