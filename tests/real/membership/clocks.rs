//! Nodes with wall clocks that are an hour apart.

use noex::prelude::*;
use noex_testkit::eventually;
use test_servers::probe::Probe;

use crate::nodes::plan::{Plan, config};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs faketime"]
async fn a_node_with_a_slow_clock_that_starts_apart_loses_its_younger_name_and_warns() {
    // Neither node has seeds, so their ranks are equal. A third node brings them together.
    let own = Node::start(config("t")).await.unwrap();
    let older = Probe::start(()).name(Global("ledger")).on(own.local());
    let older = older.await.unwrap().pid();
    // The difference between the ages, which must be more than the delay of a message.
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    let plan = Plan::new("slow").arguments(&["ledger"]).log("info");
    let slow = plan.shift_clock("-1h").start();
    let both = config("bridge").seed(own.id().to_string());
    let _bridge = Node::start(both.seed(slow.id.to_string())).await.unwrap();
    slow.logged(&["event=name_conflict", "ledger"]).await;
    slow.logged(&[
        "WARN",
        "behind=slow@",
        "ahead=",
        "difference=3",
        "event=clock_skew",
    ])
    .await;
    eventually("the nodes have met", async || {
        own.cluster().connected_nodes().len() == 2
    })
    .await;
    assert_eq!(own.registry().whereis("ledger"), Some(older));
    assert!(own.local().is_alive(older));
}
