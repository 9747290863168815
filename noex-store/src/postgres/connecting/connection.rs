//! `Connection`: one connection to a server, direct or through a pooler.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use noex_core::runtime::{sleep, timeout};
use noex_core::task;
use noex_durable::backend::BackendError;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{FromSql, ToSql, Type};
use tokio_postgres::{AsyncMessage, Client, Error, Row};

use super::lineage::{LINEAGE, Lineage, Server};
use super::pooler;
use super::prelude::{Prelude, UNSUPPORTED};
use super::timeouts::CONNECT_TIMEOUT;
use crate::postgres::endpoint::address::Address;
use crate::postgres::endpoint::login::{Cause, LoginError};
use crate::postgres::statements::errors::{self, unavailable};
use crate::postgres::statements::prefetch_sql::{Prefetch, SET_KEYS};
use crate::postgres::statements::session::{Parameters, READER, WRITER};
use crate::postgres::statements::sql::{self, Statement};
use crate::postgres::statements::standby_wait::{MAY_EMIT, StandbyWait};
use crate::postgres::statements::{numbers, partitions, progress, row_security, settings};
use crate::schema::Schema;

const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);

/// How often a failed reading of the lineage is repeated, and the pause before each repetition.
const LINEAGE_RETRIES: usize = 2;
const LINEAGE_RETRY_DELAY: Duration = Duration::from_millis(50);

/// The error of [`Connection::store`] for tables without their data.
pub(crate) const NO_ROW: &str = "`noex_store` has no row, as after a schema-only dump";

#[derive(Debug)]
pub(crate) struct Connection {
    client: Client,
    prepared: Mutex<BTreeMap<Box<str>, tokio_postgres::Statement>>,
    driver: Driver,
    pub(crate) server: Server,
    /// Why the server has not told its lineage.
    pub(crate) lineage_error: Option<String>,
    /// If this is set, each statement can run in another session, which other clients use too.
    pub(crate) is_pooled: bool,
    /// This is set if statements are prepared behind a pooler.
    prelude: Option<Prelude>,
    /// Whether this user was subject to row security at the login.
    has_row_security: bool,
    /// Whether [`numbers::CATCH_UP`] has run. The next connection may lead to another database.
    has_caught_up: AtomicBool,
    /// The rights that its statements need.
    rights: &'static [&'static str],
    standby_wait: StandbyWait,
    /// See [`Self::with_short_waits`].
    has_short_waits: bool,
}

/// The tables of a store.
#[derive(Debug)]
pub(crate) struct Tables {
    /// The id of the store.
    pub(crate) id: i64,
    /// The quoted name of the database schema.
    pub(crate) namespace: String,
}

/// The task that drives the socket of the connection. If it ends, all requests on the connection
/// fail.
#[derive(Debug)]
struct Driver(JoinHandle<()>);

impl Connection {
    pub(crate) async fn open(address: &Address, host: usize) -> Result<Self, LoginError> {
        let (client, mut socket) = Box::pin(address.log_in(host, CONNECT_TIMEOUT)).await?;
        // A panic closes the connection, and the next request opens a new one.
        let driver = Driver(task::spawn_on(&Handle::current(), async move {
            while let Some(message) = socket.next_message().await {
                // If the server's wait for its standby is cancelled, the commit succeeds with only
                // a warning, but may not be replicated. Close the connection to fail the request.
                if let AsyncMessage::Notice(notice) = &message
                    && notice.file() == Some("syncrep.c")
                {
                    return;
                }
            }
        }));

        let mut connection = Self::set_up(client, driver, host).await?;
        if connection.is_pooled && address.tuning.prepares_behind_pooler {
            connection.prelude = Some(Box::pin(Prelude::prepare(&connection.client)).await?);
        }
        Ok(connection)
    }

