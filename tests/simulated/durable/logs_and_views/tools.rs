//! Checking, refreshing and repairing states that have a log and a view.

use noex::prelude::*;
use noex::store::{Repair, StoreError};
use noex::testing::cluster;
use noex_core::codec::encode_value;
use noex_durable::Details;
use noex_durable::backend::Key;
use serde_json::Value;
use test_servers::lists::{for_keys, running};

use super::chat::{Chat, ChatClient, Other, OtherClient, deploy, host, on_one_node};
use super::views::{stored_topics, with_bad_states};

#[tokio::test(start_paused = true)]
async fn a_check_decodes_each_entry() {
    let net = cluster(1).await;
    host::<Other>(&net, "a").await;
    net.run_on("a", Other::of(7).note(1.into())).await.unwrap();
    let store = deploy::<Chat>(&net).await;
    net.run_on("a", Chat::of(7).repeat("x".into(), 600))
        .await
        .unwrap();
    let report = store.check::<Chat>().await.unwrap();
    assert_eq!(
        (report.failed, report.entries, report.unusable),
        (0, 601, 1)
    );
    assert!(report.to_string().contains("7: entry 1: "), "{report}");
    net.run_on("a", Chat::of(7).trim(2)).await.unwrap();
    assert_eq!(store.check::<Chat>().await.unwrap().unusable, 0);
}

#[tokio::test(start_paused = true)]
async fn a_check_decodes_each_waiting_message() {
    let net = cluster(1).await;
    let store = host::<Other>(&net, "a").await;
    for_keys(&net, "a", 260, async |key| Other::of(key).remind().await).await;
    let report = store.check::<Other>().await.unwrap();
    assert_eq!((report.messages, report.unusable), (260, 0));
    let report = store.check::<Chat>().await.unwrap();
    assert_eq!((report.messages, report.unusable), (260, 260));
    let error = &report.unusable_errors[7];
    assert!(error.starts_with("7: ") && error.contains("tea"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_refresh_stores_the_missing_views_and_counts_the_bad_ones() {
    let (net, store) = with_bad_states().await;
    let report = store.check::<Chat>().await.unwrap();
    assert_eq!((report.failed, report.unusable), (0, 4));
    let report = store.refresh::<Chat>().await.unwrap();
    assert_eq!((report.rewritten, report.bad_views), (6, 5));
    let topics = stored_topics(&store).await;
    assert!(topics[..5].iter().all(Value::is_null) && topics[5] == "good");
    let report = store.refresh::<Chat>().await.unwrap();
    assert_eq!((report.unchanged, report.bad_views), (5, 5));
    assert_eq!(running(&net, "a"), 0);
}

#[tokio::test(start_paused = true)]
async fn a_repair_writes_the_view_and_a_deletion_removes_view_log_and_timers() {
    let net = cluster(1).await;
    host::<Other>(&net, "a").await;
    for key in [1, 2] {
        net.run_on("a", Other::of(key).remind()).await.unwrap();
        net.run_on("a", Other::of(key).note("x".into()))
            .await
            .unwrap();
        net.run_on("a", Other::of(key).put("lines".into(), "many".into()))
            .await
            .unwrap();
    }
    let store = deploy::<Chat>(&net).await;
    let repair = async |topic: &str| {
        let topic = topic.into();
        let chat = Chat::default();
        store
            .repair(1, |_: Value| Some(Chat { topic, ..chat }))
            .await
    };
    assert!(matches!(repair("pairs").await, Err(StoreError::Codec(_))));
    assert_eq!(repair("tea").await, Ok(Repair::Replaced));
    assert_eq!(store.delete_broken::<Chat>(2).await, Ok(Repair::Deleted));
    assert_eq!(stored_topics(&store).await, ["tea"]);
    assert_eq!(store.log::<Chat>(1).numbers().await, Ok(1..2));
    assert_eq!(store.log::<Chat>(2).numbers().await, Ok(3..3));
    assert_eq!(store.check::<Other>().await.unwrap().messages, 1);
}

#[tokio::test(start_paused = true)]
async fn a_deleted_log_leaves_no_details_to_show() {
    on_one_node(async |store, chat| {
        let key = Key {
            kind: "chat".into(),
            key: encode_value(&1_u64).unwrap()[..].into(),
        };
        let details = async || {
            let tables = store.backend().auxiliary();
            Details::read(tables, &key, None).await.unwrap()
        };
        chat.say("old".into()).await.unwrap();
        assert_eq!(details().await.log.entries.len(), 1);
        assert!(!details().await.is_empty());
        chat.delete().await.unwrap();
        assert!(details().await.is_empty());
    })
    .await;
}
