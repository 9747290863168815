//! Deployments of a distributed child with named workers below it. The program is
//! `tests/releases/node/nested.rs`.

use std::path::Path;
use std::time::Duration;

use noex_testkit::{NodeCommand, PostgresServer, Process, eventually_within, example, free_port};
use rustix::process::Signal;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// A client, and the hosts that have replaced each other.
pub(crate) struct Deployment {
    client: Process,
    port: u16,
    store: Option<String>,
    hosts: Vec<Process>,
}

impl Deployment {
    pub(crate) fn start(client: &Path, host: &Path, store: Option<String>) -> Self {
        Self::with_task(client, host, "nested-host", store)
    }

    pub(crate) fn with_task(client: &Path, host: &Path, task: &str, store: Option<String>) -> Self {
        let port = free_port();
        let client = run(&node(client, "client", "nested-send").port(port));
        let mut deployment = Self {
            client,
            port,
            store,
            hosts: Vec::new(),
        };
        deployment.add_host(host, task, 0);
        deployment.command("find");
        deployment.command("ping");
        deployment
    }

    pub(crate) fn add_host(&mut self, program: &Path, task: &str, sibling_millis: u64) {
        let mut host = node(program, &format!("host{}", self.hosts.len()), task)
            .seed_ports([self.port])
            .variable("NOEX_JOIN_TIMEOUT", "60s")
            .variable("SIBLING_MILLIS", sibling_millis);
        if let Some(url) = &self.store {
            host = host.store(url);
        }
        self.hosts.push(run(&host));
    }

    /// Adds a host, and waits until the one with the tree knows that it has a successor.
    pub(crate) fn add_successor(&mut self, program: &Path, task: &str) {
        self.add_host(program, task, 0);
        self.command(&format!("host{}", self.hosts.len() - 1));
    }

    /// Stops the host before the newest one.
    pub(crate) async fn stop_old_host(&mut self) {
        let old = self.hosts.len() - 2;
        assert!(self.hosts[old].terminate(TIMEOUT).await.success());
    }

    /// Stops the newest host, which has no successor yet.
    pub(crate) async fn stop_last_host(&mut self) {
        let last = self.hosts.last_mut().unwrap();
        assert!(last.terminate(TIMEOUT).await.success());
    }

    /// Stops the newest host, and starts the next one too late for the old one to know of it.
    pub(crate) fn replace_last_host_late(&mut self, program: &Path) {
        let old = self.hosts.len() - 1;
        self.hosts[old].signal(Signal::TERM);
        self.add_host(program, "nested-host", 0);
        assert!(self.hosts[old].wait_within(TIMEOUT).success());
    }

    /// Replaces the host under load, with a backlog and a crash.
    pub(crate) async fn deploy(&mut self, sibling_millis: u64) {
        self.add_host(&example("test_store_node"), "nested-host", sibling_millis);
        for command in ["crash", "backlog", "load"] {
            self.command(command);
        }
        self.stop_old_host().await;
        let new = self.hosts.last().unwrap();
        let has_handled = async || !new.output().lines_with(&["handled"]).is_empty();
        eventually_within(TIMEOUT, "the new host handles casts", has_handled).await;
        self.check(self.command("ping")).await;
    }

    /// Returns the number of casts that the client has sent after this command.
    pub(crate) fn command(&self, command: &str) -> usize {
        self.client.write(&format!("{command}\n")).unwrap();
        self.client.read_line(TIMEOUT).unwrap().parse().unwrap()
    }

    /// Returns the numbers of the casts that the hosts have handled so far.
    pub(crate) fn handled(&self) -> Vec<usize> {
        let mut numbers = Vec::new();
        for host in &self.hosts {
            for line in host.output().lines_with(&["handled"]) {
                numbers.push(line["handled ".len()..].parse().unwrap());
            }
        }
        numbers
    }

    /// Waits until the host before the newest one has logged the lost state of the worker `back`.
    pub(crate) async fn check_lost_state(&self) {
        let log = self.hosts[self.hosts.len() - 2].log();
        let is_logged = async || {
            !log.lines_with(&["state_lost", "trees/shop", "back"])
                .is_empty()
        };
        eventually_within(TIMEOUT, "the lost state is logged", is_logged).await;
    }

    /// Checks that the hosts handle each of the casts once, and in order.
    pub(crate) async fn check(&self, sent: usize) {
        eventually_within(TIMEOUT, "all casts are handled", async || {
            self.handled().len() >= sent
        })
        .await;
        assert_eq!(self.handled(), Vec::from_iter(0..sent));
    }
}

pub(crate) fn node(program: &Path, name: &str, task: &str) -> NodeCommand {
    NodeCommand::new(program, name)
        .heartbeat_interval(Duration::from_secs(5))
        .log("warn")
        .variable("RELEASE_TASK", task)
}

pub(crate) fn run(node: &NodeCommand) -> Process {
    let process = node.spawn();
    assert_eq!(process.read_line(TIMEOUT).unwrap(), "running");
    process
}

#[tokio::test]
#[ignore = "takes long: backlogs, and a worker that starts for 6 s"]
async fn contract_c96_nested_workers_of_real_nodes_lose_no_message_in_a_deployment() {
    let program = example("test_store_node");
    let mut deployment = Deployment::start(&program, &program, None);
    deployment.deploy(6_000).await;
    assert_eq!(
        deployment.hosts[0].log().lines_with(&["state_lost"]),
        [""; 0]
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c96_nested_workers_lose_no_message_in_a_deployment_with_a_store() {
    let server = PostgresServer::new().await;
    let program = example("test_store_node");
    let mut deployment = Deployment::start(&program, &program, Some(server.url()));
    deployment.deploy(0).await;
}
