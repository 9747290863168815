//! Checks that a database has a store, without creating one.

use noex_durable::backend::StoreError;

use crate::postgres::connecting::connection::{Connection, within};
use crate::postgres::connecting::hosts;
use crate::postgres::connecting::locate::locate;
use crate::postgres::connecting::timeouts::LOGIN_TIME_MAX;
use crate::postgres::endpoint::address::Address;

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

pub(crate) fn no_store(address: &Address) -> StoreError {
    StoreError::Invalid(format!(
        "{address:?}: there is no store in the schemas that this user can see"
    ))
}
