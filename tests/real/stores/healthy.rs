//! A start, a deployment and a stop of a healthy cluster log no warning.

use noex_testkit::{NodeCommand, NodeGroup, Output, PostgresServer, Process, example, free_port};
use rand::seq::SliceRandom;
use rustix::process::Signal;
use tempfile::TempDir;
use test_stores::wait::eventually;

/// The tests share their machine, so these warnings can be true.
const OF_THE_MACHINE: [&str; 2] = ["event=runtime_overloaded", "event=node_paused"];

/// A secret that is strong enough to cause no warning.
const SECRET: &str = "7f3a9c1e5b8d2046af91c3e7d5b0286c4e1a9f7b3d5c8e02";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_start_a_deployment_and_a_stop_of_three_nodes_log_no_warning() {
    let database = PostgresServer::new().await;
    let mut shop = Shop::new(database.url(), 3);
    let mut order = [0, 1, 2];
    order.shuffle(&mut rand::rng());
    shop.start(&order).await;
    for node in order {
        shop.stop(&[node]).await;
        shop.start(&[node]).await;
    }
    for node in order {
        shop.stop(&[node]).await;
    }
    order.shuffle(&mut rand::rng());
    shop.start(&order).await;
    shop.stop(&order).await;
    shop.assert_no_warning();
}

#[tokio::test]
async fn the_starts_and_stops_of_a_node_with_a_file_log_no_warning() {
    let folder = TempDir::new().unwrap();
    let mut shop = Shop::new(format!("file:{}/data", folder.path().display()), 1);
    for _ in 0..2 {
        shop.start(&[0]).await;
        shop.stop(&[0]).await;
    }
    shop.assert_no_warning();
}

/// Nodes that run the program `shop`. If there are several, each has all of them as seeds.
struct Shop {
    url: String,
    ports: Vec<u16>,
    running: Vec<Option<Process>>,
    logs: Vec<Output>,
    group: NodeGroup,
}

impl Shop {
    fn new(url: String, size: usize) -> Self {
        Self {
            url,
            ports: (0..size).map(|_| free_port()).collect(),
            running: (0..size).map(|_| None).collect(),
            logs: Vec::new(),
            group: NodeGroup::default(),
        }
    }

    /// Starts these nodes together, and waits until the calls of each are answered.
    async fn start(&mut self, nodes: &[usize]) {
        println!("starting {nodes:?}");
        for &node in nodes {
            let mut command = NodeCommand::new(example("test_store_node"), &format!("n{node}"))
                .listen("127.0.0.1")
                .port(self.ports[node])
                .secret(Some(SECRET))
                .store(&self.url)
                .log("info")
                .variable("NOEX_HTTP", "127.0.0.1:0")
                .variable("TEST_SHOP", "1");
            if self.ports.len() > 1 {
                command = command.seed_ports(self.ports.clone());
            }
            let process = self.group.spawn(command);
            self.logs.push(process.log().clone());
            self.running[node] = Some(process);
        }
        for &node in nodes {
            let output = self.running[node].as_ref().unwrap().output();
            let is_served = async || output.lines_with(&["round"]).len() >= 3;
            eventually("the calls are answered", is_served).await;
        }
    }

    /// Stops these nodes together.
    async fn stop(&mut self, nodes: &[usize]) {
        for &node in nodes {
            self.running[node].as_ref().unwrap().signal(Signal::TERM);
        }
        for &node in nodes {
            let mut process = self.running[node].take().unwrap();
            eventually("the node has ended", async || process.has_ended()).await;
            assert!(process.wait().success());
        }
    }

    fn assert_no_warning(&self) {
        let mut warnings = Vec::new();
        for log in &self.logs {
            assert_eq!(log.lines_with(&["INFO", "node stopped"]).len(), 1);
            warnings.extend(log.lines_with(&["WARN"]));
            warnings.extend(log.lines_with(&["ERROR"]));
        }
        warnings.retain(|line| !OF_THE_MACHINE.iter().any(|event| line.contains(event)));
        assert!(warnings.is_empty(), "{warnings:#?}");
    }
}
