//! `Connection`: one connection to the primary, with its prepared statements.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::future::poll_fn;
use std::time::{Duration, SystemTime};

use noex_core::id::Creation;
use noex_core::task;
use noex_gen_server::store::backend::BackendError;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_postgres::types::ToSql;
use tokio_postgres::{AsyncMessage, Client, Error, Row, Statement};

use super::address::Address;
use super::sql;
use crate::schema::Schema;

/// The SQLSTATE classes of errors that are caused by the content of a row: invalid data, a violated
/// constraint, and an exceeded size limit.
const BAD_DATA: [&str; 3] = ["22", "23", "54"];

const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);

pub(super) type Parameters<'a> = &'a [&'a (dyn ToSql + Sync)];

#[derive(Debug)]
pub(super) struct Connection {
    client: Client,
    statements: Mutex<BTreeMap<&'static str, Statement>>,
    driver: Driver,
    /// The time at which the database server started. It distinguishes the current primary from a
    /// former primary, because both have the same store id.
    pub(super) server_start: SystemTime,
}

/// The task that drives the socket of the connection. If it ends, all requests on the connection
/// fail.
#[derive(Debug)]
struct Driver(JoinHandle<()>);

impl Connection {
    /// Opens a connection. `connect_timeout` applies unless the URL sets its own connect time-out.
    pub(super) async fn open(
        address: &Address,
        connect_timeout: Duration,
    ) -> Result<Self, BackendError> {
        // Begin at a random host. With a fixed order, a host that hangs during the login would
        // prevent the later hosts from ever being tried.
        let first = Creation::random().bits() as usize % address.hosts();
        let mut connected = Err(String::new());
        for host in (first..address.hosts()).chain(0..first) {
            connected = address.connect(host, connect_timeout).await;
            if connected.is_ok() {
                break;
            }
        }
        let (client, mut socket) = connected.map_err(BackendError::Unavailable)?;
        let driver = Driver(task::spawn_on(&Handle::current(), async move {
            while let Some(Ok(message)) = poll_fn(|cx| socket.poll_message(cx)).await {
                // If the server's wait for its standby is cancelled, the commit succeeds with only
                // a warning, but may not be replicated. Close the connection to fail the request.
                if matches!(message, AsyncMessage::Notice(it) if it.file() == Some("syncrep.c")) {
                    return;
                }
            }
        }));
        let started = client.query_typed_one(sql::SERVER_START, &[]).await;
        let connection = Self {
            server_start: started
                .and_then(|row| row.try_get(0))
                .map_err(|it| unavailable(&it))?,
            client,
            statements: Mutex::default(),
            driver,
        };
        connection.run_script(sql::SETTINGS).await?;
        Ok(connection)
    }

    /// Closes the connection gracefully, so that the server does not log a lost connection.
    pub(super) async fn close(mut self) {
        drop(self.client);
        let _closed_anyway = timeout(CLOSE_TIMEOUT, &mut self.driver.0).await;
    }

    pub(super) async fn query(
        &self,
        sql: &'static str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        let statement = self.prepare(sql).await.map_err(|it| unavailable(&it))?;
        let rows = self.client.query(&statement, parameters).await;
        rows.map_err(
            |error| match error.code().and_then(|it| it.code().get(..2)) {
                Some(class) if BAD_DATA.contains(&class) => BackendError::BadData(describe(&error)),
                Some(_) | None => unavailable(&error),
            },
        )
    }

    /// Runs several statements in one transaction.
    pub(super) async fn run_script(&self, sql: &str) -> Result<(), BackendError> {
        self.client
            .batch_execute(sql)
            .await
            .map_err(|it| unavailable(&it))
    }

    /// Returns the id and the schema of the store.
    pub(super) async fn store(&self) -> Result<(i64, Schema), BackendError> {
        let read = |row: Row| {
            let number = |index, default| {
                let number: Option<i64> = row.try_get(index)?;
                Ok::<_, Error>(number.map_or(default, |it| it.try_into().unwrap_or(u32::MAX)))
            };
            let schema = Schema {
                version: number(1, Schema::FIRST.version)?,
                revision: number(2, Schema::FIRST.revision)?,
            };
            Ok((row.try_get(0)?, schema))
        };
        let row = self.client.query_typed_one(sql::STORE, &[]).await;
        row.and_then(read).map_err(|it| unavailable(&it))
    }

    pub(super) fn abort(&self) {
        self.driver.0.abort();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    async fn prepare(&self, sql: &'static str) -> Result<Statement, Error> {
        if let Some(statement) = self.statements.lock().get(sql) {
            return Ok(statement.clone());
        }
        let statement = self.client.prepare(sql).await?;
        self.statements.lock().insert(sql, statement.clone());
        Ok(statement)
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.0.abort();
    }
}

pub(super) async fn within<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, BackendError>>,
) -> Result<T, BackendError> {
    timeout(limit, request).await.map_err(|_elapsed| {
        BackendError::Unavailable(format!("no answer from the database within {limit:?}"))
    })?
}

/// Formats an error. Omits the detail fields of a server error, because they can contain stored
/// application data.
pub(super) fn describe(error: &Error) -> String {
    match (error.as_db_error(), error.source()) {
        (Some(error), _) => error.message().into(),
        (None, Some(source)) => format!("{error}: {source}"),
        (None, None) => error.to_string(),
    }
}

fn unavailable(error: &Error) -> BackendError {
    BackendError::Unavailable(describe(error))
}
