//! A stop only waits for what it could lose, and a warning about a claim has a true cause.

use std::time::Duration;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use test_servers::lists::{List, ListClient, host, lists, places, running, secs, stop_cleanly};
use test_servers::log::Log;
use tokio::time::sleep;

/// The waits for the confirmation of the names, and for that of the goodbye.
const LEAVE_TIME: Duration = secs(3);

fn child(id: &str) -> ChildSpec {
    ChildSpec::task(id.to_owned(), std::future::pending::<()>)
}

/// Starts "a", which has called the lists of "b", and could run the child that "b" runs.
async fn caller_and_host() -> TestCluster {
    let net = cluster(2).await;
    net.set_detection_time(secs(30));
    host(&net, "b").await;
    for node in ["b", "a"] {
        let supervisor = DistributedSupervisor::builder("s").child(child("only"));
        net.run_on(node, supervisor.start()).await.unwrap();
        net.settle().await;
    }
    places(&net, "a", 10).await;
    net
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_only_made_calls_does_not_wait_for_the_end_of_a_partition() {
    let net = caller_and_host().await;
    net.split(&["a"]);
    let time = stop_cleanly(&net, "a").await;
    assert!(time < LEAVE_TIME, "{time:?}");
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_only_made_calls_does_not_wait_for_a_frozen_host() {
    let net = caller_and_host().await;
    net.freeze("b", secs(25));
    let time = stop_cleanly(&net, "a").await;
    assert!(time < LEAVE_TIME, "{time:?}");
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_sent_a_cast_waits_until_it_has_arrived() {
    let net = caller_and_host().await;
    net.split(&["a"]);
    let cast = async { List::of(1).push(7) };
    net.run_on("a", cast).await.unwrap();
    let heal = async {
        sleep(secs(10)).await;
        net.heal();
    };
    let (time, ()) = tokio::join!(stop_cleanly(&net, "a"), heal);
    assert!(time >= secs(10), "{time:?}");
    assert_eq!(net.run_on("b", List::of(1).numbers()).await, Ok(vec![7]));
}

#[tokio::test(start_paused = true)]
async fn a_host_without_entities_does_not_wait_for_a_node_that_has_never_used_its_type() {
    for is_frozen in [false, true] {
        let net = cluster(2).await;
        net.set_detection_time(secs(15));
        host(&net, "a").await;
        net.settle().await;
        if is_frozen {
            net.freeze("b", secs(25));
        } else {
            net.split(&["a"]);
        }
        let time = stop_cleanly(&net, "a").await;
        assert!(time < LEAVE_TIME, "{time:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_cast_of_a_node_outlasts_a_host_that_stops_in_a_partition() {
    let net = cluster(2).await;
    net.set_detection_time(secs(15));
    host(&net, "a").await;
    net.settle().await;
    net.split(&["a"]);
    let cast = async { List::of(0).push(7) };
    net.run_on("b", cast).await.unwrap();
    let time = stop_cleanly(&net, "a").await;
    assert!(time < LEAVE_TIME, "{time:?}");
    net.heal();
    host(&net, "b").await;
    let list = List::of(0);
    let numbers = list.numbers().timeout(secs(60));
    assert_eq!(net.run_on("b", numbers).await, Ok(vec![7]));
}

#[tokio::test(start_paused = true)]
async fn a_host_without_entities_waits_for_a_cast_that_is_on_its_way() {
    let net = cluster(2).await;
    net.set_detection_time(secs(15));
    host(&net, "a").await;
    places(&net, "b", 1).await;
    net.run_on("b", List::of(0).stop()).await.unwrap();
    net.settle().await;
    assert_eq!(running(&net, "a"), 0);
    net.split(&["a"]);
    let cast = async { List::of(0).push(7) };
    net.run_on("b", cast).await.unwrap();
    let heal = async {
        sleep(secs(8)).await;
        net.heal();
    };
    let (time, ()) = tokio::join!(stop_cleanly(&net, "a"), heal);
    assert!(time < secs(8) + LEAVE_TIME, "{time:?}");
    host(&net, "b").await;
    assert_eq!(net.run_on("b", List::of(0).numbers()).await, Ok(vec![7]));
}

#[tokio::test(start_paused = true)]
async fn a_host_without_entities_only_waits_until_the_other_side_is_down() {
    let net = lists(&["a", "b", "c"]).await;
    net.set_detection_time(secs(5));
    net.split(&["a"]);
    let time = stop_cleanly(&net, "a").await;
    assert!(time < secs(5) + LEAVE_TIME, "{time:?}");
}

#[tokio::test(start_paused = true)]
async fn a_slow_stop_names_an_entity_that_still_runs() {
    let (log, _guard) = Log::start();
    let net = lists(&["a", "b"]).await;
    let keys = places(&net, "c", 20).await;
    let key = (0..).zip(keys).find(|(_, node)| node == "a").unwrap().0;
    let list = List::of(key);
    let busy = net.run_on("c", list.copy(key + 1, secs(4)));
    let stop = async {
        sleep(secs(1) / 10).await;
        stop_cleanly(&net, "a").await
    };
    let (answer, _) = tokio::join!(busy, stop);
    assert!(answer.is_ok(), "{answer:?}");
    let lines = log.lines("still stopping");
    assert_eq!(lines.len(), 1, "{lines:#?}");
    assert!(lines[0].contains(&format!("key={key}")), "{lines:#?}");
}

#[tokio::test(start_paused = true)]
async fn the_items_that_one_node_keeps_share_a_line_with_a_count() {
    let (log, _guard) = Log::start();
    let net = cluster(2).await;
    let owner = net.open_store("a").await.unwrap();
    let other = net.open_store("b").await.unwrap();
    let mut claims = Vec::new();
    for number in 0..50 {
        let item = format!("item-{number}").into();
        claims.push(owner.claim(&item).await.unwrap());
        let other = other.clone();
        let wait = async move { other.claim(&item).await };
        drop(noex_core::task::spawn(net.node("b").local(), wait));
    }
    sleep(secs(20)).await;
    let lines = log.lines("claim_taken");
    assert_eq!(lines.len(), 2, "{lines:#?}");
    assert!(lines[1].contains("repeated=49") && !lines[1].contains("partition"));
    drop(claims);
}

#[tokio::test(start_paused = true)]
async fn a_supervisor_with_a_name_like_that_of_an_entity_host_lists_its_children() {
    let net = cluster(2).await;
    for node in ["a", "b"] {
        let children = (0..8).map(|number| child(&format!("{node}{number}")));
        let supervisor = DistributedSupervisor::builder("entity:s").children(children);
        net.run_on(node, supervisor.start()).await.unwrap();
    }
    sleep(secs(3)).await;
    let node = net.node("a");
    for host in ["a", "b"] {
        for number in 0..8 {
            let name = format!("entity:s/{host}{number}");
            assert!(node.registry().whereis(&name).is_some(), "{name}");
        }
    }
}
