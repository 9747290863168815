//! Network partitions in which all nodes still reach the store.

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use test_servers::lists::{events, for_keys, millis, running, secs};
use tokio::time::sleep;

use crate::one_node::{Purse, PurseClient, host};

const KEYS: u64 = 30;

async fn purses(hosts: &[&str]) -> TestCluster {
    let net = cluster(3).await;
    for node in ["a", "b", "c"] {
        if hosts.contains(&node) {
            host(&net, node).await;
        } else {
            net.open_store(node).await.unwrap();
        }
    }
    add(&net, "a", 0, 1).await;
    net
}

/// Adds a coin to the keys from `first` on, and checks their `sum`.
async fn add(net: &TestCluster, node: &str, first: u64, sum: u64) {
    let add = async |key| Purse::of(first + key).add(1).timeout(secs(1)).await;
    assert_eq!(for_keys(net, node, KEYS, add).await, [sum; KEYS as usize]);
}

#[tokio::test(start_paused = true)]
async fn contract_c67_the_larger_side_of_a_partition_serves_all_durable_keys() {
    let net = purses(&["a", "b", "c"]).await;
    assert!(running(&net, "a") > 0);
    net.split(&["a"]);
    sleep(secs(8)).await;
    assert_eq!(running(&net, "a"), 0);
    for key in 0..2 * KEYS {
        let call = async { Purse::of(key).coins().timeout(millis(20)).await };
        net.run_on("a", call).await.unwrap_err();
    }
    add(&net, "b", 0, 2).await;
    add(&net, "c", KEYS, 1).await;
    let yields = ["a", "b", "c"].map(|it| events(&net, it, EventKind::ClaimTaken));
    assert_eq!(yields, [1, 0, 0]);
    net.heal();
    sleep(secs(5)).await;
    add(&net, "a", 0, 3).await;
}

#[tokio::test(start_paused = true)]
async fn the_smaller_side_serves_if_the_larger_one_has_no_host() {
    let net = purses(&["a"]).await;
    net.split(&["a"]);
    sleep(secs(8)).await;
    add(&net, "a", 0, 2).await;
}

#[tokio::test(start_paused = true)]
async fn the_smaller_side_serves_again_when_the_larger_one_has_crashed() {
    let net = purses(&["a", "b", "c"]).await;
    net.split(&["c"]);
    sleep(secs(8)).await;
    add(&net, "a", 0, 2).await;
    net.kill("a");
    net.kill("b");
    sleep(secs(5)).await;
    add(&net, "c", 0, 3).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c67_the_larger_side_of_a_partition_runs_all_children() {
    let net = cluster(3).await;
    let names = Vec::from_iter((0..6).map(|it| it.to_string()));
    for node in ["a", "b", "c"] {
        let child = |id: &String| ChildSpec::new(id.clone(), || Purse::start(0));
        let supervisor = DistributedSupervisor::builder("s").children(names.iter().map(child));
        net.open_store(node).await.unwrap();
        net.run_on(node, supervisor.start()).await.unwrap();
    }
    net.settle().await;
    let place = async |key: u64| Purse::at(Global(format!("s/{key}"))).place().await;
    let alone = for_keys(&net, "a", 1, &place).await.remove(0).0;
    net.split(&[&alone]);
    sleep(secs(8)).await;
    let other = if alone == "a" { "b" } else { "a" };
    let places = for_keys(&net, other, 6, &place).await;
    assert!(places.iter().all(|it| it.0 != alone), "{places:?}");
}
