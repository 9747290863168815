//! Opens the first connection to the host that can commit.

use noex_durable::backend::BackendError;
use tokio::time::timeout;

use super::connection::Connection;
use super::dialer::Dialer;
use super::hosts;
use super::timeouts::{ATTEMPT_TIMEOUT, LOGIN_TIME_MAX};
use crate::postgres::endpoint::address::Address;
use crate::postgres::statements::sql;

pub(crate) async fn open_primary(address: Address) -> Result<Connection, BackendError> {
    let address = &address;
    let connection = hosts::first_of(address.hosts(), 0, |host| async move {
        let connection = open_patiently(address, host).await?;
        if address.hosts() > 1 {
            confirm_primary(&connection).await?;
        }
        Ok(connection)
    });
    connection.await
}

/// Repeats a login that hangs, because the next attempt may choose another address of the host.
pub(crate) async fn open_patiently(
    address: &Address,
    host: usize,
) -> Result<Connection, BackendError> {
    let dialer = Dialer::default();
    loop {
        let address = address.clone();
        let login = Box::pin(async move { Connection::open(&address, host).await });
        if let Ok(opened) = timeout(ATTEMPT_TIMEOUT, dialer.attempt(login)).await {
            return opened;
        }
    }
}

/// Waits until the server has shown that it can commit, unless it has no store that this release
/// can use. `migrations::prepare` deals with that case.
async fn confirm_primary(connection: &Connection) -> Result<(), BackendError> {
    if let (_, Some(namespace)) = connection.location().await?
        && let Ok((tables, schema)) = connection.store(&namespace).await
        && schema.check().is_ok()
    {
        connection
            .query(&tables, &sql::CONFIRM, &[], LOGIN_TIME_MAX)
            .await?;
    }
    Ok(())
}
