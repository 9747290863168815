//! The claims of single keys in the store.
//!
//! The nodes of these tests can't reach each other, so only the store keeps their servers apart. A
//! named server stands for an entity: its item has one key, and the test wants the item's claim.

use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster_with_seed};
use noex_durable::Claim;
use noex_durable::backend::Key;
use noex_testkit::quick_or_thorough;
use test_servers::lists::{millis, secs};
use tokio::time::{sleep, timeout};

use crate::one_node::{Purse, PurseClient};

/// Starts the purse "p" with one coin on "a". Returns it with the stores of "a" and "b".
async fn purse(seed: u64) -> (TestCluster, ServerRef<Purse>, [Store; 2]) {
    let net = cluster_with_seed(2, seed).await;
    net.split(&["a"]);
    net.settle().await;
    let a = net.open_store("a").await.unwrap();
    let b = net.open_store("b").await.unwrap();
    let purse = start(&net, "a").await;
    assert_eq!(purse.add(1).await, Ok(1));
    (net, purse, [a, b])
}

async fn start(net: &TestCluster, node: &str) -> ServerRef<Purse> {
    let start = async { Purse::start(0).name("p").timeout(secs(100_000)).await };
    net.run_on(node, start).await.unwrap()
}

async fn claim_within(time: Duration, store: &Store) -> Option<Claim> {
    let item = "p".into();
    let claim = timeout(time, store.claim(&item)).await;
    claim.ok().map(Result::unwrap)
}

#[tokio::test(start_paused = true)]
async fn contract_c67_a_server_keeps_its_key_after_the_claim_of_its_item_is_released() {
    for seed in 0..20 {
        let (net, old, [a, b]) = purse(seed).await;
        let (_, epoch) = old.place().await.unwrap();
        assert!(claim_within(secs(1), &b).await.is_none());
        // A failed request arrives late, possibly after the key has its next owner.
        net.set_store_failure_rate(if seed < 5 { 0.0 } else { 0.1 });
        a.leases().release_claim("p");
        a.leases().release_claim("p");
        let limit = if seed < 5 { millis(250) } else { secs(2) };
        assert!(claim_within(limit, &b).await.is_some(), "seed {seed}");
        let finish = async {
            sleep(secs(10)).await;
            assert_eq!(old.add(1).await, Ok(2));
            // This change is still being written when the server has ended.
            net.run_on("a", async { old.pay(None) }).await.unwrap();
            old.stop().await.unwrap();
        };
        let (new, ()) = tokio::join!(start(&net, "b"), finish);
        assert_eq!(new.add(1).await, Ok(4), "seed {seed}");
        assert!(new.place().await.unwrap().1 > epoch);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_does_not_take_back_a_released_claim_that_another_node_has() {
    for seed in quick_or_thorough(0..5, 0..10) {
        let (net, mut purse, [a, b]) = purse(seed).await;
        let (_, mut last_epoch) = purse.place().await.unwrap();
        net.set_store_failure_rate(if seed < 3 { 0.0 } else { 0.1 });
        for (coins, node, other) in [(2, "a", &b), (3, "b", &a), (4, "a", &b), (5, "b", &a)] {
            purse.stop().await.unwrap();
            sleep(secs(1)).await;
            purse = start(&net, node).await;
            assert!(claim_within(secs(2), other).await.is_none(), "seed {seed}");
            assert_eq!(purse.add(1).await, Ok(coins), "seed {seed}");
            let (_, epoch) = purse.place().await.unwrap();
            assert!(epoch > last_epoch, "seed {seed}");
            last_epoch = epoch;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_claim_of_a_key_ends_with_the_lease_and_leaves_no_row_with_data() {
    let (net, _old, [a, b]) = purse(1).await;
    a.leases().release_claim("p");
    sleep(secs(1)).await;
    net.kill("a");
    let new = timeout(secs(4), start(&net, "b")).await.unwrap();
    assert_eq!(new.coins().await, Ok(1));
    let key = Key::claim(b"\xfcpurse\xff\xa1p");
    let stored = b.backend().read(&[key]).await.unwrap().remove(0);
    assert_eq!(stored.unwrap().row.data, None);
    assert_eq!(b.kinds().await.unwrap(), ["purse"]);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_waits_for_its_key_does_not_keep_the_claim_of_the_item() {
    let (net, _old, [a, _b]) = purse(1).await;
    a.leases().release_claim("p");
    let claim = async {
        sleep(secs(1)).await;
        claim_within(millis(250), &a).await
    };
    tokio::select! {
        biased;
        _ = start(&net, "b") => panic!("the key runs twice"),
        claim = claim => assert!(claim.is_some()),
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_server_of_a_released_key_on_the_same_node_has_both_claims_in_turn() {
    let (net, mut purse, [a, b]) = purse(1).await;
    for coins in 2..10 {
        a.leases().release_claim("p");
        sleep(millis(2 * coins - 4)).await;
        purse.stop().await.unwrap();
        purse = start(&net, "a").await;
        assert_eq!(purse.add(1).await, Ok(coins));
    }
    assert!(claim_within(secs(1), &b).await.is_none());
    a.leases().release_claim("p");
    assert!(claim_within(millis(250), &b).await.is_some());
    assert!(timeout(secs(10), start(&net, "b")).await.is_err());
}
