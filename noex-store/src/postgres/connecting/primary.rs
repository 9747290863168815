//! Opens the first connection to the primary.

use noex_core::report;
use noex_durable::backend::BackendError;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::conflict::{Conflict, keep_only, one_for_each_server};
use super::connection::{Connection, Tables};
use super::dialer::Dialer;
use super::hosts;
use super::lineage::Server;
use super::timeouts::{ATTEMPT_TIMEOUT, LOGIN_TIME_MAX};
use crate::postgres::endpoint::address::Address;
use crate::postgres::endpoint::login::{Cause, LoginError};
use crate::postgres::statements::sql;

/// The outcome of a search for the primary.
#[derive(Debug)]
pub(crate) enum Primary {
    Found(Box<Connection>),
    /// A server that can commit may be a former primary, and the leases don't tell.
    Ambiguous {
        /// Says why, and what to do.
        explanation: String,
        /// The servers that can commit.
        servers: Vec<Server>,
    },
}

/// Like [`find_primary`], but fails if the primary is ambiguous.
pub(crate) async fn open_primary(address: Address) -> Result<Connection, BackendError> {
    match find_primary(address, Vec::new()).await? {
        Primary::Found(connection) => Ok(*connection),
        Primary::Ambiguous { explanation, .. } => Err(BackendError::Unavailable(explanation)),
    }
}

/// Asks all hosts. `seen` has the servers of earlier searches that were ambiguous.
pub(crate) async fn find_primary(
    address: Address,
    seen: Vec<Server>,
) -> Result<Primary, BackendError> {
    let address = &address;
    if address.hosts() == 1 {
        let connection = open_patiently(address, 0).await?.with_lineage().await?;
        return Ok(Primary::Found(Box::new(connection)));
    }

    let failures = &Mutex::new(Vec::from_iter(
        (0..address.hosts()).map(|_| Some(LoginError::new(Cause::Unreachable, "no answer"))),
    ));
    let attempt = |host: usize| async move {
        let outcome = Box::pin(examine(address, host)).await;
        failures.lock()[host] = match &outcome {
            Ok((_, Ok(_))) => None,
            Ok((_, Err(error))) | Err(error) => Some(error.clone()),
        };
        let (connection, tables) = outcome?;
        Ok((connection, tables.unwrap_or_default()))
    };
    let found = hosts::all_of(address.hosts(), 0, attempt, |_| false).await?;
    let failures = std::mem::take(&mut *failures.lock());

    let (connections, tables) = with_first_store(found).await;
    let connections = one_for_each_server(connections).await;
    let first = connections[0].server;
    let absent_successor = absent_successor(address, &first, &seen);
    let full_host = full_host(address, &first, &failures);
    let mut position = 0;
    if let Some(tables) = tables
        && (connections.len() > 1 || absent_successor.is_some() || full_host.is_some())
    {
        let conflict = Conflict::observe(&connections, &tables).await?;
        let doubt = match conflict.only_used() {
            Some(used) => {
                position = used;
                None
            }
            None if connections.len() > 1 => Some(conflict.explain(address, Server::precedes)),
            None if absent_successor.is_some() => absent_successor,
            None if conflict.has_leases => full_host,
            // All nodes have stopped gracefully here, so this was their primary until the end.
            None => None,
        };
        if let Some(explanation) = doubt {
            for connection in connections {
                connection.close().await;
            }
            let servers = conflict.servers;
            return Ok(Primary::Ambiguous {
                explanation,
                servers,
            });
        }
    }

    let connection = keep_only(connections, position).await;
    warn_of_unexamined(address, &connection.server, &failures);
    Ok(Primary::Found(Box::new(connection)))
}

/// Repeats a login that hangs, because the next attempt may choose another address of the host.
pub(crate) async fn open_patiently(
    address: &Address,
    host: usize,
) -> Result<Connection, BackendError> {
    Ok(log_in_patiently(address, host).await?)
}

