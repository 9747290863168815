//! Durable entities with a plain timer continue through a rolling deployment and a join.

use futures_util::future::try_join_all;
use noex::prelude::*;
use noex::store::Store;
use noex_testkit::PostgresServer;
use test_stores::ticker::Ticker;
use test_stores::wait::eventually;

use crate::stores::host::{Host, start_caller};

const ROOMS: u32 = 30;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c89_rooms_tick_after_a_rolling_deployment_and_a_join() {
    let database = PostgresServer::new().await;
    let url = database.url();
    let node = start_caller().await;
    let store = node.open_store(&url).await.unwrap();
    let start = |name| Host::start(name, &node, &url, &[("TEST_TICKERS", String::new())]);

    let old_hosts = ["a", "b", "c"].map(start);
    // These are the only messages that the rooms get.
    let open = |key: u32| async move { Ticker::of(key).locate().await };
    eventually("the rooms have started", async || {
        try_join_all((0..ROOMS).map(open)).await.is_ok()
    })
    .await;
    all_tick(&store, 40, "the start").await;

    let mut hosts = Vec::new();
    for (old, name) in old_hosts.into_iter().zip(["d", "e", "f"]) {
        hosts.push(start(name));
        old.terminate().await;
        all_tick(&store, 20, &format!("the deployment of {name}")).await;
    }

    hosts.push(start("g"));
    eventually("a room has moved to the new node", async || {
        read(&store).await.iter().any(|room| room.node == "g")
    })
    .await;
    all_tick(&store, 100, "the join").await;
}

/// Waits until each room has stored this many further `ticks`, and prints what each has lost so
/// far.
async fn all_tick(store: &Store, ticks: u64, after: &str) {
    let before = read(store).await;
    eventually(&format!("all rooms tick after {after}"), async || {
        let rooms = read(store).await;
        let mut pairs = rooms.iter().zip(&before);
        pairs.all(|(room, before)| room.ticks >= before.ticks + ticks)
    })
    .await;

    let rooms = read(store).await;
    let lost = Vec::from_iter(rooms.iter().map(Ticker::lost_ticks));
    let moves = Vec::from_iter(rooms.iter().map(|room| room.starts - 1));
    println!("measured: after {after}, lost ticks {lost:?}, moves {moves:?}");
}

/// Reads the stored states, which starts no room.
async fn read(store: &Store) -> Vec<Ticker> {
    let rooms = try_join_all((0..ROOMS).map(|key| store.read::<Ticker>(key))).await;
    rooms.unwrap().into_iter().map(Option::unwrap).collect()
}
