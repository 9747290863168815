//! `StandbyWatch`: watches one host over a kept connection, and records its promotion in the store.

use std::sync::Arc;
use std::time::Duration;

use noex_durable::backend::BackendError;
use tokio::time::{sleep, timeout};

use super::channel::Channel;
use super::conflict::read_leases;
use super::connection::{Connection, Tables, no_answer};
use super::database::Database;
use super::standby_history::{Finding, ServerRole, StandbyHistory};
use super::timeouts::{ATTEMPT_TIMEOUT, LOGIN_TIME_MAX};
use crate::postgres::endpoint::login::{Cause, LoginError};
use crate::postgres::statements::promotion_sql;

/// The pause between two looks. A node renews its lease twice in it.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The longest pause between two logins. It doubles while the host answers with errors.
const PAUSE_MAX: Duration = Duration::from_secs(10);

pub(super) struct StandbyWatch {
    database: Arc<Database>,
    /// A channel to the primary.
    channel: Arc<Channel>,
    host: usize,
    connection: Option<Connection>,
    /// The IDs of the primary and of the server that `history` is about.
    servers: Option<(i64, i64)>,
    history: StandbyHistory,
    /// The last finding that the primary has stored.
    recorded: Option<Finding>,
}

impl StandbyWatch {
    pub(super) fn new(database: Arc<Database>, channel: Arc<Channel>, host: usize) -> Self {
        Self {
            database,
            channel,
            host,
            connection: None,
            servers: None,
            history: StandbyHistory::default(),
            recorded: None,
        }
    }

    pub(super) async fn run(mut self) {
        let mut pause = LOOK_INTERVAL;
        loop {
            // Errors are not logged: a standby may be down for a long time, and nodes don't need it.
            pause = match Box::pin(self.look()).await {
                Err(error) if error.cause != Cause::Unreachable => PAUSE_MAX.min(pause * 2),
                Ok(()) | Err(_) => LOOK_INTERVAL,
            };
            sleep(pause).await;
        }
    }

    /// After an error, the connection is closed.
    async fn look(&mut self) -> Result<(), LoginError> {
        let primary = self.database.primary();
        let last_renewal = self.database.history.lock().last_renewal();
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None if self.host == primary.host => return Ok(()),
            None => self.log_in().await?,
        };
        let server = connection.server.id;
        if server == primary.id {
            connection.close().await;
            return Err(LoginError::new(Cause::Other, "this is the primary"));
        }
        if self.servers != Some((primary.id, server)) {
            self.servers = Some((primary.id, server));
            self.history = StandbyHistory::default();
            self.recorded = None;
        }

        // In this order, the leases of a writable server have all renewals that it has replayed.
        let tables = &self.database.tables;
        let role = read_role(&connection, tables).await?;
        if role == ServerRole::InRecovery {
            self.history.handle_recovery(last_renewal);
        }
        let leases = read_leases(&connection, tables).await?;
        self.connection = Some(connection);

        let renewal = self.database.history.lock().last_renewal();
        if let Some(finding) = self.history.handle_leases(role, leases, renewal) {
            let _repeated_after_the_next_look = self.record(finding, primary.id, server).await;
        }
        Ok(())
    }

    async fn record(
        &mut self,
        finding: Finding,
        primary: i64,
        server: i64,
    ) -> Result<(), BackendError> {
        let is_new = self.recorded != Some(finding);
        match finding {
            Finding::Promoted if is_new => {
                let name = self.database.address.host_name(self.host);
                self.channel
                    .try_execute(&promotion_sql::OPEN, &[&primary, &server, &name.as_bytes()])
                    .await?;
            }
            Finding::Promoted | Finding::Unused => {
                self.channel
                    .try_execute(&promotion_sql::REFRESH, &[&server])
                    .await?;
            }
            Finding::Used if is_new => {
                self.channel
                    .try_execute(&promotion_sql::DISMISS, &[&primary, &server])
                    .await?;
            }
            Finding::Used => {}
        }
        self.recorded = Some(finding);
        Ok(())
    }

    async fn log_in(&self) -> Result<Connection, LoginError> {
        let address = self.database.address.with_any_session();
        let login = Box::pin(Connection::open(&address, self.host));
        let connection = timeout(LOGIN_TIME_MAX, login)
            .await
            .map_err(|_elapsed| no_answer(LOGIN_TIME_MAX))??;
        Ok(connection.read_only())
    }
}

async fn read_role(connection: &Connection, tables: &Tables) -> Result<ServerRole, BackendError> {
    let rows = connection
        .query(tables, &promotion_sql::ROLE, &[], ATTEMPT_TIMEOUT)
        .await?;
    Ok(match rows.first() {
        Some(row) if row.get(0) => ServerRole::InRecovery,
        Some(row) if row.get(1) => ServerRole::Writable,
        Some(_) | None => ServerRole::ReadOnly,
    })
}
