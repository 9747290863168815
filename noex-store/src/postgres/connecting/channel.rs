//! `Channel`: a connection to the primary that reconnects after a failure.

use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use noex_durable::backend::{BackendError, Key, Pace};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;
use tokio_postgres::Row;

use super::connection::{Connection, within};
use super::database::{Database, Role};
use super::dialer::Dialer;
use super::hosts;
use super::lineage::Server;
use super::lock_queues::LockQueues;
use super::timeouts::{ATTEMPT_TIMEOUT, LOGIN_TIME_MAX};
use crate::postgres::statements::prefetch_sql::Prefetch;
use crate::postgres::statements::session::{Parameters, Session};
use crate::postgres::statements::settings;
use crate::postgres::statements::sql::{self, Statement};

/// The last prefetch during which the connection has failed.
#[derive(Debug)]
pub(crate) struct LostPrefetch {
    pub(crate) at: Instant,
    pub(crate) error: BackendError,
}

#[derive(Debug)]
pub(crate) struct Channel {
    database: Arc<Database>,
    role: Role,
    request_timeout: Duration,
    current: Mutex<Option<Arc<Connection>>>,
    /// Ensures that only one request reconnects at a time. `close` closes this semaphore to prevent
    /// further reconnects.
    connecting: Semaphore,
    /// One for each host.
    dialers: Vec<Dialer>,
    /// Lets one request at a time use a pooler. After an answer, a pooler may give the session to
    /// another client, although it has already forwarded a part of the next request.
    pooler: Semaphore,
    lock_queues: LockQueues,
    lock_timeouts: AtomicU64,
    reconnects: AtomicU64,
    batch_turn: tokio::sync::Mutex<Option<LostPrefetch>>,
    last_batch_end: Mutex<Instant>,
    /// Whether the last large commit has timed out. Extra channels share this with the main one.
    needs_more_time: Arc<AtomicBool>,
    is_extra: bool,
}

/// A request in progress. Dropping it closes its connection, if it has one.
struct Request<'a> {
    channel: &'a Channel,
    connection: Option<&'a Arc<Connection>>,
}

impl Channel {
    /// Without a `first` connection, the first statement opens one.
    pub(crate) fn new(
        first: Option<Connection>,
        role: Role,
        database: &Arc<Database>,
        request_timeout: Duration,
    ) -> Self {
        Self {
            database: Arc::clone(database),
            role,
            request_timeout,
            current: Mutex::new(first.map(Arc::new)),
            connecting: Semaphore::new(1),
            dialers: Vec::from_iter((0..database.address.hosts()).map(|_| Dialer::default())),
            pooler: Semaphore::new(1),
            lock_queues: LockQueues::default(),
            lock_timeouts: AtomicU64::new(0),
            reconnects: AtomicU64::new(0),
            batch_turn: tokio::sync::Mutex::default(),
            last_batch_end: Mutex::new(Instant::now()),
            needs_more_time: Arc::default(),
            is_extra: false,
        }
    }

    /// Opens another connection to the server of this one. The new channel never reconnects, so no
    /// request waits for a login.
    pub(super) async fn open_extra(&self) -> Result<Self, BackendError> {
        let main = self.connection().await?;
        // A full session pooler lets a login wait instead of refusing it.
        let limit = if main.is_pooled {
            ATTEMPT_TIMEOUT
        } else {
            LOGIN_TIME_MAX
        };
        let login = Box::pin(Arc::clone(&self.database).connect(main.server.host, self.role));
        drop(main);
        let connection = within(limit, Dialer::default().attempt(login)).await?;
        if let Some(main) = self.connected() {
            connection.inherit_catch_up(&main);
        }

        let mut channel = Self::new(
            Some(connection),
            self.role,
            &self.database,
            self.request_timeout,
        );
        channel.is_extra = true;
        channel.needs_more_time = Arc::clone(&self.needs_more_time);
        channel.connecting.close();
        Ok(channel)
    }

    pub(super) fn is_connected(&self) -> bool {
        self.connected().is_some()
    }

    /// Runs a statement once. On a direct connection, concurrent statements are pipelined.
    pub(crate) async fn try_execute(
        &self,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        let (connection, permit) = self.take_turn().await?;
        let mut request = Request::new(self, &connection, permit.as_ref());
        let rows = match self.role {
            Role::Leases => self.change_lease(&connection, statement, parameters).await,
            Role::States => {
                let tables = &self.database.tables;
                let query =
                    || connection.query(tables, statement, parameters, self.request_timeout);
                self.on_primary(&connection, query).await
            }
        };

        // Drop the connection even if the server answered, because it may no longer be the primary.
        let has_failed = matches!(rows, Err(BackendError::Unavailable(_)));
        request.connection = if has_failed { Some(&connection) } else { None };
        drop(request);
        if matches!(rows, Err(BackendError::Locked)) {
            self.lock_timeouts.fetch_add(1, Ordering::Relaxed);
        }
        rows
    }

