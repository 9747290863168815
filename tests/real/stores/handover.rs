//! The casts to durable entities survive SIGTERM, however long they have to wait.

use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex_testkit::PostgresServer;
use test_stores::counter::{Counter, CounterClient};
use test_stores::wait::TIMEOUT;

use crate::stores::host::{Host, start_caller};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c67_a_durable_entity_keeps_its_backlog_after_sigterm() {
    let cluster = Cluster::start(0, 1).await;
    let first = cluster.start_host("a");
    let counter = Counter::of(0);
    counter.add(1_000, Duration::ZERO).unwrap();
    assert_eq!(count(0).await, Ok(1_000));
    let _second = cluster.start_host("b");
    for _ in 0..240 {
        counter.add(1, Duration::from_millis(50)).unwrap();
    }
    first.terminate().await;
    assert_eq!(count(0).await, Ok(1_240));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c67_casts_that_wait_for_a_slow_durable_init_survive_sigterm() {
    let cluster = Cluster::start(6, 3).await;
    let [first, _second, _third] = ["a", "b", "c"].map(|name| cluster.start_host(name));
    // After these answers, the hosts have their slots.
    for answer in join_all((200..220).map(count)).await {
        assert_eq!(answer, Ok(0));
    }
    (0..200).for_each(|key| Counter::of(key).add(1, Duration::ZERO).unwrap());
    first.terminate().await;
    let counts = join_all((0..200).map(count)).await.into_iter();
    assert_eq!(counts.filter(|it| *it == Ok(1)).count(), 200);
}

async fn count(key: u32) -> Result<u64, CallError> {
    Counter::of(key).count().timeout(TIMEOUT).await
}

/// A database, and the node of the test, which only calls.
struct Cluster {
    node: Node,
    database: PostgresServer,
    init_seconds: u64,
    min_hosts: usize,
}

impl Cluster {
    async fn start(init_seconds: u64, min_hosts: usize) -> Self {
        Self {
            node: start_caller().await,
            database: PostgresServer::new().await,
            init_seconds,
            min_hosts,
        }
    }

    fn start_host(&self, name: &str) -> Host {
        let variables = [
            ("TEST_INIT_TIME", self.init_seconds.to_string()),
            ("TEST_MIN_HOSTS", self.min_hosts.to_string()),
        ];
        Host::start(name, &self.node, &self.database.url(), &variables)
    }
}
