//! `Channel`: a database connection that reconnects after a failure.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use noex_gen_server::store::backend::BackendError;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_postgres::Row;

use super::address::Address;
use super::connection::{Connection, Parameters, within};
use super::sql;

/// The time-out for opening a TCP connection to one host, unless the URL sets `connect_timeout`. It
/// is short, because the operating system's own retries back off, and would be slow to notice that
/// an outage has ended.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// The time allowed for DNS, TLS and the login, in addition to the connect time-outs.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Channel {
    address: Address,
    store_id: i64,
    /// Identifies the primary server by its start time. The primary is the last server on which a
    /// lease statement succeeded. Shared by all channels.
    primary: Arc<Mutex<SystemTime>>,
    request_timeout: Duration,
    current: Mutex<Option<Arc<Connection>>>,
    /// Ensures that only one request reconnects at a time. `close` closes this semaphore to prevent
    /// further reconnects.
    connecting: Semaphore,
}

impl Channel {
    pub(super) fn new(
        first: Connection,
        address: Address,
        store_id: i64,
        primary: Arc<Mutex<SystemTime>>,
        request_timeout: Duration,
    ) -> Self {
        Self {
            address,
            store_id,
            primary,
            request_timeout,
            current: Mutex::new(Some(Arc::new(first))),
            connecting: Semaphore::new(1),
        }
    }

    /// Runs a statement. Concurrent statements are pipelined.
    pub(super) async fn execute(
        &self,
        sql: &'static str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        let connection = match self.connected() {
            Some(connection) => connection,
            None => {
                let limit = self.address.time_for_all_hosts(CONNECT_TIMEOUT) + LOGIN_TIMEOUT;
                within(limit, Box::pin(self.reconnect())).await?
            }
        };
        // Run other statements only on the server where a lease statement last succeeded. A former
        // primary can't commit a lease statement without its standby, but would still answer reads
        // with stale states.
        let is_lease = [sql::BEGIN_LEASE, sql::RENEW, sql::END_LEASE].contains(&sql);
        let rows = if is_lease || connection.server_start == *self.primary.lock() {
            within(self.request_timeout, connection.query(sql, parameters)).await
        } else {
            Err(BackendError::Unavailable(
                "this server has not renewed the lease yet".into(),
            ))
        };
        if is_lease && rows.is_ok() {
            *self.primary.lock() = connection.server_start;
        }
        // Drop the connection even if the server answered, because it may no longer be the primary.
        if let Err(BackendError::Unavailable(_)) = rows {
            self.current
                .lock()
                .take_if(|it| Arc::ptr_eq(it, &connection));
            connection.abort();
        }
        rows
    }

    /// Like [`execute`](Self::execute), but converts every error to [`BackendError::Unavailable`].
    pub(super) async fn query(
        &self,
        sql: &'static str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        let rows = self.execute(sql, parameters).await;
        rows.map_err(|error| BackendError::Unavailable(error.to_string()))
    }

    /// Aborts the connection, which fails the running statements. The next statement reconnects.
    pub(super) fn disconnect(&self) {
        if let Some(connection) = self.current.lock().take() {
            connection.abort();
        }
    }

    pub(super) async fn close(&self) {
        self.connecting.close();
        let connection = self.current.lock().take();
        if let Some(connection) = connection.and_then(Arc::into_inner) {
            connection.close().await;
        }
    }

    fn connected(&self) -> Option<Arc<Connection>> {
        self.current.lock().clone().filter(|it| !it.is_closed())
    }

    async fn reconnect(&self) -> Result<Arc<Connection>, BackendError> {
        let Ok(_permit) = self.connecting.acquire().await else {
            return Err(BackendError::Unavailable("the store is closed".into()));
        };
        if let Some(connection) = self.connected() {
            return Ok(connection);
        }
        let connection = Arc::new(Connection::open(&self.address, CONNECT_TIMEOUT).await?);
        let (id, schema) = connection.store().await?;
        let schema = schema.check();
        schema.map_err(|newer| BackendError::Unavailable(newer.to_string()))?;
        if id != self.store_id {
            return Err(BackendError::Unavailable(
                "the database now has another store; restart this node if that is intended".into(),
            ));
        }
        *self.current.lock() = Some(Arc::clone(&connection));
        Ok(connection)
    }
}
