//! A caretaker keeps the state of a child whose last host has stopped, until it is outdated.

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use test_servers::lists::secs;
use test_servers::log::Log;
use tokio::time::{Duration, sleep};

/// The only node that runs no supervisor.
const CARETAKER: &str = "k";

const COUNTER: Global<&str> = Global("counters/one");

/// Covers the detection of a silent node, and a start on another one.
const FAILOVER: Duration = secs(15);

const OUTDATED: &str = "has started again without them";

#[derive(serde::Serialize, serde::Deserialize)]
struct Counter(u32);

#[noex::server(movable)]
impl Counter {
    fn init() -> Self {
        Self(0)
    }

    #[call]
    fn add(&mut self, amount: u32) -> u32 {
        self.0 += amount;
        self.0
    }
}

async fn run_host(net: &TestCluster, node: &str) {
    let counter = ChildSpec::new("one", || Counter::start(()));
    let builder = DistributedSupervisor::builder("counters").child(counter);
    net.run_on(node, builder.start()).await.unwrap();
    sleep(secs(2)).await;
}

async fn add(net: &TestCluster, node: &str, amount: u32) -> u32 {
    let call = async { COUNTER.add(amount).await };
    net.run_on(node, call).await.unwrap()
}

/// Returns a cluster in which the caretaker has got the count 1, and `b` has then started the
/// counter without it, and has counted to 20.
async fn after_a_start_without_the_state() -> TestCluster {
    let net = cluster(2).await;
    net.start(CARETAKER).await;
    run_host(&net, "a").await;
    assert_eq!(add(&net, "a", 1).await, 1);
    net.split(&["b"]);
    sleep(FAILOVER).await;
    net.stop("a").await;

    run_host(&net, "b").await;
    assert_eq!(add(&net, "b", 20).await, 20);
    net.heal();
    sleep(FAILOVER).await;
    net
}

#[tokio::test(start_paused = true)]
async fn a_start_after_a_crash_does_not_get_the_state_from_before_the_last_start() {
    let (log, _guard) = Log::start();
    let net = after_a_start_without_the_state().await;
    net.kill("b");
    net.start("c").await;
    run_host(&net, "c").await;
    assert_eq!(add(&net, "c", 0).await, 0);
    assert_eq!(log.lines(OUTDATED).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_first_caretaker_does_not_prefer_its_state_to_a_later_one() {
    let net = after_a_start_without_the_state().await;
    net.start("c").await;
    net.cut("b", CARETAKER);
    net.stop("b").await;
    run_host(&net, CARETAKER).await;
    assert_eq!(add(&net, CARETAKER, 0).await, 20);
}

#[tokio::test(start_paused = true)]
async fn a_caretaker_that_still_sees_an_earlier_process_keeps_the_state() {
    let (log, _guard) = Log::start();
    let net = cluster(2).await;
    net.start(CARETAKER).await;
    run_host(&net, "a").await;
    run_host(&net, "b").await;

    // The host `b` notices the loss long before the caretaker does.
    net.set_detection_time(secs(1));
    net.split(&["b"]);
    sleep(secs(3)).await;
    assert_eq!(add(&net, "b", 20).await, 20);
    net.set_detection_time(secs(10));
    net.power_off("a");
    net.heal();
    sleep(secs(2)).await;
    net.stop("b").await;

    sleep(FAILOVER).await;
    run_host(&net, CARETAKER).await;
    assert_eq!(add(&net, CARETAKER, 0).await, 20);
    assert_eq!(log.lines(OUTDATED), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn the_state_of_a_terminated_child_is_not_said_to_have_been_replaced() {
    let (log, _guard) = Log::start();
    let net = cluster(1).await;
    net.start(CARETAKER).await;
    net.open_store("a").await.unwrap();
    let program = DistributedSupervisor::dynamic("counters", |id, (): ()| {
        ChildSpec::new(id, || Counter::start(()))
    });
    let counters = DynamicChildren::<()>::of("counters");
    net.run_on("a", program.clone().start()).await.unwrap();
    let start = counters.start_child("one", ());
    net.run_on("a", start).await.unwrap();
    net.stop("a").await;

    // The next host is still waiting for other hosts when the child is terminated.
    net.start("b").await;
    net.open_store("b").await.unwrap();
    net.run_on("b", program.min_hosts(2).start()).await.unwrap();
    let terminate = counters.terminate_child("one");
    net.run_on("b", terminate).await.unwrap();
    sleep(secs(1)).await;
    assert_eq!(log.lines("state and casts dropped").len(), 1);
    assert_eq!(log.lines(OUTDATED), [""; 0]);
}
