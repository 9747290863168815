//! `PgBouncer`: a pooler in transaction mode, for one test.

use std::fs;
use std::process::Command;

use tokio_postgres::{Client, NoTls};

use super::client::connect;
use super::server::{PostgresServer, SERVER_TIMEOUT, postgres_url};
use crate::machine::free_port;
use crate::process::Process;
use crate::program::{repository, run, server_program};
use crate::wait::eventually_within;

/// A pooler in transaction mode. Dropping this kills it.
#[derive(Debug)]
pub struct PgBouncer {
    /// The port at which it listens.
    pub port: u16,
    command: Command,
    process: Process,
}

impl PgBouncer {
    /// Starts a pooler whose clients share `sessions` connections to `server`.
    ///
    /// This is the installed program, unless the test runs with `NOEX_STORE_PREPARED_STATEMENTS=on`.
    pub async fn start(server: &PostgresServer, sessions: usize) -> Self {
        if std::env::var("NOEX_STORE_PREPARED_STATEMENTS").as_deref() == Ok("on") {
            Self::with_statement_cache(server, sessions, 200).await
        } else {
            Self::installed(server, sessions).await
        }
    }

    /// Starts the installed program, without support for prepared statements.
    pub async fn installed(server: &PostgresServer, sessions: usize) -> Self {
        let command = server.command(server_program("pgbouncer"));
        let pooler = Self::spawn(command, server, sessions, "").await;
        let _unknown_before_1_21 = pooler.try_set("max_prepared_statements = 0").await;
        pooler
    }

    /// Starts PgBouncer 1.24, which keeps up to `statements` prepared statements in each session.
    pub async fn with_statement_cache(
        server: &PostgresServer,
        sessions: usize,
        statements: usize,
    ) -> Self {
        let settings = format!("max_prepared_statements = {statements}");
        Self::with_settings(server, sessions, &settings).await
    }

    /// Starts PgBouncer 1.24, with more lines for its configuration file.
    pub async fn with_settings(server: &PostgresServer, sessions: usize, settings: &str) -> Self {
        let built = repository().join("target/pgbouncer-1.24/pgbouncer");
        assert!(built.exists(), "run `scripts/pgbouncer.sh` first");
        // The server's user may not be allowed to read the repository. Another process makes the copy,
        // because a concurrent fork would inherit the open file, and Linux would refuse to run it.
        let program = server.folder().join("pgbouncer");
        run(Command::new("install").arg(built).arg(&program));
        Self::spawn(server.command(program), server, sessions, settings).await
    }

    /// Kills the pooler, and starts it again with its original settings.
    pub async fn restart(&mut self) {
        self.process.kill();
        self.process = Process::spawn(&mut self.command).quiet();
        self.wait_until_ready().await;
    }

    /// Applies `name = value` while the clients stay connected.
    pub async fn set(&self, setting: &str) {
        self.try_set(setting).await.unwrap();
    }

    /// Returns the log since the last start.
    pub fn log(&self) -> String {
        self.process.log().text()
    }

    /// Returns the URL for the superuser.
    pub fn url(&self) -> String {
        postgres_url(self.port)
    }

    /// Opens a session as the superuser.
    pub async fn client(&self) -> Client {
        connect(&self.url()).await
    }

    async fn spawn(
        mut command: Command,
        server: &PostgresServer,
        sessions: usize,
        more: &str,
    ) -> Self {
        let port = free_port();
        let settings = format!(
            "[databases]\npostgres = host=127.0.0.1 port={} user=admin\n\
             [pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n\
             auth_type = any\npool_mode = transaction\ndefault_pool_size = {sessions}\n\
             server_login_retry = 0.2\nadmin_users = admin\n{more}\n",
            server.port
        );
        let file = server.folder().join(format!("pgbouncer-{port}.ini"));
        fs::write(&file, settings).unwrap();
        let process = Process::spawn(command.arg(file)).quiet();
        let pooler = Self {
            port,
            command,
            process,
        };
        pooler.wait_until_ready().await;
        pooler
    }

    async fn wait_until_ready(&self) {
        eventually_within(SERVER_TIMEOUT, "PgBouncer starts", async || {
            tokio_postgres::connect(&self.url(), NoTls).await.is_ok()
        })
        .await;
    }

    async fn try_set(&self, setting: &str) -> Result<(), tokio_postgres::Error> {
        let console = connect(&format!(
            "postgres://admin@127.0.0.1:{}/pgbouncer",
            self.port
        ))
        .await;
        console.batch_execute(&format!("SET {setting}")).await
    }
}