    async fn set_up(client: Client, driver: Driver, host: usize) -> Result<Self, BackendError> {
        let identify = format!(
            "SELECT {}, pg_backend_pid(), current_setting('synchronous_standby_names') <> '', {}, \
             {MAY_EMIT}",
            sql::SERVER,
            row_security::IS_ACTIVE
        );
        let row = client
            .query_typed_one(&identify, &[])
            .await
            .map_err(|error| unavailable(&error))?;
        let id = field(&row, 0)?;
        let pid = field(&row, 1)?;
        let has_standby: bool = field(&row, 2)?;

        // A wait for the standby goes on after its client has left. If each retry added one, they
        // would use up the server's connections. A user that may not see the waits goes on.
        if has_standby && let Ok(Some(_)) = client.query_typed_opt(sql::STALLED, &[]).await {
            return Err(BackendError::Unavailable(
                "commits are waiting for the synchronous standby".into(),
            ));
        }

        let is_pooled = pooler::is_pooled(&client, pid).await;
        if !is_pooled {
            client
                .batch_execute(&settings::for_session())
                .await
                .map_err(|error| unavailable(&error))?;
        }

        let standby_wait = if field(&row, 4)? {
            StandbyWait::Message
        } else {
            StandbyWait::RowLock
        };
        Ok(Self {
            client,
            prepared: Mutex::default(),
            driver,
            server: Server {
                host,
                id,
                lineage: None,
            },
            lineage_error: None,
            is_pooled,
            prelude: None,
            has_row_security: field(&row, 3)?,
            has_caught_up: AtomicBool::new(false),
            rights: WRITER,
            standby_wait,
            has_short_waits: false,
        })
    }

    /// Lets reads [write nothing](StandbyWait::Never).
    pub(crate) fn read_only(self) -> Self {
        Self {
            rights: READER,
            standby_wait: StandbyWait::Never,
            ..self
        }
    }

    /// Reads the [`Lineage`] of the server, or else sets `lineage_error`.
    pub(crate) async fn with_lineage(mut self) -> Result<Self, BackendError> {
        let mut answer = self.client.query_typed_opt(LINEAGE, &[]).await;
        for _ in 0..LINEAGE_RETRIES {
            // For example, the server may have read its control file while that was being written.
            if answer.as_ref().is_err_and(may_be_unsupported) {
                sleep(LINEAGE_RETRY_DELAY).await;
                answer = self.client.query_typed_opt(LINEAGE, &[]).await;
            }
        }

        match answer {
            Ok(Some(row)) => {
                self.server.lineage = Some(Lineage {
                    system: field(&row, 0)?,
                    timeline: field(&row, 1)?,
                });
            }
            Ok(None) => {}
            Err(error) if may_be_unsupported(&error) => {
                self.lineage_error = Some(errors::describe(&error));
            }
            Err(error) => return Err(unavailable(&error)),
        }
        Ok(self)
    }

    /// Makes statements fail with [`BackendError::Locked`] after [`settings::LOCK_TIMEOUT`].
    pub(crate) async fn with_short_waits(mut self) -> Result<Self, BackendError> {
        if let Some(prelude) = &mut self.prelude {
            prelude
                .set_lock_timeout(&self.client, settings::LOCK_TIMEOUT)
                .await?;
        } else if !self.is_pooled {
            let set = format!("SET lock_timeout = '{}'", settings::LOCK_TIMEOUT);
            self.client
                .batch_execute(&set)
                .await
                .map_err(|error| unavailable(&error))?;
        }
        self.has_short_waits = true;
        Ok(self)
    }

    /// Closes the connection gracefully, so that the server does not log a lost connection.
    pub(crate) async fn close(mut self) {
        drop(self.client);
        let _closed_anyway = timeout(CLOSE_TIMEOUT, &mut self.driver.0).await;
    }

    /// Runs a statement. `limit` applies to each round trip: the first run of a statement has two.
    pub(crate) async fn query(
        &self,
        tables: &Tables,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
        limit: Duration,
    ) -> Result<Vec<Row>, BackendError> {
        if !self.has_caught_up.load(Relaxed) && numbers::are_drawn_by(statement) {
            self.run(tables, &numbers::CATCH_UP, &[], limit).await?;
            self.has_caught_up.store(true, Relaxed);
        }
        let rows = self.run(tables, statement, parameters, limit).await?;
        progress::add_rows(rows.len());
        Ok(rows)
    }

