//! `PostgresServer`: a database server for one test.

use std::fs::{self, File};
use std::os::unix::fs::chown;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use rustix::process::{Pid, Signal, geteuid, kill_process};
use tempfile::TempDir;
use tokio_postgres::{Client, NoTls};

use crate::support::{eventually, free_port, run};

/// The user id for the server if the tests run as root, because PostgreSQL refuses to run as root.
const UNPRIVILEGED_USER: u32 = 65_534;

pub(crate) struct PostgresServer {
    pub(crate) port: u16,
    pub(crate) folder: TempDir,
    programs: PathBuf,
    process: Option<Child>,
}

/// Returns the URL for the superuser, which needs no password.
pub(crate) fn url_of(port: u16) -> String {
    format!("postgres://admin@127.0.0.1:{port}/postgres")
}

impl PostgresServer {
    /// Creates a database and starts a server for it.
    ///
    /// # Panics
    /// If PostgreSQL is not installed.
    pub(crate) async fn new() -> Self {
        let mut server = Self {
            programs: find_programs().expect("this needs PostgreSQL: `initdb` and `postgres`"),
            port: free_port(),
            folder: TempDir::new().unwrap(),
            process: None,
        };
        chown(
            &server.folder,
            geteuid().is_root().then_some(UNPRIVILEGED_USER),
            None,
        )
        .unwrap();
        let arguments = "-D . -U admin -E UTF8 --no-locale --no-sync".split(' ');
        run(server
            .command(&server.programs.join("initdb"))
            .args(arguments));
        let rules = "local all all trust\nhost all admin all trust\nhost all all all scram-sha-256";
        fs::write(server.folder.path().join("pg_hba.conf"), rules).unwrap();
        server.start(&[]).await;
        server
    }

    pub(crate) async fn start(&mut self, settings: &[&str]) {
        let mut command = self.command(&self.programs.join("postgres"));
        command.args([
            "-D",
            ".",
            "-h",
            "127.0.0.1",
            "-p",
            &self.port.to_string(),
            "-k",
        ]);
        command.arg(self.folder.path()).args(settings);
        let log = self.folder.path().join("log");
        let url = self.url();
        let process = self
            .process
            .insert(command.stderr(File::create(&log).unwrap()).spawn().unwrap());
        eventually("PostgreSQL has started", async || {
            assert_eq!(
                process.try_wait().unwrap(),
                None,
                "{:?}",
                fs::read_to_string(&log)
            );
            tokio_postgres::connect(&url, NoTls).await.is_ok()
        })
        .await;
    }

    /// Stops the server with `signal`. SIGINT shuts it down cleanly. SIGQUIT simulates a crash, so
    /// the server has to recover on its next start.
    pub(crate) fn stop(&mut self, signal: Signal) {
        if let Some(mut process) = self.process.take() {
            let _already_ended = kill_process(Pid::from_child(&process), signal);
            process.wait().unwrap();
        }
    }

    pub(crate) fn url(&self) -> String {
        url_of(self.port)
    }

    pub(crate) async fn client(&self) -> Client {
        let (client, connection) = tokio_postgres::connect(&self.url(), NoTls).await.unwrap();
        tokio::spawn(connection);
        client
    }

    pub(crate) async fn execute(&self, sql: &str) {
        self.client().await.batch_execute(sql).await.unwrap();
    }

    pub(crate) async fn count(&self, rows: &str) -> i64 {
        let sql = format!("SELECT count(*) FROM {rows}");
        self.client()
            .await
            .query_one(&sql, &[])
            .await
            .unwrap()
            .get(0)
    }

    /// Returns a command that runs `program` as the server's OS user, in the server's data folder.
    pub(crate) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        if geteuid().is_root() {
            command.uid(UNPRIVILEGED_USER).gid(UNPRIVILEGED_USER);
        }
        command.current_dir(&self.folder);
        command
    }
}

impl Drop for PostgresServer {
    fn drop(&mut self) {
        self.stop(Signal::QUIT);
    }
}

fn find_programs() -> Option<PathBuf> {
    let debian = fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten()
        .flatten();
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut folders = debian
        .map(|it| it.path().join("bin"))
        .chain(std::env::split_paths(&path));
    folders.find(|it| it.join("initdb").exists() && it.join("postgres").exists())
}
