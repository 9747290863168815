//! `noex store keep-primary`: lets the nodes continue on their server beside a promoted standby.

use noex_durable::backend::{BackendError, StoreError};

use super::postgres_rows::ToolSession;
use crate::postgres::connecting::connection::{Connection, within};
use crate::postgres::connecting::locate::locate;
use crate::postgres::connecting::primary::open_primary;
use crate::postgres::connecting::timeouts::{ATTEMPT_TIMEOUT, OPEN_TIMEOUT};
use crate::postgres::endpoint::address::Address;
use crate::postgres::schema::existing::no_store;
use crate::postgres::statements::promotion_sql;
use crate::postgres::statements::session::Session;

/// Returns the host of the primary, or `None` if there was no second server to dismiss.
pub(crate) async fn keep_primary(url: &str) -> Result<Option<String>, StoreError> {
    let address = Box::pin(locate(url)).await?;
    let failed = |error| StoreError::Unavailable(format!("{address:?}: {error}"));
    let connection = within(OPEN_TIMEOUT, Box::pin(open_primary(address.clone())))
        .await
        .map_err(failed)?;

    let (_, namespace) = connection.location().await.map_err(failed)?;
    let namespace = namespace.ok_or_else(|| no_store(&address))?;
    connection
        .check_visible(&namespace)
        .await
        .map_err(|error| failed(error.into()))?;
    let (tables, schema) = connection.store(&namespace).await.map_err(failed)?;
    schema
        .check()
        .map_err(|newer| StoreError::Invalid(format!("{address:?}: {newer}")))?;

    let session = ToolSession { connection, tables };
    let has_dismissed = Box::pin(dismiss_others(&session, &address))
        .await
        .map_err(failed)?;
    let host = address.host_name(session.connection.server.host);
    session.connection.close().await;
    Ok(has_dismissed.then_some(host))
}

/// Dismisses the open promotions, and also those that no node has noticed yet.
async fn dismiss_others(session: &ToolSession, address: &Address) -> Result<bool, BackendError> {
    let opened = session.run(&promotion_sql::DISMISS_ALL, &[]).await?;
    let mut has_dismissed = !opened.is_empty();

    let primary = session.connection.server.id;
    for host in 0..address.hosts() {
        let login = async { Ok(Connection::open(address, host).await?) };
        // The login fails at a server that is down, or is still a standby.
        let Ok(other) = within(ATTEMPT_TIMEOUT, Box::pin(login)).await else {
            continue;
        };
        let server = other.server.id;
        other.close().await;
        if server != primary {
            session
                .run(&promotion_sql::DISMISS, &[&primary, &server])
                .await?;
            has_dismissed = true;
        }
    }
    Ok(has_dismissed)
}
