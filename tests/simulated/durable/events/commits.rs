//! What a durable server stores of its events and its waits.

use noex::prelude::*;
use noex::store::Store;
use test_servers::lists::{millis, secs};
use tokio::time::{Instant, sleep};

use super::feeds::{Kind, Stored, StoredClient, stored};
use super::source;

#[tokio::test(start_paused = true)]
async fn contract_c105_events_are_stored_in_batches_without_any_message() {
    let net = Kind::Stored.running().await;
    net.set_store_write_time(millis(5));
    source::publish(1_000);
    sleep(secs(1)).await;

    assert_eq!(stored(&net).await.position, 1_000);
    let stats = net.run_on("a", async { Store::current().unwrap().stats() });
    let commits = stats.await.commits;
    assert!(commits < 20, "{commits} commits");
}

#[tokio::test(start_paused = true)]
async fn contract_c105_a_read_only_call_only_sees_stored_changes_of_the_wait() {
    let net = Kind::Stored.running().await;
    net.set_store_write_time(millis(50));
    for _ in 0..3 {
        let waits = net.run_on("c", Stored::of(0).waits()).await.unwrap();
        assert!(stored(&net).await.waits >= waits);
    }
    assert!(stored(&net).await.waits > 0);
}

#[tokio::test(start_paused = true)]
async fn calls_keep_up_beside_events_that_fill_the_commit_queue() {
    let net = Kind::Stored.running().await;
    net.set_store_write_time(millis(200));
    source::with(|source| source.tasks = 1_024);
    source::publish(100);
    sleep(millis(300)).await;

    let began = Instant::now();
    let position = || net.run_on("c", Kind::Stored.position());
    let positions = tokio::try_join!(position(), position(), position());
    assert!(positions.is_ok(), "{positions:?}");
    assert!(began.elapsed() < secs(1), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn calls_with_an_id_and_with_until_work_beside_events() {
    let net = Kind::Stored.running().await;
    net.set_store_read_time(millis(20));
    source::with(|source| source.handler_time = millis(1));
    source::publish(2_000);
    let calls = async {
        let feed = Stored::of(0);
        let first = feed.next_number().once().await.unwrap();
        let later = feed
            .position()
            .until(move |position| *position > first + 100);
        assert!(later.await.unwrap() < 2_000);
    };
    net.run_on("c", calls).await;
    assert_eq!(source::starts(), 1);
}
