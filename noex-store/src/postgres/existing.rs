//! Checks that a database has a store, without creating one.

use noex_durable::backend::StoreError;

use super::address::Address;
use super::connection::{Connection, within};
use super::dialer::LOGIN_TIME_MAX;
use super::hosts;
use super::locate::locate;

pub(crate) async fn check_exists(url: &str) -> Result<(), StoreError> {
    let address = Box::pin(locate(url)).await?;
    let address = &address;
    let location = hosts::first_of(address.hosts(), 0, |host| async move {
        let connection = Connection::open(address, host).await?;
        let location = connection.location().await;
        connection.close().await;
        location
    });
    match within(LOGIN_TIME_MAX, Box::pin(location)).await {
        Ok((_database, Some(_namespace))) => Ok(()),
        Ok((_database, None)) => Err(no_store(address)),
        Err(error) => Err(StoreError::Unavailable(format!("{address:?}: {error}"))),
    }
}

pub(super) fn no_store(address: &Address) -> StoreError {
    StoreError::Invalid(format!(
        "{address:?}: there is no store in the schemas that this user can see"
    ))
}
