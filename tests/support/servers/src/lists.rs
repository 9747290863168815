//! `List`: the entity that most simulated tests use, and helpers for their clusters.

use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use tokio::time::{Instant, sleep};

pub const fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

pub const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Remembers the numbers that it was sent.
#[derive(Serialize, Deserialize)]
pub struct List {
    numbers: Vec<u64>,
    /// The name that the current host has shared.
    #[serde(skip)]
    node: String,
}

#[noex::server(entity, movable)]
impl List {
    fn init(_key: u64, node: String) -> Self {
        let numbers = Vec::new();
        Self { numbers, node }
    }

    #[continue_]
    fn restore(&mut self, cx: &mut Context<Self>) {
        self.node = Self::shared(cx);
    }

    #[cast]
    fn push(&mut self, number: u64) {
        self.numbers.push(number);
    }

    #[call]
    fn extend(&mut self, numbers: Vec<u64>) {
        self.numbers.extend(numbers);
    }

    #[call]
    fn numbers(&self) -> Vec<u64> {
        self.numbers.clone()
    }

    #[call]
    fn node(&self) -> String {
        self.node.clone()
    }

    /// Waits, then appends the numbers of another list.
    #[call]
    async fn copy(&mut self, from: u64, after: Duration) -> Result<(), CallError> {
        sleep(after).await;
        self.numbers.extend(Self::of(from).numbers().await?);
        Ok(())
    }

    /// Lets another list answer the call.
    #[call]
    fn pass_on(&self, to: u64, reply: ReplyTo<u64>) {
        Self::of(to)
            .cast(ListCast::Answer {
                replies: vec![reply],
            })
            .unwrap();
    }

    /// Appends a number, and then finds that another process is missing.
    #[call]
    fn fail_late(&mut self, missing: Option<Pid>, reply: ReplyTo<u64>) {
        self.numbers.push(1);
        match missing {
            Some(pid) => Self::at(pid).answer(vec![reply]).unwrap(),
            None => reply.fail(CallError::NoProcess),
        }
    }

    #[cast]
    fn answer(&self, replies: Vec<ReplyTo<u64>>) {
        replies.into_iter().for_each(|reply| reply.send(42));
    }

    #[call]
    fn crash(&self) {
        panic!("this server was asked to crash");
    }
}

pub async fn host(net: &TestCluster, node: &str) {
    let host = List::host(node.to_owned()).start();
    net.run_on(node, host).await.unwrap();
}

/// Starts the nodes "a", "b" and "c". Only `hosts` run lists.
pub async fn lists(hosts: &[&str]) -> TestCluster {
    let net = cluster(3).await;
    for node in hosts {
        host(&net, node).await;
    }
    sleep(secs(1)).await;
    net
}

/// Runs `work` for the keys below `count` at the same time, on `node`.
pub async fn for_keys<T>(
    net: &TestCluster,
    node: &str,
    count: u64,
    work: impl AsyncFn(u64) -> Result<T, CallError>,
) -> Vec<T> {
    let results = net.run_on(node, join_all((0..count).map(|key| work(key))));
    results.await.into_iter().map(Result::unwrap).collect()
}

pub async fn places(net: &TestCluster, node: &str, count: u64) -> Vec<String> {
    for_keys(net, node, count, async |key| List::of(key).node().await).await
}

pub fn running(net: &TestCluster, node: &str) -> usize {
    let node = net.node(node);
    node.local().entity_tables().map(|it| it.running()).sum()
}

pub fn events(net: &TestCluster, node: &str, kind: EventKind) -> u64 {
    net.node(node).local().event_count(kind)
}

/// Returns how long the stop takes, and checks that it is a clean one.
pub async fn stop_cleanly(net: &TestCluster, name: &str) -> Duration {
    let node = net.node(name);
    let began = Instant::now();
    net.stop(name).await;
    assert_eq!(node.local().event_count(EventKind::UncleanStop), 0);
    began.elapsed()
}
