//! Calls that don't create their entity.

use futures_util::future::join_all;
use noex::prelude::*;
use test_servers::lists::{self, List, ListClient, for_keys, lists, millis, running, secs};
use tokio::time::{Instant, sleep};

use super::till::{Till, TillClient, host, stored, tills};

#[tokio::test(start_paused = true)]
async fn contract_c69_asking_for_an_entity_without_a_state_creates_nothing() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    for node in ["a", "z"] {
        let asked = net.run_on(node, join_all((0..5).map(|_| till.add(1).if_exists())));
        assert_eq!(asked.await, vec![Ok(None); 5]);
        assert_eq!(stored(&net, "a", 1).await, None);
        assert_eq!(running(&net, "a"), 0);
    }
    net.run_on("z", till.add(5)).await.unwrap();
    net.run_on("z", till.stop()).await.unwrap();
    assert_eq!(net.run_on("z", till.coins().if_exists()).await, Ok(Some(5)));
}

#[tokio::test(start_paused = true)]
async fn asking_keeps_its_place_among_the_messages_of_its_caller() {
    let net = tills(&["a"]).await;
    for (key, node) in [(1, "a"), (2, "z")] {
        let till = Till::of(key);
        let ask = || till.coins().if_exists();
        let calls = async {
            let all = tokio::join!(biased; ask(), till.add(1), ask(), till.close(), ask());
            assert_eq!(all, (Ok(None), Ok(1), Ok(Some(1)), Ok(1), Ok(None)));
            till.drop_in(2).unwrap();
            assert_eq!(ask().await, Ok(Some(2)));
        };
        net.run_on(node, calls).await;
    }
}

#[tokio::test(start_paused = true)]
async fn asking_combines_with_an_id() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    let calls = async {
        assert_eq!(till.close().id("one").if_exists().await, Ok(None));
        assert_eq!(till.close().if_exists().once().await, Ok(None));
        till.add(5).await.unwrap();
        for _ in 0..2 {
            assert_eq!(till.close().if_exists().id("one").await, Ok(Some(5)));
        }
        assert_eq!(till.close().if_exists().id("two").await, Ok(None));
    };
    net.run_on("z", calls).await;
    assert_eq!(stored(&net, "a", 1).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_durable_message_creates_an_entity_that_is_being_asked_for() {
    let net = tills(&["a"]).await;
    for key in 1..10 {
        let sender = Till::of(0);
        let till = Till::of(key);
        let ask = async || {
            sleep(millis(key)).await;
            while till.coins().if_exists().await.unwrap() != Some(3) {}
        };
        let calls = async { tokio::join!(sender.give(key, 3), ask(), ask()).0 };
        let calls = tokio::time::timeout(millis(200), net.run_on("z", calls));
        assert_eq!(calls.await, Ok(Ok(())));
    }
}

/// Asks for 16 keys until `moves` has ended. The even ones must exist, and the others must not.
async fn ask_during(moves: impl Future, ask: impl AsyncFn(u64) -> Result<bool, CallError>) {
    let end = std::sync::OnceLock::new();
    let ask = async |key: u64| {
        while end.get().is_none_or(|it| Instant::now() < *it) {
            assert_eq!(ask(key).await, Ok(key.is_multiple_of(2)), "key {key}");
            sleep(millis(40)).await;
        }
    };
    let moves = async {
        moves.await;
        end.get_or_init(|| Instant::now() + millis(300));
    };
    tokio::join!(join_all((0..16).map(ask)), moves);
}

#[tokio::test(start_paused = true)]
async fn contract_c69_a_durable_entity_exists_while_it_moves() {
    let net = tills(&["a", "b"]).await;
    for_keys(&net, "z", 8, async |it| Till::of(2 * it).add(1).await).await;
    let moves = async {
        net.restart("a").await;
        host(&net, "a").await;
    };
    let ask = async |key| {
        Ok(net
            .run_on("z", Till::of(key).coins().if_exists())
            .await?
            .is_some())
    };
    ask_during(moves, ask).await;
}

#[tokio::test(start_paused = true)]
async fn an_entity_that_is_not_durable_exists_while_it_runs_or_moves() {
    let net = lists(&["a", "b"]).await;
    for_keys(&net, "c", 8, async |it| List::of(2 * it).numbers().await).await;
    let moves = async {
        net.restart("a").await;
        lists::host(&net, "a").await;
    };
    let ask = async |key| {
        Ok(net
            .run_on("b", List::of(key).node().if_exists())
            .await?
            .is_some())
    };
    ask_during(moves, ask).await;
    sleep(secs(1)).await;
    assert_eq!(running(&net, "a") + running(&net, "b"), 8);
    let list = List::of(0);
    net.run_on("c", list.stop()).await.unwrap();
    assert_eq!(net.run_on("c", list.node().if_exists()).await, Ok(None));
}
