//! How many requests to the store a call waits for, one after the other. The clock is paused, so the
//! time is a count.

use std::sync::atomic::Ordering::Relaxed;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::store::Store;
use noex::testing::cluster;
use test_servers::lists::secs;
use tokio::time::{Instant, sleep};

use super::chat::{Chat, ChatClient};
use super::spy::{ROUND_TRIP, Spy};

async fn with_distant_store(test: impl AsyncFnOnce(Store, EntityRef<Chat>)) {
    let spy = Spy::new().await;
    let net = cluster(1).await;
    let store = spy.open(&net, "a").await;
    net.run_on("a", Chat::host(())).await.unwrap();
    spy.is_distant.store(true, Relaxed);
    net.run_on("a", test(store, Chat::of(1))).await;
}

/// Returns the result of `work` and its round trips. It begins when earlier requests have ended.
async fn counted<T>(work: impl IntoFuture<Output = T>) -> (T, u128) {
    sleep(secs(1)).await;
    let began = Instant::now();
    let result = work.await;
    (result, began.elapsed().as_millis() / ROUND_TRIP.as_millis())
}

#[tokio::test(start_paused = true)]
async fn a_sleeping_entity_is_read_while_its_claim_is_written() {
    with_distant_store(async |store, chat| {
        let say = |id: u64| chat.say("hello".into()).id(&id);
        // The claim of a new slot is read and written.
        assert_eq!(counted(say(1)).await, (Ok(1), 3));
        chat.stop().await.unwrap();
        // A claim that this node has released is only written.
        assert_eq!(counted(say(2)).await, (Ok(2), 2));

        let claim = async |slot| store.claim(&format!("entity:chat/{slot}").into()).await;
        let _claims = join_all((0..1_024).map(claim)).await;
        chat.stop().await.unwrap();
        assert_eq!(counted(say(3)).await, (Ok(3), 2));
        chat.stop().await.unwrap();
        assert_eq!(counted(say(2)).await, (Ok(2), 1));
        chat.delete().await.unwrap();
        let repeats = counted(join_all([say(1), say(2), say(3)])).await;
        assert_eq!(repeats, (vec![Ok(1), Ok(2), Ok(3)], 1));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_burst_of_calls_with_ids_shares_its_lookups_and_keeps_its_order() {
    with_distant_store(async |_store, chat| {
        chat.topic().await.unwrap();
        let say = async |id: u64| chat.say("hello".into()).id(&id).await.unwrap();
        let numbers = Vec::from_iter(1..=150);
        let (replies, trips) = counted(join_all((1..=150).map(say))).await;
        assert_eq!(replies, numbers);
        assert!(trips <= 4, "{trips}");
        let (replies, trips) = counted(join_all((1..=150).map(say))).await;
        assert_eq!(replies, numbers);
        assert!(trips <= 2, "{trips}");
        let (replies, trips) = counted(join_all([7; 150].map(say))).await;
        assert_eq!(replies, [7; 150]);
        assert!(trips <= 2, "{trips}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_state_that_was_read_during_a_refused_claim_is_read_again() {
    let spy = Spy::new().await;
    let net = cluster(2).await;
    // Only the claim in the store keeps the two nodes apart.
    net.split(&["a"]);
    sleep(secs(30)).await;
    for node in ["a", "b"] {
        spy.open(&net, node).await;
    }
    let name = "chat";
    let start = async |node| net.run_on(node, Chat::start(1).name(name)).await.unwrap();
    let first = start("a").await;
    first.stop().await.unwrap();
    let second = start("b").await;
    // The node "a" remembers the claim as free, and reads the state at once.
    let (third, ()) = tokio::join!(start("a"), async {
        sleep(secs(1)).await;
        assert_eq!(second.say("hello".into()).await, Ok(1));
        second.stop().await.unwrap();
    });
    assert_eq!(third.say("again".into()).await, Ok(2));
}