    /// Has the server read the pages of these states concurrently. The inner error is one that the
    /// server has reported, after which the connection stays open.
    pub(crate) async fn prefetch(
        &self,
        keys: &[&Key],
    ) -> Result<Result<(), BackendError>, BackendError> {
        let prefetch = Prefetch::new(&self.database.tables.namespace, keys);
        let (connection, permit) = self.take_turn().await?;
        let mut request = Request::new(self, &connection, permit.as_ref());
        let send = || within(self.request_timeout, connection.prefetch(&prefetch));
        let answer = self.on_primary(&connection, send).await;
        request.connection = if answer.is_err() {
            Some(&connection)
        } else {
            None
        };
        answer
    }

    /// Like [`Session::run`], but converts every error to [`BackendError::Unavailable`].
    pub(crate) async fn query(
        &self,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        self.run(statement, parameters)
            .await
            .map_err(|error| BackendError::Unavailable(error.to_string()))
    }

    /// Runs the `write` of one large commit. If the last one has timed out, the server gives this one
    /// more time.
    ///
    /// The request keeps its own time-out, so an outage is noticed as early as ever. The server then
    /// finishes the statement by itself, and a later attempt finds that the commit is stored.
    pub(crate) async fn write_large<T>(
        &self,
        write: impl Future<Output = Result<T, BackendError>>,
    ) -> Result<T, BackendError> {
        let mut extended = None;
        if self.needs_more_time.load(Ordering::Relaxed) {
            let connection = self.connection().await?;
            self.set(&connection, settings::LONG_TIMEOUT).await?;
            extended = Some(connection);
        }

        let sent = Instant::now();
        let outcome = write.await;
        if outcome.is_ok() {
            // The main channel may be about to retry another commit.
            if !self.is_extra {
                self.needs_more_time.store(false, Ordering::Relaxed);
            }
        } else if Pace::is_timeout(sent.elapsed()) {
            self.handle_large_timeout();
        }

        if let Some(connection) = extended {
            let _disconnected_otherwise = self.set(&connection, settings::USUAL_TIMEOUT).await;
        }
        outcome
    }

    /// Records that a request with a large commit has timed out.
    pub(crate) fn handle_large_timeout(&self) {
        self.needs_more_time.store(true, Ordering::Relaxed);
    }

