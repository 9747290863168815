//! `Cluster`: nodes that run `tests/releases/node/load.rs`, and what they have printed.
//!
//! Their load takes most of two cores, and no call may time out. So each test with a `Cluster` says
//! that it needs "an idle machine", and `.ci/run` runs it alone.

use std::collections::{BTreeMap, BTreeSet};

use noex_testkit::{NodeCommand, NodeGroup, PostgresServer, Process, free_port};
use serde::Deserialize;
use test_stores::wait::{TIMEOUT, eventually};

use super::program::Program;

pub(super) const TOKEN: &str = "5d1c8e3fa94b7720";

/// The servers that each node calls: 12 of three kinds, and the named one.
const SERVERS: usize = 37;

/// The senders and recipients of durable messages.
const MESSAGE_SERVERS: usize = 12;

/// The tallies of the steps and the results of jobs.
const JOB_TALLIES: usize = 8;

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
    pub(super) process: Process,
}

pub(super) struct Cluster {
    /// All runs so far. The index is the number of the run.
    pub(super) runs: Vec<Run>,
    /// The current run of each node.
    pub(super) running: [usize; 3],
    ports: [u16; 3],
    /// Random, so that these nodes don't join another test that reuses a port.
    secret: String,
    pub(super) database: PostgresServer,
    group: NodeGroup,
}

impl Cluster {
    pub(super) async fn start(programs: [&Program; 3]) -> Self {
        let mut cluster = Self {
            runs: Vec::new(),
            running: [0; 3],
            ports: [(); 3].map(|()| free_port()),
            secret: format!("{:032x}", rand::random::<u128>()),
            database: PostgresServer::new().await,
            group: NodeGroup::default(),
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
        assert!(process.terminate(TIMEOUT).await.success());
        self.start_node(node, program);
        self.served().await;
    }

    /// Starts a further node that serves from another `store`. Returns its run.
    pub(super) fn start_on_store(
        &mut self,
        name: &str,
        program: &Program,
        store: &str,
        seeds: &[u16],
    ) -> usize {
        let command = program.node(name, "serve").store(store);
        self.start_run(
            program,
            command.seed_ports(seeds.iter().copied()),
            free_port(),
        )
    }

    /// Returns the complete lines that a run has printed.
    pub(super) fn outcomes(&self, run: usize) -> Vec<Outcome> {
        let lines = self.runs[run].process.output().lines();
        lines.iter().map(|line| parse_outcome(run, line)).collect()
    }

    pub(super) fn log(&self, run: usize) -> String {
        self.runs[run].process.log().text()
    }

    /// Returns the outcomes that a run has printed since the last call.
    fn new_outcomes(&self, run: usize) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        while let Some(line) = self.runs[run].process.output().next_line() {
            outcomes.push(parse_outcome(run, &line));
        }
        outcomes
    }

    /// Waits until each node has new answers from every server, and from the group members and
    /// publishers of every node.
    pub(super) async fn served(&self) {
        let expected = SERVERS + MESSAGE_SERVERS + JOB_TALLIES + 2 * self.running.len();
        for run in self.running {
            let mut seen = BTreeSet::new();
            self.new_outcomes(run);
            eventually("all servers answer", async || {
                for outcome in self.new_outcomes(run) {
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
        let command = program
            .node(&format!("n{node}"), "serve")
            .store(&self.database.url())
            .seed_ports(self.ports);
        self.running[node] = self.start_run(program, command, self.ports[node]);
    }

    /// Starts a process, and returns the number of its run.
    fn start_run(&mut self, program: &Program, command: NodeCommand, port: u16) -> usize {
        let run = self.runs.len();
        let http_port = free_port();
        let command = command
            .listen("127.0.0.1")
            .port(port)
            .secret(Some(&self.secret))
            .variable("RELEASE_RUN", run)
            .variable("NOEX_HTTP", http_port)
            .variable("NOEX_HTTP_TOKEN", TOKEN)
            .variable("NOEX_LOG", "json");
        let process = self.group.spawn(command);
        self.runs.push(Run {
            program: program.clone(),
            port,
            http_port,
            process,
        });
        run
    }
}

fn parse_outcome(run: usize, line: &str) -> Outcome {
    let outcome: Outcome = serde_json::from_str(line).unwrap();
    assert!(
        outcome.error.is_none(),
        "a call of run {run} failed: {line}"
    );
    outcome
}
