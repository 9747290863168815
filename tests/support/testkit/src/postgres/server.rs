//! `PostgresServer`: a database server for one test.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::installation::{command_in, empty_folder, initialized_folder, postgres_program};
use crate::machine::free_port;
use crate::process::Process;
use crate::program::run;
use crate::wait::eventually_within;

/// How long to wait for a server, which may have to recover first.
pub(super) const SERVER_TIMEOUT: Duration = Duration::from_mins(1);

/// The superuser needs no password, but all other users do.
const ACCESS_RULES: &str = "
    local all             all       trust
    host  all,replication admin all trust
    host  all             all   all scram-sha-256";

/// A PostgreSQL server on loopback. Dropping this stops it, and removes its data.
#[derive(Debug)]
pub struct PostgresServer {
    /// The port at which it listens, also after a restart.
    pub port: u16,
    pub(super) process: Option<Process>,
    /// The processes of the server that are suspended.
    pub(super) frozen: Vec<Pid>,
    folder: TempDir,
}

/// Returns the URL for the superuser of the server at this port.
pub fn postgres_url(port: u16) -> String {
    format!("postgres://admin@127.0.0.1:{port}/postgres")
}

impl PostgresServer {
    /// Creates a database and starts a server for it.
    pub async fn new() -> Self {
        let folder = initialized_folder();
        fs::write(folder.path().join("pg_hba.conf"), ACCESS_RULES).unwrap();
        Self::start_in(folder, free_port()).await
    }

    /// Copies the server at the port `primary`, and starts a standby at `port` that follows it.
    pub async fn standby(primary: u16, port: u16) -> Self {
        let folder = empty_folder();
        let mut command = command_in(folder.path(), &postgres_program("pg_basebackup"));
        command.args(["-D", ".", "-R", "--checkpoint=fast", "--no-sync", "-d"]);
        command.arg(postgres_url(primary));
        // The port may be that of a proxy on this thread.
        tokio::task::spawn_blocking(move || run(&mut command))
            .await
            .unwrap();
        Self::start_in(folder, port).await
    }

    /// Starts the server again after [`stop`](Self::stop), with these arguments.
    pub async fn start(&mut self, arguments: &[&str]) {
        let mut command = self.command(postgres_program("postgres"));
        command.args(["-D", ".", "-h", "127.0.0.1", "-p", &self.port.to_string()]);
        command.arg("-k").arg(self.folder()).args(arguments);
        self.process = Some(Process::spawn(&mut command).quiet());
        eventually_within(SERVER_TIMEOUT, "PostgreSQL starts", async || {
            self.is_ready()
        })
        .await;
    }

    /// Stops the server with `signal`. SIGINT shuts it down cleanly. SIGQUIT simulates a crash, so
    /// the server has to recover on its next start.
    pub fn stop(&mut self, signal: Signal) {
        for pid in self.frozen.drain(..) {
            let _already_ended = kill_process(pid, Signal::CONT);
        }
        if let Some(mut process) = self.process.take() {
            process.signal(signal);
            process.wait();
        }
    }

    /// Returns the URL for the superuser.
    pub fn url(&self) -> String {
        postgres_url(self.port)
    }

    /// Returns the data folder, which also has the Unix socket.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the log since the last start.
    pub fn log(&self) -> String {
        self.running().log().text()
    }

    /// Runs a query with `psql`, and returns its rows as lines.
    pub fn psql(&self, sql: &str) -> String {
        let mut psql = self.command(postgres_program("psql"));
        run(psql.args(["-XAt", "-c", sql, &self.url()]))
    }

    /// Returns a command that runs `program` as the server's OS user, in the data folder.
    pub fn command(&self, program: impl AsRef<Path>) -> Command {
        command_in(self.folder(), program.as_ref())
    }

    pub(super) fn running(&self) -> &Process {
        self.process.as_ref().expect("the server runs")
    }

    async fn start_in(folder: TempDir, port: u16) -> Self {
        let mut server = Self {
            port,
            process: None,
            frozen: Vec::new(),
            folder,
        };
        server.start(&[]).await;
        server
    }

    /// Whether the server accepts sessions. Like `pg_ctl`, this reads the state from the PID file.
    fn is_ready(&self) -> bool {
        let process = self.running();
        assert!(!process.has_ended(), "PostgreSQL has ended");
        let Ok(text) = fs::read_to_string(self.folder().join("postmaster.pid")) else {
            return false;
        };
        text.starts_with(&format!("{}\n", process.pid())) && text.trim_end().ends_with("\nready")
    }
}

impl Drop for PostgresServer {
    fn drop(&mut self) {
        // SIGKILL would leave the other processes of the server running.
        self.stop(Signal::QUIT);
    }
}
