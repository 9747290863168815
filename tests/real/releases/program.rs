//! `Release`, and the program of `tests/releases/node` as built against the latest release or the
//! working tree.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use noex_testkit::{NodeCommand, PostgresServer, Process, example, repository, run};
use tempfile::TempDir;
use test_stores::wait::TIMEOUT;

/// The commit of release 0.1.0.
const FIRST: &str = "afe9743";

/// The commit of release 0.1.1.
const SECOND: &str = "18fe8c94";

/// The commit of release 0.1.2.
const THIRD: &str = "814feb72";

/// The commit of release 0.1.3.
const FOURTH: &str = "5914e9a5";

/// The commit of release 0.1.6.
const SEVENTH: &str = "32da1143";

/// The commit of release 0.1.7.
const EIGHTH: &str = "84336daa";

/// An entry of `tests/releases/list.txt`.
#[derive(Debug)]
pub(crate) struct Release {
    commit: String,
}

impl Release {
    /// Returns all releases, the oldest first.
    pub(super) fn all() -> Vec<Self> {
        let list = fs::read_to_string(repository().join("tests/releases/list.txt")).unwrap();
        let releases: Vec<_> = list
            .lines()
            .map(|commit| Self {
                commit: commit.into(),
            })
            .collect();
        assert!(!releases.is_empty());
        releases
    }

    /// Returns release 0.1.0.
    pub(super) fn first() -> Self {
        Self {
            commit: FIRST.into(),
        }
    }

    /// Returns the releases that store residents and values over 256 KiB.
    pub(super) fn since_seventh() -> Vec<Self> {
        Self::since(SEVENTH)
    }

    /// Returns the releases that store lists of dynamic children.
    pub(super) fn since_eighth() -> Vec<Self> {
        Self::since(EIGHTH)
    }

    fn since(commit: &str) -> Vec<Self> {
        let mut releases = Self::all();
        let first = releases.iter().position(|release| release.commit == commit);
        releases.split_off(first.unwrap())
    }

    pub(crate) fn latest() -> Self {
        Self::all().pop().unwrap()
    }

    /// Whether the release has receipts, messages, timers, logs and views.
    pub(super) fn has_auxiliary_rows(&self) -> bool {
        self.commit != FIRST
    }

    /// Whether the release has jobs, recurring timers, messages from outside and patches.
    pub(super) fn has_jobs(&self) -> bool {
        self.commit != FIRST && self.commit != SECOND
    }

    /// Whether the release has filed jobs, controls, series of steps, summaries and derived ids.
    pub(super) fn has_turns(&self) -> bool {
        self.has_jobs() && self.commit != THIRD
    }

    /// Whether the controls of a job function can have the time of a gradual resume.
    pub(super) fn has_gradual_resume(&self) -> bool {
        self.has_turns() && self.commit != FOURTH
    }

    pub(super) fn fixture(&self, name: &str) -> PathBuf {
        repository().join(format!("tests/releases/{}/{name}", self.commit))
    }

    /// Unpacks a file that the release has written into `folder`, and returns its URL.
    pub(super) fn unpack(&self, name: &str, folder: &TempDir) -> String {
        let path = folder.path().join(name);
        run(Command::new("gzip")
            .arg("-d")
            .stdin(File::open(self.fixture(&format!("{name}.gz"))).unwrap())
            .stdout(File::create(&path).unwrap()));
        format!("file:{}", path.display())
    }

    /// Starts a database server, and restores the dump of the release.
    pub(super) async fn restore(&self) -> PostgresServer {
        restore(&self.fixture("dump.sql")).await
    }

    /// Starts a database server, and restores one of the compressed dumps of the release.
    pub(super) async fn restore_packed(&self, name: &str) -> PostgresServer {
        let folder = TempDir::new().unwrap();
        self.unpack(name, &folder);
        restore(&folder.path().join(name)).await
    }

    /// Only the program of the latest release is built.
    pub(crate) fn program(&self) -> Program {
        let path = repository().join(format!("target/releases/{}/node", self.commit));
        assert!(path.exists(), "run `scripts/releases.sh node` first");
        Program { path }
    }
}

async fn restore(dump: &Path) -> PostgresServer {
    let server = PostgresServer::new().await;
    run(Command::new("psql")
        .args(["--no-psqlrc", "--set=ON_ERROR_STOP=1", &server.url()])
        .stdin(File::open(dump).unwrap()));
    server
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Program {
    pub(crate) path: PathBuf,
}

impl Program {
    pub(super) fn current() -> Self {
        Self {
            path: example("test_store_node"),
        }
    }

    pub(super) fn node(&self, name: &str, task: &str) -> NodeCommand {
        NodeCommand::new(&self.path, name)
            .clear_variables()
            .variable("RELEASE_TASK", task)
    }

    /// Returns a command without any settings.
    pub(super) fn command(&self, task: &str) -> Command {
        let mut command = Command::new(&self.path);
        command.env_clear().env("RELEASE_TASK", task);
        command.stdin(Stdio::null());
        command
    }

    /// Runs a task on the store at `url`, and returns the node, which keeps running.
    pub(super) fn run_and_stay(&self, task: &str, url: &str) -> Process {
        let mut command = self.command(&format!("{task} stay"));
        let node = Process::spawn(command.env("NOEX_PORT", "0").env("NOEX_STORE", url));
        assert_eq!(node.read_line(TIMEOUT).unwrap(), "written");
        node
    }

    /// Runs a task on the store at `url`. Returns the log, as an error if the task has failed.
    pub(super) fn run(&self, task: &str, url: &str) -> Result<String, String> {
        log_of(
            self.command(task)
                .env("NOEX_PORT", "0")
                .env("NOEX_STORE", url),
        )
    }
}

/// Runs a node. Returns its log, as an error if it has failed.
pub(super) fn log_of(command: &mut Command) -> Result<String, String> {
    let output = command.output().unwrap();
    let log = String::from_utf8(output.stderr).unwrap();
    if output.status.success() {
        Ok(log)
    } else {
        Err(log)
    }
}