async fn log_in_patiently(address: &Address, host: usize) -> Result<Connection, LoginError> {
    let dialer = Dialer::default();
    loop {
        let address = address.clone();
        let login = Box::pin(async move { Connection::open(&address, host).await });
        if let Ok(opened) = timeout(ATTEMPT_TIMEOUT, dialer.race(login)).await {
            return opened;
        }
    }
}

/// The tables of a server's store, or `None` if it has none. `migrations::prepare` explains an error
/// if the server is chosen.
type FoundTables = Result<Option<Tables>, LoginError>;

/// Waits until the server has shown that it can commit, unless it has no store that this release
/// can use.
async fn examine(address: &Address, host: usize) -> Result<(Connection, FoundTables), LoginError> {
    let connection = log_in_patiently(address, host).await?;
    let connection = connection.with_lineage().await?;
    let (_, Some(namespace)) = connection.location().await? else {
        return Ok((connection, Ok(None)));
    };
    let (tables, schema) = match connection.store(&namespace).await {
        Ok(store) => store,
        Err(error) if connection.is_closed() => return Err(error.into()),
        Err(error) => return Ok((connection, Err(error.into()))),
    };
    if schema.check().is_ok() {
        let confirm = connection.query(&tables, &sql::CONFIRM, &[], LOGIN_TIME_MAX);
        confirm.await?;
    }
    Ok((connection, Ok(Some(tables))))
}

/// Keeps the connections that lead to the same store as the first one with a store, or else only the
/// first connection. A former primary has no store if the store was created after the failover.
async fn with_first_store(
    found: Vec<(Connection, Option<Tables>)>,
) -> (Vec<Connection>, Option<Tables>) {
    let has_store = found.iter().any(|(_, tables)| tables.is_some());
    let mut first: Option<Tables> = None;
    let mut kept = Vec::new();
    for (connection, tables) in found {
        match (tables, &first) {
            (Some(tables), None) => {
                first = Some(tables);
                kept.push(connection);
            }
            (Some(tables), Some(first)) if tables.id == first.id => kept.push(connection),
            (None, _) if !has_store && kept.is_empty() => kept.push(connection),
            (Some(_) | None, _) => connection.close().await,
        }
    }
    (kept, first)
}

/// Returns an explanation if an earlier search has found a server that was promoted after `server`.
fn absent_successor(address: &Address, server: &Server, seen: &[Server]) -> Option<String> {
    let successor = seen.iter().find(|other| server.precedes(other))?;
    let successor = address.host_name(successor.host);
    let name = address.host_name(server.host);
    Some(format!(
        "no node uses {name}, and {successor} was promoted later, but can't be used now; if \
         {name} is meant to be the primary, restart this node"
    ))
}

/// Returns an explanation if a host is running, but is too full to say whether it is the primary.
fn full_host(
    address: &Address,
    server: &Server,
    failures: &[Option<LoginError>],
) -> Option<String> {
    let name = address.host_name(server.host);
    for (host, failure) in failures.iter().enumerate() {
        if let Some(LoginError {
            cause: Cause::Full,
            text,
        }) = failure
        {
            let full = address.host_name(host);
            return Some(format!(
                "no node uses {name}, and {full} may be the primary, but has no free connection \
                 ({text}); raise its limit, or, if it is a read replica, remove this host from the \
                 address, which ends the wait"
            ));
        }
    }
    None
}

fn warn_of_unexamined(address: &Address, chosen: &Server, failures: &[Option<LoginError>]) {
    for (host, failure) in failures.iter().enumerate() {
        if let Some(LoginError { cause, text }) = failure
            && *cause != Cause::ReadOnly
            && host != chosen.host
        {
            report!(
                warn, EventKind::UnsafeSetting,
                host = %address.host_name(host), error = %text,
                used = %address.host_name(chosen.host),
                "a database host can't be examined: using another one, which accepts writes; \
                 after a failover, check that this is not the former primary"
            );
        }
    }
}
