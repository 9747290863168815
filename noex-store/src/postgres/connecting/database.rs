//! `Database`: what the channels of a store share, including which server is the primary.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use noex_core::report;
use noex_core::runtime::{self, timeout};
use noex_durable::backend::{BackendError, Beat};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::conflict::{Conflict, keep_only, one_for_each_server, read_leases};
use super::connection::{Connection, Tables};
use super::host_history::HostHistory;
use super::lineage::Server;
use super::probe;
use super::timeouts::LOGIN_TIME_MAX;
use crate::postgres::endpoint::address::Address;
use crate::postgres::endpoint::login::{Cause, LoginError};
use crate::postgres::statements::sql;

/// How long a new connection for states waits until its server has renewed the lease.
const PRIMARY_TIMEOUT: Duration = Duration::from_secs(2);

/// For how long after a renewal the same server is used again without asking the other hosts. A
/// silent host would otherwise delay the retry of a failed renewal until the lease has expired.
const BRIEF_OUTAGE: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct Database {
    pub(crate) address: Address,
    pub(crate) tables: Tables,
    /// Drives the connections for states. All callers share them, whichever has opened them.
    runtime: Handle,
    /// The last server that has committed a change of this node's lease.
    primary: watch::Sender<Server>,
    /// When the primary has last committed a change of the lease.
    renewed: Mutex<Instant>,
    pub(super) history: Mutex<HostHistory>,
    hold: Mutex<Option<Hold>>,
    has_warned_of_lineage: AtomicBool,
    /// Tells the pool that its connections may be in the way of a main one.
    pub(crate) needs_room: Notify,
}

/// Commits wait, because a standby was promoted while the primary still runs.
#[derive(Debug, Clone)]
pub(crate) struct Hold {
    pub(super) primary_id: i64,
    /// The key of the promotion's row.
    pub(super) key: Vec<u8>,
    /// How many successive reads have found that no node has seen the promoted server lately.
    pub(super) stale_reads: u32,
    /// The names of the two hosts.
    pub(crate) primary: String,
    pub(crate) promoted: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// The channel finds the primary. Its statements return rows only if they have changed a lease.
    Leases,
    /// The channel only uses the primary that was found.
    States,
}

impl Database {
    /// `first` is the connection for leases, on which the lineage was read.
    pub(crate) fn new(address: Address, tables: Tables, first: &Connection) -> Self {
        let database = Self {
            history: Mutex::new(HostHistory::new(address.hosts(), first.server)),
            address,
            tables,
            runtime: Handle::current(),
            primary: watch::Sender::new(first.server),
            renewed: Mutex::new(Instant::now()),
            hold: Mutex::default(),
            has_warned_of_lineage: AtomicBool::new(false),
            needs_room: Notify::new(),
        };
        database.warn_of_missing_lineage(first);
        database
    }

    pub(crate) fn primary(&self) -> Server {
        *self.primary.borrow()
    }

    pub(super) fn set_primary(&self, server: Server) {
        *self.renewed.lock() = Instant::now();
        self.history.lock().handle_primary(server);

        let replace = |primary: &mut Server| std::mem::replace(primary, server).id != server.id;
        self.primary.send_if_modified(replace);
    }

    /// A hold ends as soon as another server is the primary.
    pub(crate) fn hold(&self) -> Option<Hold> {
        let hold = self.hold.lock().clone();
        hold.filter(|hold| hold.primary_id == self.primary().id)
    }

    pub(super) fn set_hold(&self, hold: Option<Hold>) {
        *self.hold.lock() = hold;
    }

    /// Records that the primary has begun or renewed the lease.
    pub(crate) fn handle_renewal(&self, renewal: Beat) {
        self.history.lock().handle_renewal(renewal);
    }

    pub(super) async fn primary_is(&self, is_wanted: impl Fn(i64) -> bool) {
        let mut primary = self.primary.subscribe();
        let found = primary.wait_for(|server| is_wanted(server.id)).await;
        drop(found.expect("`self` has the sender"));
    }

    /// Returns `true` if `server` has renewed the lease a moment ago.
    pub(super) fn has_just_renewed(&self, server: &Server) -> bool {
        server.id == self.primary().id && self.renewed.lock().elapsed() < BRIEF_OUTAGE
    }

    /// Connects to one host, if it has this store and can be the primary.
    pub(super) async fn connect(
        self: Arc<Self>,
        host: usize,
        role: Role,
    ) -> Result<Connection, LoginError> {
        match role {
            Role::Leases => {
                let connection = self.examine(host).await?;
                if !self.history.lock().admit(&connection.server) {
                    return Err(self.refusal(host));
                }
                if self.address.hosts() > 1 {
                    self.confirm(&connection).await?;
                }
                Ok(connection)
            }
            Role::States => {
                let connection = runtime::inside(&self.runtime, Box::pin(self.open(host))).await?;
                self.wait_for_renewal(&connection.server).await?;
                Ok(connection.with_short_waits().await?)
            }
        }
    }