    /// Skips [`numbers::CATCH_UP`] if `other`, which is still open, has run it on the same server.
    pub(super) fn inherit_catch_up(&self, other: &Self) {
        if other.server.id == self.server.id && other.has_caught_up.load(Relaxed) {
            self.has_caught_up.store(true, Relaxed);
        }
    }

    /// Changes a setting of the session. Behind a pooler, this does nothing.
    pub(crate) async fn set(&self, sql: &str) -> Result<(), BackendError> {
        if self.is_pooled {
            return Ok(());
        }
        let set = self.client.batch_execute(sql).await;
        set.map_err(|error| unavailable(&error))
    }

    /// Runs several statements in one transaction.
    pub(crate) async fn run_script(&self, sql: &str) -> Result<(), BackendError> {
        self.script(sql).await.map_err(|error| unavailable(&error))
    }

    /// Runs a prefetch, in one round trip. An error that the server reports is the inner one, and
    /// the connection is then ready for the next request.
    pub(super) async fn prefetch(
        &self,
        prefetch: &Prefetch<'_>,
    ) -> Result<Result<(), BackendError>, BackendError> {
        let parameters: [(&(dyn ToSql + Sync), Type); 2] = [
            (&prefetch.keys, Type::BYTEA_ARRAY),
            (&self.is_pooled, Type::BOOL),
        ];
        let requests = async {
            let (set, scanned) = tokio::join!(
                biased;
                self.client.query_typed(SET_KEYS, &parameters),
                self.script(&prefetch.script),
            );
            set.and(scanned)
        };

        // Behind a pooler, only a transaction keeps both requests in one session. A direct
        // connection must not have one, because a concurrent commit could become a part of it.
        let outcome = if self.is_pooled {
            self.in_transaction(requests).await
        } else {
            requests.await
        };
        let Err(error) = outcome else {
            return Ok(Ok(()));
        };
        if error.as_db_error().is_none() {
            return Err(unavailable(&error));
        }
        // See `query_prepared`.
        if self.is_pooled {
            let checked = self.client.check_connection().await;
            checked.map_err(|error| unavailable(&error))?;
        }
        Ok(Err(unavailable(&error)))
    }

