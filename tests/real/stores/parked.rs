//! Tests what an operator does with parked messages in code.

use std::time::{Duration, UNIX_EPOCH};

use noex::store::{MessageSource, Store, StoreError};
use noex::testing::cluster;
use noex_durable::backend::auxiliary::NextAttempt;

use crate::stores::waiting::{SINCE, account, accounts, commit, message};

/// Returns the numbers of waiting and of parked messages of each kind.
async fn counts(store: &Store) -> Vec<(u64, u64)> {
    let backlog = store.backlog().await.unwrap();
    backlog.iter().map(|it| (it.waiting, it.parked)).collect()
}

#[tokio::test(start_paused = true)]
async fn a_parked_message_tells_its_receiver_its_source_its_error_and_its_cast() {
    let net = cluster(1).await;
    let store = net.open_store("a").await.unwrap();
    commit(store.backend(), accounts()).await;

    let [message, timer] = &store.parked("account", None).await.unwrap()[..] else {
        unreachable!("two are parked");
    };
    assert_eq!(message.receiver.key::<u8>(), Ok(1));
    assert_eq!(message.source.to_string(), "shop 9");
    assert_eq!((message.failures, &*message.error), (20, "too poor"));
    assert_eq!(message.since, UNIX_EPOCH + Duration::from_millis(SINCE));
    assert_eq!(message.cast, r#"{"Deposit": {"cents": 4}}"#);
    assert_eq!(timer.receiver.to_string(), "account 2");
    assert_eq!(timer.source, MessageSource::Timer("hold/17".into()));
    assert_eq!(timer.cast, "[193]");
    assert_eq!(store.parked("shop", None).await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn contract_c68_retry_and_discard_change_only_a_message_that_is_still_parked() {
    let net = cluster(1).await;
    let store = net.open_store("a").await.unwrap();
    commit(store.backend(), accounts()).await;
    let parked = store.parked("account", None).await.unwrap();
    assert_eq!(counts(&store).await, [(1, 2)]);

    assert_eq!(store.retry(&parked[0]).await, Ok(true));
    assert_eq!(counts(&store).await, [(2, 1)]);
    assert_eq!(store.discard(&parked[0]).await, Ok(false));
    assert_eq!(store.discard(&parked[1]).await, Ok(true));
    assert_eq!(store.retry(&parked[1]).await, Ok(false));
    assert_eq!(counts(&store).await, [(2, 0)]);
}

#[tokio::test(start_paused = true)]
async fn parked_messages_come_in_pages_and_have_no_age() {
    let net = cluster(1).await;
    let store = net.open_store("a").await.unwrap();
    let all = |key| {
        account(
            key,
            (0..100).map(|sender| message(sender, 1, NextAttempt::PARKED)),
        )
    };
    commit(store.backend(), [1, 2, 3].map(all)).await;

    let first = store.parked("account", None).await.unwrap();
    let second = store.parked("account", first.last()).await.unwrap();
    assert_eq!((first.len(), second.len()), (256, 44));
    assert_eq!(store.parked("account", second.last()).await, Ok(Vec::new()));
    assert_eq!(store.backlog().await.unwrap()[0].oldest, Duration::ZERO);

    store.retry(&first[0]).await.unwrap();
    let now = net.node("a").local().wall_clock();
    let oldest = store.backlog().await.unwrap()[0].oldest;
    assert!((oldest + Duration::from_millis(SINCE)).abs_diff(now) < Duration::from_millis(2));
    net.cut_store("a");
    assert!(matches!(
        store.backlog().await,
        Err(StoreError::Unavailable(_))
    ));
}
