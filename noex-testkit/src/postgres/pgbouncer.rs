//! `PgBouncer`: a pooler in transaction mode, for one test.

use std::fs;

use tokio_postgres::{Client, NoTls};

use super::client::connect;
use super::server::{PostgresServer, SERVER_TIMEOUT, postgres_url};
use crate::machine::free_port;
use crate::process::Process;
use crate::program::server_program;
use crate::wait::eventually_within;

/// A pooler in transaction mode. Dropping this kills it.
#[derive(Debug)]
pub struct PgBouncer {
    /// The port at which it listens.
    pub port: u16,
    _process: Process,
}

impl PgBouncer {
    /// Starts a pooler whose clients share `sessions` connections to `server`.
    pub async fn start(server: &PostgresServer, sessions: usize) -> Self {
        let port = free_port();
        let settings = format!(
            "[databases]\npostgres = host=127.0.0.1 port={} user=admin\n\
             [pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n\
             auth_type = any\npool_mode = transaction\ndefault_pool_size = {sessions}\n\
             server_login_retry = 0.2\n",
            server.port
        );
        fs::write(server.folder().join("pgbouncer.ini"), settings).unwrap();
        let mut command = server.command(server_program("pgbouncer"));
        let pooler = Self {
            port,
            _process: Process::spawn(command.arg("pgbouncer.ini")).quiet(),
        };
        eventually_within(SERVER_TIMEOUT, "PgBouncer starts", async || {
            tokio_postgres::connect(&pooler.url(), NoTls).await.is_ok()
        })
        .await;
        pooler
    }

    /// Returns the URL for the superuser.
    pub fn url(&self) -> String {
        postgres_url(self.port)
    }

    /// Opens a session as the superuser.
    pub async fn client(&self) -> Client {
        connect(&self.url()).await
    }
}
