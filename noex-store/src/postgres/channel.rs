//! `Channel`: a connection to the primary that reconnects after a failure.

use std::sync::Arc;
use std::time::Duration;

use noex_gen_server::store::backend::BackendError;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use tokio_postgres::Row;

use super::address::Address;
use super::connection::{Connection, Parameters, Server, Tables, within};
use super::hosts;
use super::sql::{self, Statement};

/// The time-out for opening a TCP connection to one host, unless the URL sets `connect_timeout`. It
/// is short, because the operating system's own retries back off, and would be slow to notice that
/// an outage has ended.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// The time allowed for DNS, TLS and the login, in addition to the connect time-outs.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Channel {
    database: Arc<Database>,
    role: Role,
    request_timeout: Duration,
    current: Mutex<Option<Arc<Connection>>>,
    /// Ensures that only one request reconnects at a time. `close` closes this semaphore to prevent
    /// further reconnects.
    connecting: Semaphore,
    /// Lets one request at a time use a pooler. After an answer, a pooler may give the session to
    /// another client, although it has already forwarded a part of the next request.
    turn: Semaphore,
}

/// What the channels of a store share.
#[derive(Debug)]
pub(super) struct Database {
    pub(super) address: Address,
    pub(super) tables: Tables,
    /// The last server that has committed a change of this node's lease.
    pub(super) primary: watch::Sender<Server>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// The channel finds the primary. Its statements return rows only if they have changed a lease.
    Leases,
    /// The channel only uses the primary that was found.
    States,
}

/// A request in progress. Dropping it closes its connection, if it has one.
struct Request<'a> {
    channel: &'a Channel,
    connection: Option<&'a Arc<Connection>>,
}

impl Channel {
    pub(super) fn new(
        first: Connection,
        role: Role,
        database: &Arc<Database>,
        request_timeout: Duration,
    ) -> Self {
        Self {
            database: Arc::clone(database),
            role,
            request_timeout,
            current: Mutex::new(Some(Arc::new(first))),
            connecting: Semaphore::new(1),
            turn: Semaphore::new(1),
        }
    }

    /// Runs a statement. On a direct connection, concurrent statements are pipelined.
    pub(super) async fn execute(
        &self,
        statement: &Statement,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        let (mut connection, mut turn) = (self.connection().await?, None);
        if connection.is_pooled {
            let next = async { Ok(self.turn.acquire().await) };
            turn = Some(within(self.request_timeout, next).await?);
            connection = self.connection().await?;
        }
        // If the caller gives up, the next request to a pooler must not follow an unanswered one.
        let mut request = Request {
            channel: self,
            connection: turn.is_some().then_some(&connection),
        };
        let rows = within(self.request_timeout, async {
            match self.role {
                Role::Leases => self.change_lease(&connection, statement, parameters).await,
                Role::States => self.on_primary(&connection, statement, parameters).await,
            }
        });
        let rows = rows.await;
        // Drop the connection even if the server answered, because it may no longer be the primary.
        let has_failed = matches!(rows, Err(BackendError::Unavailable(_)));
        request.connection = has_failed.then_some(&connection);
        drop(request);
        rows
    }

    /// Like [`execute`](Self::execute), but converts every error to [`BackendError::Unavailable`].
    pub(super) async fn query(
        &self,
        statement: &Statement,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        let rows = self.execute(statement, parameters).await;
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

    async fn change_lease(
        &self,
        connection: &Connection,
        statement: &Statement,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        let (tables, server) = (&self.database.tables, connection.server);
        let rows = connection.query(tables, statement, parameters).await?;
        if rows.is_empty() {
            // Nothing was committed, so this may be a former primary that never had the lease.
            connection.query(tables, &sql::CONFIRM, &[]).await?;
        } else {
            let replace = |primary: &mut Server| std::mem::replace(primary, server).id != server.id;
            self.database.primary.send_if_modified(replace);
        }
        Ok(rows)
    }

    /// Runs a statement, but gives up as soon as another server is the primary.
    async fn on_primary(
        &self,
        connection: &Connection,
        statement: &Statement,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        tokio::select! {
            biased;
            () = self.primary_is(|id| id != connection.server.id) => {
                Err(BackendError::Unavailable("another server is now the primary".into()))
            }
            rows = connection.query(&self.database.tables, statement, parameters) => rows,
        }
    }

    async fn primary_is(&self, is_wanted: impl Fn(i64) -> bool) {
        let mut primary = self.database.primary.subscribe();
        let found = primary.wait_for(|it| is_wanted(it.id)).await;
        drop(found.expect("the channel owns the sender"));
    }

    async fn connection(&self) -> Result<Arc<Connection>, BackendError> {
        match self.connected() {
            Some(connection) => Ok(connection),
            None => Box::pin(self.reconnect()).await,
        }
    }

    fn connected(&self) -> Option<Arc<Connection>> {
        let connection = self.current.lock().clone().filter(|it| !it.is_closed())?;
        let is_primary = connection.server.id == self.database.primary.borrow().id;
        (is_primary || self.role == Role::Leases).then_some(connection)
    }

    async fn reconnect(&self) -> Result<Arc<Connection>, BackendError> {
        let address = &self.database.address;
        let limit = address.time_for_all_hosts(CONNECT_TIMEOUT);
        let limit = limit.saturating_add(LOGIN_TIMEOUT);
        let permit = within(limit, async { Ok(self.connecting.acquire().await) });
        let Ok(_permit) = permit.await? else {
            return Err(BackendError::Unavailable("the store is closed".into()));
        };
        if let Some(connection) = self.connected() {
            return Ok(connection);
        }
        let last = self.database.primary.borrow().host;
        let attempt = |host| within(limit, self.connect(host));
        let connection = Arc::new(hosts::first_of(address.hosts(), last, attempt).await?);
        *self.current.lock() = Some(Arc::clone(&connection));
        Ok(connection)
    }

    /// Connects to one host, if it has this store and is the primary.
    async fn connect(&self, host: usize) -> Result<Connection, BackendError> {
        let (address, tables) = (&self.database.address, &self.database.tables);
        let connection = Connection::open(address, host, CONNECT_TIMEOUT).await?;
        let (found, schema) = connection.store(&tables.namespace).await?;
        let schema = schema.check();
        schema.map_err(|newer| BackendError::Unavailable(newer.to_string()))?;
        if found.id != tables.id {
            return Err(BackendError::Unavailable(
                "the database now has another store; restart this node if that is intended".into(),
            ));
        }
        match self.role {
            Role::Leases if address.hosts() == 1 => {}
            // A former primary still accepts logins, but can't commit without its standby.
            Role::Leases => drop(connection.query(tables, &sql::CONFIRM, &[]).await?),
            Role::States => {
                let renewed = self.primary_is(|id| id == connection.server.id);
                timeout(LOGIN_TIMEOUT, renewed).await.map_err(|_elapsed| {
                    BackendError::Unavailable("this server has not renewed the lease yet".into())
                })?;
            }
        }
        Ok(connection)
    }
}

impl Drop for Request<'_> {
    fn drop(&mut self) {
        if let Some(connection) = self.connection {
            let mut current = self.channel.current.lock();
            current.take_if(|it| Arc::ptr_eq(it, connection));
            connection.abort();
        }
    }
}
