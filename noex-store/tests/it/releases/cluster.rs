//! `Cluster`: nodes that run `tests/releases/node/load.rs`, and what they have printed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::process::{Child, Command};

use noex_testkit::{PostgresServer, free_port};
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use tempfile::TempDir;

use super::program::Program;
use crate::cli::file_url;
use crate::support::eventually;

pub(super) const TOKEN: &str = "5d1c8e3fa94b7720";

/// The servers that each node calls: 12 of three kinds, and the named one.
const SERVERS: usize = 37;

/// The senders and recipients of durable messages, which only a release with auxiliary rows has.
const MESSAGE_SERVERS: usize = 12;

/// A line that a node has printed.
#[derive(Debug, Deserialize)]
pub(super) struct Outcome {
    pub(super) kind: String,
    pub(super) item: usize,
    /// The run that has answered.
    pub(super) by: Option<usize>,
    /// The number of calls from each run that the server has handled.
    #[serde(default)]
    pub(super) counts: BTreeMap<usize, u64>,
    pub(super) error: Option<String>,
}

/// One run of a node.
pub(super) struct Run {
    pub(super) program: Program,
    pub(super) port: u16,
    pub(super) http_port: u16,
    process: Child,
}

pub(super) struct Cluster {
    /// All runs so far. The index is the number of the run.
    pub(super) runs: Vec<Run>,
    /// The current run of each node.
    pub(super) running: [usize; 3],
    ports: [u16; 3],
    /// Random, so that these nodes don't join another test that reuses a port.
    secret: String,
    database: PostgresServer,
    folder: TempDir,
}

impl Cluster {
    pub(super) async fn start(programs: [&Program; 3]) -> Self {
        let mut cluster = Self {
            runs: Vec::new(),
            running: [0; 3],
            ports: [(); 3].map(|()| free_port()),
            secret: format!("{:032x}", rand::random::<u128>()),
            database: PostgresServer::new().await,
            folder: TempDir::new().unwrap(),
        };
        for (node, program) in programs.into_iter().enumerate() {
            cluster.start_node(node, program);
        }
        cluster.served().await;
        cluster
    }

    /// Restarts a node with another program, as a deployment does.
    pub(super) async fn replace(&mut self, node: usize, program: &Program) {
        let process = &mut self.runs[self.running[node]].process;
        kill_process(Pid::from_child(process), Signal::TERM).unwrap();
        eventually("it has ended", async || {
            process.try_wait().unwrap().is_some()
        })
        .await;
        assert!(process.wait().unwrap().success());
        self.start_node(node, program);
        self.served().await;
    }

    /// Starts a further node with the secret of the cluster and a store of its own. Returns its run.
    pub(super) fn start_outsider(
        &mut self,
        name: &str,
        program: &Program,
        task: &str,
        seeds: &[u16],
    ) -> usize {
        let store = file_url(&self.folder, &format!("{}.redb", self.runs.len()));
        let mut command = program.command(task);
        command.env("NOEX_NAME", name).env("NOEX_STORE", store);
        if !seeds.is_empty() {
            command.env("NOEX_SEEDS", seeds_of(seeds));
        }
        self.start_run(program, command, free_port())
    }

    /// Returns the complete lines that a run has printed.
    pub(super) fn outcomes(&self, run: usize) -> Vec<Outcome> {
        self.outcomes_after(run, &mut 0)
    }

    pub(super) fn log(&self, run: usize) -> String {
        fs::read_to_string(self.folder.path().join(format!("{run}.log"))).unwrap()
    }

    fn outcomes_after(&self, run: usize, offset: &mut usize) -> Vec<Outcome> {
        let text = fs::read_to_string(self.folder.path().join(format!("{run}.out"))).unwrap();
        let end = text.rfind('\n').map_or(0, |index| index + 1);
        let lines = text[std::mem::replace(offset, end)..end].lines();
        let mut outcomes = Vec::new();
        for line in lines {
            let outcome: Outcome = serde_json::from_str(line).unwrap();
            assert!(
                outcome.error.is_none(),
                "a call of run {run} failed: {line}"
            );
            outcomes.push(outcome);
        }
        outcomes
    }

    /// Waits until each node has new answers from every server, and from the group members and
    /// publishers of every node.
    pub(super) async fn served(&self) {
        for run in self.running {
            let mut expected = SERVERS + 2 * self.running.len();
            if self.runs[run].program.has_auxiliary_rows {
                expected += MESSAGE_SERVERS;
            }
            let mut offset = 0;
            let mut seen = BTreeSet::new();
            self.outcomes_after(run, &mut offset);
            eventually("all servers answer", async || {
                for outcome in self.outcomes_after(run, &mut offset) {
                    if self.running.contains(&outcome.by.unwrap()) {
                        seen.insert((outcome.kind, outcome.item));
                    }
                }
                seen.len() == expected
            })
            .await;
        }
    }

    fn start_node(&mut self, node: usize, program: &Program) {
        let mut command = program.command("serve");
        command
            .env("NOEX_NAME", format!("n{node}"))
            .env("NOEX_SEEDS", seeds_of(&self.ports))
            .env("NOEX_STORE", self.database.url());
        self.running[node] = self.start_run(program, command, self.ports[node]);
    }

    /// Starts a process, and returns the number of its run.
    fn start_run(&mut self, program: &Program, mut command: Command, port: u16) -> usize {
        let run = self.runs.len();
        let http_port = free_port();
        let file = |ending| File::create(self.folder.path().join(format!("{run}.{ending}")));
        let process = command
            .env("RELEASE_RUN", run.to_string())
            .env("NOEX_LISTEN", "127.0.0.1")
            .env("NOEX_PORT", port.to_string())
            .env("NOEX_SECRET", &self.secret)
            .env("NOEX_HTTP", http_port.to_string())
            .env("NOEX_HTTP_TOKEN", TOKEN)
            .env("NOEX_LOG", "json")
            .stdout(file("out").unwrap())
            .stderr(file("log").unwrap())
            .spawn()
            .unwrap();
        self.runs.push(Run {
            program: program.clone(),
            port,
            http_port,
            process,
        });
        run
    }
}

fn seeds_of(ports: &[u16]) -> String {
    let seeds: Vec<_> = ports
        .iter()
        .map(|port| format!("127.0.0.1:{port}"))
        .collect();
    seeds.join(",")
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for run in &mut self.runs {
            run.process.kill().unwrap();
            run.process.wait().unwrap();
        }
        if std::thread::panicking() {
            self.folder.disable_cleanup(true);
            eprintln!("the logs are in {}", self.folder.path().display());
        }
    }
}