    /// Like [`open`](Self::open), but also reads the lineage, and adds what it finds to the history.
    pub(super) async fn examine(&self, host: usize) -> Result<Connection, LoginError> {
        let connection = match self.open(host).await {
            Ok(connection) => connection.with_lineage().await?,
            Err(error) => {
                let is_news = self.history.lock().would_learn_from_standby(host);
                if error.cause == Cause::ReadOnly
                    && is_news
                    && probe::is_standby(&self.address, host).await
                {
                    self.history.lock().handle_standby(host);
                }
                return Err(error);
            }
        };
        self.warn_of_missing_lineage(&connection);

        let server = &connection.server;
        if server.id == self.primary().id {
            self.history.lock().handle_alias(host);
        } else if self.history.lock().is_as_left(server) {
            let leases = read_leases(&connection, &self.tables).await?;
            self.history.lock().handle_leases(server, &leases);
        }
        Ok(connection)
    }

    /// Logs in at one host, if it has this store.
    pub(super) async fn open(&self, host: usize) -> Result<Connection, LoginError> {
        let tables = &self.tables;
        let connection = Connection::open(&self.address, host).await?;
        connection.check_visible(&tables.namespace).await?;
        let (found, schema) = connection.store(&tables.namespace).await?;
        schema
            .check()
            .map_err(|newer| LoginError::new(Cause::Refused, newer))?;
        if found.id != tables.id {
            return Err(LoginError::new(
                Cause::Refused,
                "the database now has another store; restart this node if that is intended",
            ));
        }
        Ok(connection)
    }

    /// Waits until the server has shown that it can commit. A former primary still accepts logins,
    /// but can't commit without its synchronous standby.
    pub(super) async fn confirm(&self, connection: &Connection) -> Result<(), BackendError> {
        let confirm = connection.query(&self.tables, &sql::CONFIRM, &[], LOGIN_TIME_MAX);
        confirm.await.map(drop)
    }

    /// Chooses the connection on which the lease is renewed next, from at least one.
    pub(super) async fn choose(
        &self,
        connections: Vec<Connection>,
    ) -> Result<Connection, BackendError> {
        let connections = one_for_each_server(connections).await;
        let is_current = |connection: &Connection| connection.server.id == self.primary().id;
        let current = connections.iter().position(is_current);
        let is_rival = |connection: &Connection| self.history.lock().is_rival(&connection.server);

        // The leases of a known rival say nothing about a failover. The primary may have restarted.
        let is_own = |connection: &Connection| self.history.lock().is_primary(&connection.server);
        if connections.iter().any(is_rival)
            && let Some(own) = current.or_else(|| connections.iter().position(is_own))
        {
            return Ok(keep_only(connections, own).await);
        }

        let position = match current {
            _ if connections.len() == 1 => 0,
            Some(current) if self.has_just_renewed(&connections[current].server) => current,
            Some(_) | None => {
                let conflict = Conflict::observe(&connections, &self.tables).await?;
                // If all nodes have lost their connections at once, no lease is renewed anywhere.
                let Some(position) = conflict.only_used().or(current) else {
                    let precedes = |one: &_, other: &_| self.history.lock().precedes(one, other);
                    let explanation = conflict.explain(&self.address, precedes);
                    return Err(BackendError::Unavailable(explanation));
                };
                position
            }
        };
        Ok(keep_only(connections, position).await)
    }

    /// Fails for a former primary with the same error as the lease does, because `noex status` only
    /// shows the latest error.
    async fn wait_for_renewal(&self, server: &Server) -> Result<(), LoginError> {
        let is_former = || self.history.lock().is_former(server);
        let renewed = self.primary_is(|id| id == server.id);
        if !is_former() && timeout(PRIMARY_TIMEOUT, renewed).await.is_ok() {
            return Ok(());
        }
        if is_former() {
            return Err(self.refusal(server.host));
        }
        Err(BackendError::Unavailable("this server has not renewed the lease yet".into()).into())
    }

    fn refusal(&self, host: usize) -> LoginError {
        let host = self.address.host_name(host);
        LoginError::new(
            Cause::Other,
            format!(
                "{host} is a former primary, an older snapshot, or the old side of a blue/green \
                 switch, and lacks the changes since the failover; if it is meant to be the \
                 primary, stop all nodes first, and then start them again"
            ),
        )
    }

    fn warn_of_missing_lineage(&self, connection: &Connection) {
        if let Some(error) = &connection.lineage_error
            && !self.has_warned_of_lineage.swap(true, Ordering::Relaxed)
        {
            report!(
                warn, EventKind::UnsafeSetting,
                host = %self.address.host_name(connection.server.host), %error,
                "the database does not tell its timeline, so the protection against a former \
                 primary is off; after a failover, keep the former primary from starting, or let \
                 this user call pg_control_system, pg_current_wal_lsn and pg_walfile_name"
            );
        }
    }
}
