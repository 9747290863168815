//! Nodes with wall clocks that differ: which claim to a name wins, and the warning.

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use test_servers::lists::{events, millis, secs};
use tokio::time::sleep;

struct Clerk;

#[noex::server]
impl Clerk {
    const fn init() -> Self {
        Self
    }
}

async fn register(net: &TestCluster, node: &str) -> Pid {
    let start = Clerk::start(()).name(Global("clerk"));
    net.run_on(node, start).await.unwrap().pid()
}

/// Registers the name on `first` and a second later on `second`, which are apart, and heals the
/// network. Checks that only the first process is left, and that both nodes know it.
async fn assert_first_wins(net: &TestCluster, first: &str, second: &str) {
    let older = register(net, first).await;
    sleep(secs(1)).await;
    let younger = register(net, second).await;
    net.heal();
    net.settle().await;
    for node in [first, second] {
        let holder = net.node(node).registry().whereis("clerk");
        assert_eq!(holder, Some(older), "{first} was first, seen from {node}");
    }
    assert!(net.node(first).local().is_alive(older));
    assert!(!net.node(second).local().is_alive(younger));
}

#[tokio::test(start_paused = true)]
async fn the_older_name_survives_a_partition_whichever_clock_is_ahead() {
    for (first, second) in [("a", "b"), ("b", "a")] {
        let net = cluster(2).await;
        net.set_clock_offset("a", secs(3_600));
        sleep(secs(1)).await;
        net.cut("a", "b");
        net.settle().await;
        assert_first_wins(&net, first, second).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_older_name_survives_if_a_clock_is_set_back_during_the_partition() {
    let net = cluster(2).await;
    net.set_clock_offset("a", secs(3_600));
    net.set_clock_offset("b", secs(3_600));
    sleep(secs(1)).await;
    net.cut("a", "b");
    net.settle().await;
    net.set_clock_offset("b", secs(0));
    assert_first_wins(&net, "a", "b").await;
}

#[tokio::test(start_paused = true)]
async fn contract_c74_clocks_that_differ_are_logged_once_a_minute_with_both_nodes() {
    let net = cluster(3).await;
    let b = net.node("b");
    b.local().keep_events();
    net.set_clock_offset("a", secs(3_600));
    net.set_clock_offset("c", secs(3_600));
    sleep(secs(100)).await;
    let counts = ["a", "b", "c"].map(|node| events(&net, node, EventKind::ClockSkew));
    assert_eq!(counts, [0, 2, 0]);
    let logged = b.local().events();
    let text = &logged.iter().find(|it| it.kind == EventKind::ClockSkew);
    let text = &text.unwrap().text;
    assert!(
        text.contains("ahead=a@") || text.contains("ahead=c@"),
        "{text}"
    );
    assert!(
        text.contains("behind=b@") && text.contains("difference=3600s"),
        "{text}"
    );
    // The warning ends with its cause, although the time of the cluster stays ahead.
    net.set_clock_offset("a", secs(0));
    net.set_clock_offset("c", secs(0));
    sleep(secs(100)).await;
    assert_eq!(events(&net, "b", EventKind::ClockSkew), 2);
}

#[tokio::test(start_paused = true)]
async fn a_slow_link_and_a_frozen_node_are_not_reported_as_clocks_that_differ() {
    let net = cluster(2).await;
    net.set_detection_time(secs(300));
    net.set_delay(secs(20)..=secs(30));
    sleep(secs(60)).await;
    net.set_delay(millis(1)..=millis(2));
    net.freeze("b", secs(60));
    sleep(secs(100)).await;
    for node in ["a", "b"] {
        assert_eq!(net.node(node).cluster().connected_nodes().len(), 1);
        assert_eq!(events(&net, node, EventKind::ClockSkew), 0);
    }
}