    /// A batch holds this lock during its prefetch, so that no later batch overtakes it.
    pub(crate) async fn batch_turn(&self) -> tokio::sync::MutexGuard<'_, Option<LostPrefetch>> {
        self.batch_turn.lock().await
    }

    /// Records the end of a batch that was `sent` at this time. Returns how long it took, without its
    /// wait for the batch before it.
    pub(crate) fn handle_batch_end(&self, sent: Instant) -> Duration {
        let now = Instant::now();
        let last_end = mem::replace(&mut *self.last_batch_end.lock(), now);
        now.saturating_duration_since(sent.max(last_end))
    }

    /// Counts the attempts that have failed with [`BackendError::Locked`].
    pub(crate) fn lock_timeouts(&self) -> u64 {
        self.lock_timeouts.load(Ordering::Relaxed)
    }

    /// Aborts the connection, which fails the running statements. The next statement reconnects.
    pub(crate) fn disconnect(&self) {
        if let Some(connection) = self.current.lock().take() {
            connection.abort();
        }
    }

    /// Makes `server` the primary, and fails the statements on the last one. If that has an earlier
    /// timeline, the channel doesn't return to it.
    pub(super) async fn move_to(&self, server: Server) {
        let Ok(_permit) = self.connecting.acquire().await else {
            return;
        };
        let mut current = self.current.lock();
        self.database.set_primary(server);
        if let Some(last) = current.take() {
            last.abort();
        }
    }

    pub(crate) async fn close(&self) {
        self.connecting.close();
        for dialer in &self.dialers {
            dialer.cancel();
        }
        let connection = self.current.lock().take();
        if let Some(connection) = connection.and_then(Arc::into_inner) {
            connection.close().await;
        }
    }

    /// Returns the connection. Behind a pooler, this waits for the permit to use it.
    async fn take_turn(
        &self,
    ) -> Result<(Arc<Connection>, Option<SemaphorePermit<'_>>), BackendError> {
        let connection = self.connection().await?;
        if !connection.is_pooled {
            return Ok((connection, None));
        }
        let next = async { Ok(self.pooler.acquire().await) };
        let permit = within(self.request_timeout, next)
            .await?
            .expect("this semaphore is never closed");
        // The request before this one may have dropped the connection.
        Ok((self.connection().await?, Some(permit)))
    }

    /// Changes a setting of `connection`, or else closes it.
    async fn set(&self, connection: &Arc<Connection>, sql: &str) -> Result<(), BackendError> {
        let mut request = Request {
            channel: self,
            connection: Some(connection),
        };
        within(self.request_timeout, connection.set(sql)).await?;
        request.connection = None;
        Ok(())
    }

    async fn change_lease(
        &self,
        connection: &Arc<Connection>,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        let tables = &self.database.tables;
        let limit = self.request_timeout;
        let rows = connection
            .query(tables, statement, parameters, limit)
            .await?;
        if rows.is_empty() {
            // Nothing was committed, so this may be a former primary that never had the lease.
            connection.query(tables, &sql::CONFIRM, &[], limit).await?;
        } else if let Some(current) = &*self.current.lock()
            && Arc::ptr_eq(current, connection)
        {
            // The condition keeps a late answer from undoing `move_to`.
            self.database.set_primary(connection.server);
        }
        Ok(rows)
    }

    /// Sends a request, but gives up as soon as another server is the primary.
    async fn on_primary<T, F: Future<Output = Result<T, BackendError>>>(
        &self,
        connection: &Connection,
        send: impl FnOnce() -> F,
    ) -> Result<T, BackendError> {
        tokio::select! {
            biased;
            () = self.database.primary_is(|id| id != connection.server.id) => {
                Err(BackendError::Unavailable("another server is now the primary".into()))
            }
            answer = send() => answer,
        }
    }

    pub(super) async fn connection(&self) -> Result<Arc<Connection>, BackendError> {
        match self.connected() {
            Some(connection) => Ok(connection),
            None => Box::pin(self.reconnect()).await,
        }
    }

    fn connected(&self) -> Option<Arc<Connection>> {
        let connection = match &*self.current.lock() {
            Some(connection) if !connection.is_closed() => Arc::clone(connection),
            Some(_) | None => return None,
        };
        let is_primary = connection.server.id == self.database.primary().id;
        if is_primary || self.role == Role::Leases {
            Some(connection)
        } else {
            None
        }
    }

    async fn reconnect(&self) -> Result<Arc<Connection>, BackendError> {
        let permit = within(ATTEMPT_TIMEOUT, async {
            Ok(self.connecting.acquire().await)
        });
        let Ok(_permit) = permit.await? else {
            return Err(BackendError::Unavailable("the store is closed".into()));
        };
        if let Some(connection) = self.connected() {
            return Ok(connection);
        }
        let last = self.database.primary().host;
        let attempt = |host: usize| {
            let login = Box::pin(Arc::clone(&self.database).connect(host, self.role));
            within(ATTEMPT_TIMEOUT, self.dialers[host].attempt(login))
        };
        let hosts = self.dialers.len();
        let opened = match self.role {
            Role::States => hosts::first_of(hosts, last, attempt).await,
            Role::Leases => {
                let is_enough = |found: &Connection| self.database.has_just_renewed(&found.server);
                match hosts::all_of(hosts, last, attempt, is_enough).await {
                    Ok(found) => self.database.choose(found).await,
                    Err(error) => Err(error),
                }
            }
        };
        if opened.is_err() {
            self.database.needs_room.notify_one();
        }
        let connection = Arc::new(opened?);
        for dialer in &self.dialers {
            dialer.cancel();
        }
        self.reconnects.fetch_add(1, Ordering::Relaxed);
        *self.current.lock() = Some(Arc::clone(&connection));
        Ok(connection)
    }
}

impl Session for Channel {
    /// Runs a statement, and repeats it for some seconds while it meets a lock.
    async fn run(
        &self,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        let attempt = || self.try_execute(statement, parameters);
        self.lock_queues.run(statement.text, attempt).await
    }

    fn reconnects(&self) -> u64 {
        self.reconnects.load(Ordering::Relaxed)
    }
}

impl<'a> Request<'a> {
    /// If the caller gives up, the next request to a pooler must not follow an unanswered one.
    const fn new(
        channel: &'a Channel,
        connection: &'a Arc<Connection>,
        pooler: Option<&SemaphorePermit<'_>>,
    ) -> Self {
        Self {
            channel,
            connection: if pooler.is_some() {
                Some(connection)
            } else {
                None
            },
        }
    }
}

impl Drop for Request<'_> {
    fn drop(&mut self) {
        if let Some(connection) = self.connection {
            let mut current = self.channel.current.lock();
            current.take_if(|current| Arc::ptr_eq(current, connection));
            connection.abort();
        }
    }
}
