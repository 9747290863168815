//! `Bank`: nodes of the program `node/bank.rs`, each an OS process that makes the calls that the
//! test orders.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::support::{eventually, free_port};

pub(crate) struct Bank {
    /// The values of `TEST_BANK` and `NOEX_CLUSTER_NAME` for the next node.
    pub(crate) role: &'static str,
    pub(crate) cluster_name: String,
    /// Whether the next node gets the running ones as its seeds.
    pub(crate) has_seeds: bool,
    running: BTreeMap<&'static str, (Child, u16)>,
    folder: TempDir,
    orders: u64,
}

/// A call that a node was ordered to make.
#[derive(Clone, Copy)]
pub(crate) struct Order(&'static str, u64);

impl Bank {
    pub(crate) fn new(role: &'static str) -> Self {
        Self {
            role,
            cluster_name: format!("test{}", rand::random::<u32>()),
            has_seeds: true,
            running: BTreeMap::new(),
            folder: TempDir::new().unwrap(),
            orders: 0,
        }
    }

    /// Starts a node, and returns the outcome of starting its servers. `url` may be empty.
    pub(crate) async fn start(&mut self, name: &'static str, url: &str) -> String {
        let (port, test) = (free_port(), std::env::current_exe().unwrap());
        let seeds = self.running.values().filter(|_| self.has_seeds);
        let seeds: Vec<_> = seeds.map(|it| format!("127.0.0.1:{}", it.1)).collect();
        let file = |kind| File::create(self.folder.path().join(format!("{name}.{kind}"))).unwrap();
        let child = Command::new(test.with_file_name("../examples/test_store_node"))
            .env("TEST_BANK", self.role)
            .env("NOEX_STORE", url)
            .env("NOEX_CLUSTER_NAME", &self.cluster_name)
            .env("NOEX_NAME", name)
            .env("NOEX_PORT", port.to_string())
            .env("NOEX_ADVERTISE", format!("127.0.0.1:{port}"))
            .env("NOEX_SEEDS", seeds.join(","))
            .env("RUST_LOG", "info")
            .current_dir(&self.folder)
            .stdin(Stdio::piped())
            .stdout(file("out"))
            .stderr(file("log"))
            .spawn()
            .expect("run `cargo build -p noex-store --examples` first");
        self.running.insert(name, (child, port));
        self.answer(Order(name, 0)).await
    }

    /// Orders `node` to add `amount` to the account `key`, in a handler that is `busy` for seconds.
    pub(crate) fn order(&mut self, node: &'static str, [key, amount, busy]: [u64; 3]) -> Order {
        self.orders += 1;
        let mut input = self.running[node].0.stdin.as_ref().unwrap();
        // If the node has ended, `answer` says so.
        let _has_ended = writeln!(input, "{} {key} {amount} {busy}", self.orders);
        Order(node, self.orders)
    }

    /// Waits for the outcome of an order: `100 on a`, or a line that starts with `failed`.
    pub(crate) async fn answer(&mut self, Order(node, number): Order) -> String {
        let mut answer = None;
        eventually("the node answers", async || {
            let ended = match self.running.get_mut(node) {
                Some((child, _)) => child.try_wait().unwrap().map(|it| it.to_string()),
                None => Some("stopped".into()),
            };
            let output = self.read(node, "out");
            let mut lines = output.split_inclusive('\n');
            let line =
                lines.find_map(|it| it.strip_prefix(&format!("{number} "))?.strip_suffix('\n'));
            answer = line
                .map(String::from)
                .or_else(|| ended.map(|it| format!("failed: {it}")));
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
        let child = &mut self.running.get_mut(node).unwrap().0;
        kill_process(Pid::from_child(child), Signal::TERM).unwrap();
        eventually("the node has stopped", async || {
            child.try_wait().unwrap().is_some()
        })
        .await;
        self.running.remove(node);
    }

    pub(crate) fn kill(&mut self, node: &'static str) {
        let (mut child, _) = self.running.remove(node).unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    pub(crate) async fn logs(&self, node: &str, text: &str) {
        eventually(&format!("{node} logs `{text}`"), async || {
            self.log(node).contains(text)
        })
        .await;
    }

    pub(crate) fn log(&self, node: &str) -> String {
        self.read(node, "log")
    }

    fn read(&self, node: &str, kind: &str) -> String {
        fs::read_to_string(self.folder.path().join(format!("{node}.{kind}"))).unwrap()
    }
}

impl Drop for Bank {
    fn drop(&mut self) {
        for node in Vec::from_iter(self.running.keys().copied()) {
            self.kill(node);
        }
        if std::thread::panicking() {
            self.folder.disable_cleanup(true);
            eprintln!("the logs are in {}", self.folder.path().display());
        }
    }
}
