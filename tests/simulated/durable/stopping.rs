//! A stop does not wait for a store that it does not need, and a warning about a claim has a true
//! cause.

use noex::prelude::*;
use noex::testing::cluster;
use noex_core::EventKind;
use test_servers::lists::{events, for_keys, secs, stop_cleanly};
use test_servers::log::Log;
use tokio::time::sleep;

use crate::one_node::{Purse, PurseClient, host};

#[tokio::test(start_paused = true)]
async fn a_host_without_entities_does_not_wait_for_an_unreachable_store() {
    let net = cluster(1).await;
    host(&net, "a").await;
    net.settle().await;
    net.cut_store("a");
    let time = stop_cleanly(&net, "a").await;
    assert!(time < secs(2), "{time:?}");
}

#[tokio::test(start_paused = true)]
async fn a_stop_that_waits_for_the_store_names_it() {
    let (log, _guard) = Log::start();
    let net = cluster(1).await;
    host(&net, "a").await;
    net.settle().await;
    net.cut_store("a");
    let add = async { Purse::of(0).add(1).timeout(secs(1)).await };
    net.run_on("a", add).await.unwrap_err();
    let heal = async {
        sleep(secs(4)).await;
        net.heal();
    };
    tokio::join!(stop_cleanly(&net, "a"), heal);
    let lines = log.lines("still stopping");
    assert!(
        lines[0].contains("the store is slow or unavailable"),
        "{lines:#?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_lease_that_expires_after_an_outage_of_the_store_is_not_reported() {
    let net = cluster(2).await;
    host(&net, "a").await;
    host(&net, "b").await;
    for_keys(&net, "a", 50, async |key| Purse::of(key).add(1).await).await;
    net.cut_store("a");
    net.kill("b");
    sleep(secs(1)).await;
    let add = async |key| Purse::of(key).add(1).timeout(secs(60)).await;
    let heal = async {
        sleep(secs(20)).await;
        net.heal();
    };
    let (sums, ()) = tokio::join!(for_keys(&net, "a", 50, add), heal);
    assert_eq!(sums, [2; 50]);
    assert_eq!(events(&net, "a", EventKind::ClaimTaken), 0);
}