    /// Runs a script that alters the tables in the database schema `namespace`. If it can't lock
    /// them, the error names the transactions that have used them for the whole time.
    pub(crate) async fn alter_tables(
        &self,
        namespace: &str,
        sql: &str,
    ) -> Result<(), BackendError> {
        let before = self.list(sql::TRANSACTIONS, namespace).await?;
        let Err(error) = self.script(sql).await else {
            return Ok(());
        };

        let mut clients: Vec<String> = Vec::new();
        if error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE) {
            for row in self.catalog_rows(sql::TRANSACTIONS, namespace).await? {
                if before.contains(&field(&row, 0)?) {
                    clients.push(field(&row, 1)?);
                }
            }
        }
        if clients.is_empty() {
            return Err(unavailable(&error));
        }
        Err(BackendError::Unavailable(format!(
            "{}: open transactions use the tables, as a backup or a prepared message does, and \
             must end first: {}",
            errors::describe(&error),
            clients.join(", ")
        )))
    }

    /// Returns the name of the database, and its database schema with the tables, if there is one.
    pub(crate) async fn location(&self) -> Result<(String, Option<String>), BackendError> {
        let row = self.client.query_typed_one(sql::LOCATION, &[]).await;
        row.and_then(|row| Ok((row.try_get(0)?, row.try_get(1)?)))
            .map_err(|error| unavailable(&error))
    }

    /// Fails with the remedy if this user may not see all states and leases in the database schema
    /// `namespace`.
    pub(crate) async fn check_visible(&self, namespace: &str) -> Result<(), LoginError> {
        if !self.has_row_security {
            return Ok(());
        }
        let parameters: [(&(dyn ToSql + Sync), Type); 2] =
            [(&namespace, Type::TEXT), (&self.rights, Type::TEXT_ARRAY)];
        let row = self
            .client
            .query_typed_one(row_security::HIDDEN, &parameters)
            .await
            .map_err(|error| unavailable(&error))?;
        let Some(tables) = field::<Option<Vec<String>>>(&row, 0)? else {
            return Ok(());
        };
        let remedy = row_security::remedy(&tables, field(&row, 1)?, self.rights);
        Err(LoginError::new(Cause::Refused, remedy))
    }

    /// Returns the tables and the schema of the store in the database schema `namespace`.
    pub(crate) async fn store(&self, namespace: &str) -> Result<(Tables, Schema), BackendError> {
        let text = sql::STORE.text(namespace, "true", StandbyWait::Never);
        let row = match self.client.query_typed_opt(&text, &[]).await {
            Ok(Some(row)) => row,
            Ok(None) => return Err(BackendError::Unavailable(NO_ROW.into())),
            Err(error) => return Err(unavailable(&error)),
        };
        let number = |stored: Option<i64>| Some(u32::try_from(stored?).unwrap_or(u32::MAX));
        let schema = Schema {
            version: number(field(&row, 1)?).unwrap_or(Schema::FIRST.version),
            revision: number(field(&row, 2)?).unwrap_or(Schema::FIRST.revision),
        };
        let id = field(&row, 0)?;
        let namespace = namespace.into();
        Ok((Tables { id, namespace }, schema))
    }

    /// Runs a query of the catalogs, with `text` as its parameter.
    pub(crate) async fn catalog_rows(
        &self,
        query: &str,
        text: &str,
    ) -> Result<Vec<Row>, BackendError> {
        let parameters: [(&(dyn ToSql + Sync), Type); 1] = [(&text, Type::TEXT)];
        self.client
            .query_typed(query, &parameters)
            .await
            .map_err(|error| unavailable(&error))
    }

    /// Returns the first column of [`catalog_rows`](Self::catalog_rows).
    pub(crate) async fn list(&self, query: &str, text: &str) -> Result<Vec<String>, BackendError> {
        let rows = self.catalog_rows(query, text).await?;
        rows.iter().map(|row| field(row, 0)).collect()
    }

    pub(crate) fn abort(&self) {
        self.driver.0.abort();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    async fn script(&self, sql: &str) -> Result<(), Error> {
        let script = format!("{} {sql}", settings::for_script());
        self.client.batch_execute(&script).await
    }

    async fn run(
        &self,
        tables: &Tables,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
        limit: Duration,
    ) -> Result<Vec<Row>, BackendError> {
        let rows = if self.is_pooled && self.prelude.is_none() {
            timeout(limit, self.query_pooled(tables, statement, parameters)).await
        } else {
            let prepared = self.prepare(tables, statement, limit).await?;
            timeout(limit, self.query_prepared(&prepared, parameters)).await
        };
        let rows = rows.map_err(|_elapsed| no_answer(limit))?;
        rows.map_err(|error| {
            if self.is_lock_timeout(&error) {
                BackendError::Locked
            } else if self.prelude.is_some()
                && error.code() == Some(&SqlState::INVALID_SQL_STATEMENT_NAME)
            {
                BackendError::Unavailable(UNSUPPORTED.into())
            } else {
                errors::classify(&error, statement)
            }
        })
    }

    /// Behind a pooler, this returns only at the end of the response, even after an error.
    ///
    /// PgBouncer updates its cache of statements when it forwards a request, and undoes that at the
    /// end of a failed response. A request that arrived in between would meet a stale cache.
    async fn query_prepared(
        &self,
        prepared: &tokio_postgres::Statement,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Error> {
        let rows = self.client.query(prepared, parameters).await;
        if self.is_pooled && rows.is_err() {
            let _closed_otherwise = self.client.check_connection().await;
        }
        rows
    }

    /// Sends the text of the statement together with its parameters, and leaves nothing in the
    /// session.
    async fn query_pooled(
        &self,
        tables: &Tables,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Error> {
        let guard = settings::for_statement(&self.same_place(tables), self.lock_timeout());
        let text = self.text(tables, statement, &guard);
        let types = statement.types.iter().cloned();
        let parameters = Vec::from_iter(parameters.iter().copied().zip(types));

        if self.has_short_waits || self.rights == READER {
            return Box::pin(self.in_transaction(self.client.query_typed(&text, &parameters)))
                .await;
        }

        // Here the isolation level is the default of the server, which may be a stricter one.
        loop {
            match self.client.query_typed(&text, &parameters).await {
                Err(error) if error.code() == Some(&SqlState::T_R_SERIALIZATION_FAILURE) => {}
                rows => return rows,
            }
        }
    }

    /// Sends `request` to a pooler in a transaction with the right settings.
    async fn in_transaction<T>(
        &self,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let begin = settings::for_transaction(self.lock_timeout());
        // All three are sent at once. After an error, the `COMMIT` rolls back.
        let (begun, answer, committed) = tokio::join!(
            biased;
            self.client.batch_execute(&begin),
            request,
            self.client.batch_execute("COMMIT"),
        );
        begun?;
        let answer = answer?;
        committed?;
        Ok(answer)
    }

    /// Returns the condition that the pooler still leads to the same server and store.
    fn same_place(&self, tables: &Tables) -> String {
        format!(
            "{} = {} AND (SELECT id FROM {{schema}}.noex_store) = {}",
            sql::SERVER,
            self.server.id,
            tables.id
        )
    }

    fn lock_timeout(&self) -> &'static str {
        if self.has_short_waits {
            settings::LOCK_TIMEOUT
        } else {
            settings::LONG_LOCK_TIMEOUT
        }
    }

    fn is_lock_timeout(&self, error: &Error) -> bool {
        self.has_short_waits && error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE)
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

        let prepared = timeout(limit, Box::pin(self.parse(tables, statement)))
            .await
            .map_err(|_elapsed| no_answer(limit))?
            .map_err(|error| {
                if self.is_lock_timeout(&error) {
                    BackendError::Locked
                } else {
                    unavailable(&error)
                }
            })?;

        self.prepared
            .lock()
            .insert(statement.text.into(), prepared.clone());
        Ok(prepared)
    }

    async fn parse(
        &self,
        tables: &Tables,
        statement: &Statement<'_>,
    ) -> Result<tokio_postgres::Statement, Error> {
        let Some(prelude) = &self.prelude else {
            let text = self.text(tables, statement, "true");
            return self.client.prepare_typed(&text, statement.types).await;
        };

        let guard = settings::for_prepared_statement(&self.same_place(tables));
        let text = prelude.versioned(&self.text(tables, statement, &guard));
        // Parsing locks the tables, so it needs the lock timeout too.
        self.in_transaction(self.client.prepare_typed(&text, statement.types))
            .await
    }

    fn text(&self, tables: &Tables, statement: &Statement<'_>, guard: &str) -> String {
        let namespace = &tables.namespace;
        let guard = partitions::extend_guard(guard, statement);
        let text = statement.text(namespace, &guard, self.standby_wait);
        row_security::guarded(statement, text, namespace, self.has_row_security)
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.0.abort();
    }
}

pub(crate) async fn within<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, BackendError>>,
) -> Result<T, BackendError> {
    timeout(limit, request)
        .await
        .map_err(|_elapsed| no_answer(limit))?
}

/// Returns `false` for the errors of an outage: of the connection, a resource, or a cancellation.
fn may_be_unsupported(error: &Error) -> bool {
    let Some(state) = error.code() else {
        return false;
    };
    let is_in = |class: &&str| state.code().starts_with(class);
    !["08", "53", "57"].iter().any(is_in)
}

fn field<'a, T: FromSql<'a>>(row: &'a Row, index: usize) -> Result<T, BackendError> {
    row.try_get(index).map_err(|error| unavailable(&error))
}

pub(crate) fn no_answer(limit: Duration) -> BackendError {
    BackendError::Unavailable(format!("no answer from the database within {limit:?}"))
}
