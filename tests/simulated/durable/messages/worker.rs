//! The servers of the tests that mix bad messages with healthy ones.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::panic::resume_unwind;
use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster_with_seed};
use serde::Deserializer;
use test_servers::lists::{millis, secs};
use tokio::time::{Instant, sleep};

pub(super) const TIME_LIMIT: Duration = secs(2);

/// The key of the worker whose `init` always fails.
pub(super) const BROKEN: u64 = 999;

// All nodes of a test run on one thread.
thread_local! {
    /// When the handler of each healthy task has begun last, by its number.
    pub(super) static BEGUN: RefCell<Vec<(u64, Instant)>> = RefCell::default();
    /// The node on which a handler has aborted the program. The test kills it.
    pub(super) static ABORTED: RefCell<Option<String>> = RefCell::default();
    /// Whether the receivers run a version that can't decode [`Task::Removed`].
    pub(super) static IS_DEPLOYED: Cell<bool> = const { Cell::new(false) };
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum Task {
    /// Has a number, and takes some time.
    Healthy(u64, Duration),
    Panic,
    Hang,
    Abort,
    Removed(#[serde(deserialize_with = "until_deployed")] u8),
}

fn until_deployed<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u8, D::Error> {
    if IS_DEPLOYED.get() {
        return Err(serde::de::Error::custom("removed"));
    }
    u8::deserialize(deserializer)
}

/// Keeps the numbers of its healthy tasks.
#[derive(Serialize, Deserialize)]
pub(super) struct Worker(Vec<u64>);

#[noex::server(entity, durable, protocol = "worker", message_timeout = TIME_LIMIT)]
impl Worker {
    fn init(key: u64) -> Self {
        if key == BROKEN {
            resume_unwind(Box::new("on purpose"));
        }
        Self(Vec::new())
    }

    #[cast]
    async fn work(&mut self, task: Task) {
        match task {
            Task::Healthy(number, time) => {
                BEGUN.with_borrow_mut(|all| all.push((number, Instant::now())));
                sleep(time).await;
                self.0.push(number);
            }
            Task::Panic => resume_unwind(Box::new("on purpose")),
            Task::Hang => pending().await,
            Task::Abort => {
                let node = Node::current().unwrap();
                ABORTED.set(Some(node.id().name().to_string()));
                pending::<()>().await;
            }
            Task::Removed(_) => {}
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Boss;

#[noex::server(entity, durable, protocol = "boss")]
impl Boss {
    const fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    fn assign(&self, to: u64, tasks: Vec<Task>, cx: &mut Context<Self>) {
        let is_deployed = IS_DEPLOYED.replace(false);
        for task in tasks {
            cx.deliver(Worker::of(to)).work(task);
        }
        IS_DEPLOYED.set(is_deployed);
    }

    #[call]
    fn book(&self, name: String, cx: &mut Context<Self>) {
        cx.deliver(Ledger::at(Global(name))).book();
    }

    #[call]
    async fn backlog(&self, to: u64, cx: &mut Context<Self>) -> usize {
        cx.backlog(Worker::of(to)).await
    }

    /// Answers the boss `to`, until `left` is 0.
    #[cast]
    fn argue(&self, from: u64, to: u64, left: u64, cx: &mut Context<Self>) {
        if let Some(left) = left.checked_sub(1) {
            cx.deliver(Self::of(to)).argue(to, from, left);
        }
    }

    #[call]
    fn start_arguments(&self, count: u64, rounds: u64, cx: &mut Context<Self>) {
        for _ in 0..count {
            self.argue(0, 1, rounds, cx);
        }
    }
}

/// A named server that is never started.
#[derive(Serialize, Deserialize)]
struct Ledger;

#[noex::server(durable, protocol = "ledger")]
impl Ledger {
    const fn init() -> Self {
        Self
    }

    #[cast]
    const fn book(&self) {}
}

/// Starts the node "a" with the bosses, and these further nodes with the workers.
pub(super) async fn firm(seed: u64, hosts: &[&str]) -> TestCluster {
    let net = cluster_with_seed(1, seed).await;
    net.node("a").local().keep_events();
    net.open_store("a").await.unwrap();
    net.run_on("a", Boss::host(())).await.unwrap();
    for name in hosts {
        hire(&net, name).await;
    }
    net.settle().await;
    net
}

pub(super) async fn hire(net: &TestCluster, name: &str) {
    net.start(name).await.local().keep_events();
    while net.open_store(name).await.is_err() {
        sleep(millis(100)).await;
    }
    net.run_on(name, Worker::host(())).await.unwrap();
}

pub(super) async fn assign(
    net: &TestCluster,
    from: u64,
    to: u64,
    tasks: impl IntoIterator<Item = Task>,
) {
    let boss = Boss::of(from);
    let call = boss.assign(to, tasks.into_iter().collect());
    net.run_on("a", call).await.unwrap();
}

pub(super) const fn quick(number: u64) -> Task {
    Task::Healthy(number, Duration::ZERO)
}

pub(super) fn store_of(net: &TestCluster) -> Store {
    Store::of(&net.node("a")).unwrap()
}

/// Returns the stored numbers of a worker, without starting it.
pub(super) async fn done(net: &TestCluster, key: u64) -> Vec<u64> {
    let stored = store_of(net).read::<Worker>(key).await.unwrap();
    stored.map(|worker| worker.0).unwrap_or_default()
}
