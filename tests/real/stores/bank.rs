//! `Bank`: nodes of the program `programs/store/bank.rs`, each an OS process that makes the calls
//! that the test orders.

use std::collections::BTreeMap;

use noex_testkit::{NodeCommand, NodeGroup, Process, example, free_port};
use rustix::process::Signal;
use test_stores::wait::{TIMEOUT, eventually};

pub(crate) struct Bank {
    /// The value of `TEST_BANK` for the next node.
    pub(crate) role: &'static str,
    /// Whether the next node gets the running ones as its seeds.
    pub(crate) has_seeds: bool,
    running: BTreeMap<&'static str, BankNode>,
    pub(crate) group: NodeGroup,
    orders: u64,
}

struct BankNode {
    process: Process,
    port: u16,
}

/// A call that a node was ordered to make.
#[derive(Clone, Copy)]
pub(crate) struct Order(&'static str, u64);

impl Bank {
    pub(crate) fn new(role: &'static str) -> Self {
        Self {
            role,
            has_seeds: true,
            running: BTreeMap::new(),
            group: NodeGroup::default(),
            orders: 0,
        }
    }

    /// Starts a node, and returns the outcome of starting its servers. `url` may be empty.
    pub(crate) async fn start(&mut self, name: &'static str, url: &str) -> String {
        let port = free_port();
        let mut node = self.command(name, url).port(port).advertise(port);
        if self.has_seeds {
            node = node.seed_ports(self.running.values().map(|node| node.port));
        }
        let started = self.spawn(name, port, node);
        self.answer(started).await
    }

    /// Returns the command for a node without seeds.
    pub(crate) fn command(&self, name: &str, url: &str) -> NodeCommand {
        NodeCommand::new(example("test_store_node"), name)
            .store(url)
            .log("info")
            .variable("TEST_BANK", self.role)
    }

    /// Starts a node without waiting for it. Later nodes with seeds look for it at `port`.
    pub(crate) fn spawn(&mut self, name: &'static str, port: u16, node: NodeCommand) -> Order {
        let process = self.group.spawn(node);
        self.running.insert(name, BankNode { process, port });
        Order(name, 0)
    }

    /// Orders `node` to add `amount` to the account `key`, in a handler that is `busy` for seconds.
    pub(crate) fn order(&mut self, node: &'static str, [key, amount, busy]: [u64; 3]) -> Order {
        self.orders += 1;
        let line = format!("{} {key} {amount} {busy}\n", self.orders);
        // If the node has ended, `answer` says so.
        let _has_ended = self.running[node].process.write(&line);
        Order(node, self.orders)
    }

    /// Waits for the outcome of an order: `100 on a`, or a line that starts with `failed`.
    pub(crate) async fn answer(&mut self, Order(node, number): Order) -> String {
        let prefix = format!("{number} ");
        let mut answer = None;
        eventually("the node answers", async || {
            let failure = match self.running.get_mut(node) {
                Some(node) => node
                    .process
                    .status()
                    .map(|status| format!("failed: {status}")),
                None => Some("failed: stopped".into()),
            };
            let output = self.group.output(node).text();
            answer = match output.lines().find_map(|line| line.strip_prefix(&prefix)) {
                Some(line) => Some(line.to_owned()),
                None => failure,
            };
            answer.is_some()
        })
        .await;
        answer.unwrap()
    }

    /// Adds `amount` to the account 1.
    pub(crate) async fn add(&mut self, node: &'static str, amount: u64) -> String {
        let order = self.order(node, [1, amount, 0]);
        self.answer(order).await
    }

    /// Reads the account 1, and repeats the call if it fails.
    pub(crate) async fn balance(&mut self, node: &'static str) -> String {
        let mut answer = String::new();
        eventually("a call succeeds", async || {
            answer = self.add(node, 0).await;
            !answer.starts_with("failed")
        })
        .await;
        answer
    }

    pub(crate) async fn stop(&mut self, node: &'static str) {
        let mut node = self.running.remove(node).unwrap();
        node.process.terminate(TIMEOUT).await;
    }

    pub(crate) fn kill(&mut self, node: &'static str) {
        self.running.remove(node).unwrap().process.kill();
    }

    pub(crate) fn port(&self, node: &str) -> u16 {
        self.running[node].port
    }

    pub(crate) fn signal(&self, node: &str, signal: Signal) {
        self.running[node].process.signal(signal);
    }

    pub(crate) async fn logs(&self, node: &str, text: &str) {
        eventually(&format!("{node} logs `{text}`"), async || {
            self.log(node).contains(text)
        })
        .await;
    }

    pub(crate) fn log(&self, node: &str) -> String {
        self.group.log(node).text()
    }
}
