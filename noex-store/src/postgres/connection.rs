//! `Connection`: one connection to a server, direct or through a pooler.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::future::poll_fn;
use std::time::Duration;

use noex_core::task;
use noex_durable::backend::BackendError;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_postgres::error::{DbError, Severity, SqlState};
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{AsyncMessage, Client, Error, Row};

use super::address::Address;
use super::dialer::CONNECT_TIMEOUT;
use super::sql::{self, Statement};
use super::{pooler, settings};
use crate::schema::Schema;

/// The SQLSTATE classes of errors that are caused by the content of a row: invalid data, a violated
/// constraint, and an exceeded size limit.
const BAD_DATA: [&str; 3] = ["22", "23", "54"];

/// The classes and codes of errors that say something about the server or the session, and nothing
/// about a row. A function in an index can raise any other error.
const SERVER_TROUBLE: [&str; 13] = [
    "08", "25", "26", "28", "40", "53", "55", "57", "58", "72", "F0", "XX001", "XX002",
];

const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);

pub(super) type Parameters<'a> = &'a [&'a (dyn ToSql + Sync)];

#[derive(Debug)]
pub(super) struct Connection {
    client: Client,
    prepared: Mutex<BTreeMap<Box<str>, tokio_postgres::Statement>>,
    driver: Driver,
    pub(super) server: Server,
    /// If this is set, each statement can run in another session, which other clients use too.
    pub(super) is_pooled: bool,
    text: fn(&Statement<'_>, &str, &str) -> String,
}

/// A running database server.
#[derive(Debug, Clone, Copy)]
pub(super) struct Server {
    /// The index of the host through which it was reached.
    pub(super) host: usize,
    /// See [`sql::SERVER`].
    pub(super) id: i64,
}

/// The tables of a store.
#[derive(Debug)]
pub(super) struct Tables {
    /// The id of the store.
    pub(super) id: i64,
    /// The quoted name of the database schema.
    pub(super) namespace: String,
}

/// The task that drives the socket of the connection. If it ends, all requests on the connection
/// fail.
#[derive(Debug)]
struct Driver(JoinHandle<()>);

impl Connection {
    pub(super) async fn open(address: &Address, host: usize) -> Result<Self, BackendError> {
        let connected = address.connect(host, CONNECT_TIMEOUT).await;
        let (client, mut socket) = connected.map_err(BackendError::Unavailable)?;
        let driver = Driver(task::spawn_on(&Handle::current(), async move {
            while let Some(Ok(message)) = poll_fn(|cx| socket.poll_message(cx)).await {
                // If the server's wait for its standby is cancelled, the commit succeeds with only
                // a warning, but may not be replicated. Close the connection to fail the request.
                if let AsyncMessage::Notice(notice) = &message
                    && notice.file() == Some("syncrep.c")
                {
                    return;
                }
            }
        }));
        Self::set_up(client, driver, host).await
    }

    async fn set_up(client: Client, driver: Driver, host: usize) -> Result<Self, BackendError> {
        let identify = format!(
            "SELECT {}, pg_backend_pid(), current_setting('synchronous_standby_names') <> ''",
            sql::SERVER
        );
        let row = client.query_typed_one(&identify, &[]).await;
        let row = row.and_then(|row| Ok((row.try_get(0)?, row.try_get(1)?, row.try_get(2)?)));
        let (id, pid, has_standby): (_, _, bool) = row.map_err(|error| unavailable(&error))?;
        // A wait for the standby goes on after its client has left. If each retry added one, they
        // would use up the server's connections. A user that may not see the waits goes on.
        if has_standby && let Ok(Some(_)) = client.query_typed_opt(sql::STALLED, &[]).await {
            return Err(BackendError::Unavailable(
                "commits are waiting for the synchronous standby".into(),
            ));
        }
        let is_pooled = pooler::is_pooled(&client, pid).await;
        if !is_pooled {
            let set = client.batch_execute(&settings::for_session()).await;
            set.map_err(|error| unavailable(&error))?;
        }
        Ok(Self {
            client,
            prepared: Mutex::default(),
            driver,
            server: Server { host, id },
            is_pooled,
            text: |statement, namespace, guard| statement.text(namespace, guard),
        })
    }

    /// Lets reads [lock no row](Statement::text_without_lock).
    pub(super) fn without_locks(self) -> Self {
        Self {
            text: |statement, namespace, guard| statement.text_without_lock(namespace, guard),
            ..self
        }
    }

    /// Closes the connection gracefully, so that the server does not log a lost connection.
    pub(super) async fn close(mut self) {
        drop(self.client);
        let _closed_anyway = timeout(CLOSE_TIMEOUT, &mut self.driver.0).await;
    }

    /// Runs a statement. `limit` applies to each round trip: the first run of a statement has two.
    pub(super) async fn query(
        &self,
        tables: &Tables,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
        limit: Duration,
    ) -> Result<Vec<Row>, BackendError> {
        let rows = if self.is_pooled {
            timeout(limit, self.query_pooled(tables, statement, parameters)).await
        } else {
            let prepared = self.prepare(tables, statement, limit).await?;
            timeout(limit, self.client.query(&prepared, parameters)).await
        };
        let rows = rows.map_err(|_elapsed| no_answer(limit))?;
        rows.map_err(|error| match error.as_db_error() {
            Some(cause) if self.is_pooled && settings::is_from_guard(cause) => {
                BackendError::Unavailable("the pooler now leads to another server or store".into())
            }
            // The message of a failed cast quotes the view, which only the token may read.
            Some(cause)
                if statement.runs_foreign_code() && cause.code().code().starts_with("22") =>
            {
                let mut parts = cause.message().split([':', '"', '»', '«']);
                let text = parts.next().unwrap_or_default().trim();
                BackendError::BadData(format!("{text} (SQLSTATE {})", cause.code().code()))
            }
            Some(cause) if is_bad_data(cause, statement) => BackendError::BadData(describe(&error)),
            Some(_) | None => unavailable(&error),
        })
    }

    /// Runs several statements in one transaction.
    pub(super) async fn run_script(&self, sql: &str) -> Result<(), BackendError> {
        let script = format!("{} {sql}", settings::for_script());
        let outcome = self.client.batch_execute(&script).await;
        outcome.map_err(|error| unavailable(&error))
    }

    /// Returns the name of the database, and its database schema with the tables, if there is one.
    pub(super) async fn location(&self) -> Result<(String, Option<String>), BackendError> {
        let row = self.client.query_typed_one(sql::LOCATION, &[]).await;
        row.and_then(|row| Ok((row.try_get(0)?, row.try_get(1)?)))
            .map_err(|error| unavailable(&error))
    }

    /// Returns the tables and the schema of the store in the database schema `namespace`.
    pub(super) async fn store(&self, namespace: &str) -> Result<(Tables, Schema), BackendError> {
        let read = |row: Row| {
            let number = |index, default| {
                let number: Option<i64> = row.try_get(index)?;
                Ok::<_, Error>(match number {
                    Some(number) => number.try_into().unwrap_or(u32::MAX),
                    None => default,
                })
            };
            let schema = Schema {
                version: number(1, Schema::FIRST.version)?,
                revision: number(2, Schema::FIRST.revision)?,
            };
            let id = row.try_get(0)?;
            let namespace = namespace.into();
            Ok((Tables { id, namespace }, schema))
        };
        let text = sql::STORE.text(namespace, "true");
        let row = self.client.query_typed_one(&text, &[]).await;
        row.and_then(read).map_err(|error| unavailable(&error))
    }

    /// See [`settings::HAZARDS`].
    pub(super) async fn hazards(&self, tables: &Tables) -> Result<Vec<String>, BackendError> {
        let namespace: &(dyn ToSql + Sync) = &tables.namespace;
        let parameters = [(namespace, Type::TEXT)];
        let rows = self
            .client
            .query_typed(settings::HAZARDS, &parameters)
            .await;
        rows.and_then(|rows| rows.iter().map(|row| row.try_get(0)).collect())
            .map_err(|error| unavailable(&error))
    }

    pub(super) fn abort(&self) {
        self.driver.0.abort();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    /// Sends the text of the statement together with its parameters, and leaves nothing in the
    /// session. The statement itself checks that the pooler has not changed the server or the store.
    async fn query_pooled(
        &self,
        tables: &Tables,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Error> {
        let guard = settings::for_statement(&format!(
            "{} = {} AND (SELECT id FROM {{schema}}.noex_store) = {}",
            sql::SERVER,
            self.server.id,
            tables.id
        ));
        let text = (self.text)(statement, &tables.namespace, &guard);
        let types = statement.types.iter().cloned();
        let parameters = Vec::from_iter(parameters.iter().copied().zip(types));
        loop {
            match self.client.query_typed(&text, &parameters).await {
                Err(error) if error.code() == Some(&SqlState::T_R_SERIALIZATION_FAILURE) => {}
                rows => return rows,
            }
        }
    }

    async fn prepare(
        &self,
        tables: &Tables,
        statement: &Statement<'_>,
        limit: Duration,
    ) -> Result<tokio_postgres::Statement, BackendError> {
        if let Some(prepared) = self.prepared.lock().get(statement.text) {
            return Ok(prepared.clone());
        }
        let text = (self.text)(statement, &tables.namespace, "true");
        let prepared = timeout(limit, self.client.prepare_typed(&text, statement.types)).await;
        let prepared = prepared.map_err(|_elapsed| no_answer(limit))?;
        let prepared = prepared.map_err(|error| unavailable(&error))?;
        self.prepared
            .lock()
            .insert(statement.text.into(), prepared.clone());
        Ok(prepared)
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
    let outcome = timeout(limit, request).await;
    outcome.map_err(|_elapsed| no_answer(limit))?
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

fn is_bad_data(error: &DbError, statement: &Statement<'_>) -> bool {
    let is_in = |classes: &[&str]| {
        classes
            .iter()
            .any(|class| error.code().code().starts_with(class))
    };
    // After a fatal error, it is not known whether the statement has committed.
    let has_aborted = error.parsed_severity() == Some(Severity::Error);
    is_in(&BAD_DATA) || has_aborted && statement.runs_foreign_code() && !is_in(&SERVER_TROUBLE)
}

fn no_answer(limit: Duration) -> BackendError {
    BackendError::Unavailable(format!("no answer from the database within {limit:?}"))
}

fn unavailable(error: &Error) -> BackendError {
    BackendError::Unavailable(describe(error))
}
