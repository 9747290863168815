//! `Session`: a connection of the user's own, with one of two clients.

use std::process::{Command, Stdio};

use noex::store::PreparedMessage;
use noex_testkit::{Process, connect, repository};
use test_stores::wait::TIMEOUT;
use tokio_postgres::Client;

/// Dropping this ends the connection. For sqlx, it kills the process.
pub(super) enum Session {
    TokioPostgres(Client),
    Sqlx(Process),
}

impl Session {
    pub(super) async fn tokio_postgres(url: &str) -> Self {
        Self::TokioPostgres(connect(url).await)
    }

    /// `route` is `direct` or `pooled`.
    pub(super) fn sqlx(url: &str, route: &str) -> Self {
        let path = repository().join("target/sqlx/debug/sqlx-client");
        let build =
            "cargo build --manifest-path tests/programs/sqlx/Cargo.toml --target-dir target/sqlx";
        assert!(path.exists(), "run `{build}` first");
        let mut command = Command::new(path);
        command.args([url, route]).stdin(Stdio::piped());
        Self::Sqlx(Process::spawn(&mut command))
    }

    /// Begins a transaction with this message.
    pub(super) async fn begin(&self, message: &PreparedMessage) {
        self.run("BEGIN").await;
        let inserted = self.execute(message.sql(), message.bytes()).await;
        inserted.unwrap();
    }

    pub(super) async fn commit(&self, message: &PreparedMessage) {
        self.begin(message).await;
        self.run("COMMIT").await;
    }

    /// Runs `BEGIN`, `COMMIT` or `ROLLBACK`.
    pub(super) async fn run(&self, command: &str) {
        match self {
            Self::TokioPostgres(client) => client.batch_execute(command).await.unwrap(),
            Self::Sqlx(process) => ask(process, command).unwrap(),
        }
    }

    pub(super) async fn execute(&self, sql: &str, bytes: &[u8]) -> Result<(), String> {
        match self {
            Self::TokioPostgres(client) => match client.execute(sql, &[&bytes]).await {
                Ok(_) => Ok(()),
                Err(error) => Err(error.as_db_error().unwrap().message().into()),
            },
            Self::Sqlx(process) => ask(process, &format!("{} {}", hex(sql.as_bytes()), hex(bytes))),
        }
    }
}

/// Sends a line, and reads `ok` or an error.
pub(super) fn ask(process: &Process, line: &str) -> Result<(), String> {
    process.write(&format!("{line}\n")).unwrap();
    let answer = process.read_line(TIMEOUT).unwrap();
    if answer == "ok" { Ok(()) } else { Err(answer) }
}

fn hex(bytes: &[u8]) -> String {
    Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).concat()
}
