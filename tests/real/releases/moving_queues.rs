//! Moves a queue with a running step between a current node and one of the latest release.
//! The nodes run `tests/releases/node/moving_jobs.rs`.

use std::fs;

use noex_testkit::{NodeGroup, PostgresServer, Process, free_port};
use test_stores::wait::{TIMEOUT, eventually};

use super::cluster::TOKEN;
use super::program::{Program, Release};
use crate::shares::operator::Operator;

/// The journal while the first job is in its long step, and no other attempt has begun.
const IN_LONG_STEP: [&str; 3] = [
    "job 0: attempt begins on n0",
    "job 0: step first on n0",
    "job 0: step long on n0",
];

#[tokio::test]
#[ignore = "needs PostgreSQL, and the latest release: `scripts/releases.sh node`"]
async fn contract_c94_the_latest_release_adopts_a_resident_of_the_current_code() {
    check_move(&Program::current(), &Release::latest().program()).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL, and the latest release: `scripts/releases.sh node`"]
async fn contract_c94_the_current_code_adopts_a_resident_of_the_latest_release() {
    check_move(&Release::latest().program(), &Program::current()).await;
}

async fn check_move(from: &Program, to: &Program) {
    let mut site = Site::in_long_step(from).await;
    site.join(to).await;
    site.drain_until("n0", "1 job still running").await;
    assert_eq!(site.journal(), IN_LONG_STEP);

    site.end_long_steps();
    site.await_drain("n0");
    site.finish().await;

    assert_eq!(site.steps(0), ["first on n0", "long on n0", "last on n1"]);
    assert_eq!(site.steps(1), ["first on n1", "long on n1", "last on n1"]);
    assert_eq!(site.steps(2), ["first on n2", "long on n2", "last on n2"]);

    // Each attempt has ended before the next one begins.
    let mut attempts = site.journal();
    attempts.retain(|line| line.contains("attempt"));
    for pair in attempts.chunks(2) {
        assert_eq!(pair[0].replace("begins", "ends"), pair[1], "{attempts:#?}");
    }
}

/// Nodes that find each other in their store. Each starts the job that has its number.
struct Site {
    nodes: Vec<Process>,
    /// Asks the first node.
    operator: Operator,
    group: NodeGroup,
    database: PostgresServer,
}

impl Site {
    /// Starts the first node, and waits until its job is in the long step.
    async fn in_long_step(program: &Program) -> Self {
        let mut site = Self {
            nodes: Vec::new(),
            operator: Operator {
                port: free_port(),
                token: TOKEN,
            },
            group: NodeGroup::default(),
            database: PostgresServer::new().await,
        };
        fs::write(site.group.folder().join("journal"), "").unwrap();
        site.join(program).await;
        eventually("the long step runs", async || {
            site.journal() == IN_LONG_STEP
        })
        .await;
        site
    }

    async fn join(&mut self, program: &Program) {
        let node = self.spawn(program, "moving-jobs-serve");
        eventually("the node has started its job", async || {
            !node.output().lines_with(&["ready"]).is_empty()
        })
        .await;
        self.nodes.push(node);
    }

    /// Lets all jobs end. Then replaces the nodes with a current one, which runs a further job and
    /// checks the results.
    async fn finish(&mut self) {
        eventually("no job and no result is left", async || {
            self.database.count("noex_message").await == 0
        })
        .await;
        for node in &mut self.nodes {
            assert!(node.terminate(TIMEOUT).await.success());
        }

        let mut last = self.spawn(&Program::current(), "moving-jobs-check");
        assert!(last.wait_within(TIMEOUT).success());
        assert_eq!(self.database.count("noex_message").await, 0);
    }

    fn spawn(&mut self, program: &Program, task: &str) -> Process {
        let run = self.nodes.len();
        let http_port = if run == 0 {
            self.operator.port
        } else {
            free_port()
        };
        let command = program
            .node(&format!("n{run}"), task)
            .store(&self.database.url())
            .variable("RELEASE_RUN", run)
            .variable("NOEX_HTTP", http_port)
            .variable("NOEX_HTTP_TOKEN", TOKEN);
        self.group.spawn(command)
    }

    /// Drains a node, until `rest` is all that keeps a whole wait of a second from ending.
    async fn drain_until(&self, node: &str, rest: &str) {
        let command = format!("share 0% --node {node} --wait --timeout 1s");
        eventually(rest, async || {
            let (code, text) = self.operator.run(&command);
            assert_eq!(code, 1, "{text}");
            let left = text
                .lines()
                .filter_map(|line| line.split_once(": release-workshop: "));
            left.map(|(_node, what)| what).eq([rest])
        })
        .await;
    }

    fn await_drain(&self, node: &str) {
        let command = format!("share 0% --node {node} --wait --timeout 60s");
        self.operator.check(&command, 0, "done");
    }

    fn end_long_steps(&self) {
        fs::write(self.group.folder().join("go"), "").unwrap();
    }

    fn journal(&self) -> Vec<String> {
        let text = fs::read_to_string(self.group.folder().join("journal")).unwrap();
        text.lines().map(str::to_owned).collect()
    }

    /// Returns the steps that have begun in a job, each with its node.
    fn steps(&self, job: u32) -> Vec<String> {
        let prefix = format!("job {job}: step ");
        let journal = self.journal();
        let steps = journal.iter().filter_map(|line| line.strip_prefix(&prefix));
        steps.map(str::to_owned).collect()
    }
}
