//! Writing and reading views.

use std::collections::HashMap;
use std::ops::Bound;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_durable::backend::auxiliary_tables::ViewList;
use serde_json::Value;
use test_servers::lists::for_keys;

use super::chat::{
    Chat, ChatClient, Other, OtherClient, Plain, PlainClient, deploy, host, on_one_node,
};
use super::spy::{Spy, TAKEN};

/// Returns the topic in each view as SQL would see it.
pub(super) async fn stored_topics(store: &Store) -> Vec<Value> {
    let list = ViewList {
        kind: "chat".into(),
        from: Bound::Unbounded,
        limit: 100,
    };
    let views = store.backend().auxiliary().views(&list).await.unwrap();
    let topic = |json: &str| serde_json::from_str::<Value>(json).unwrap()["topic"].clone();
    views.iter().map(|it| topic(&it.1.json)).collect()
}

/// Each topic that makes a view bad, with a part of its error.
fn bad_topics() -> [(String, &'static str); 5] {
    [
        ("panic".into(), "asked to panic"),
        ("pairs".into(), "key must be a string"),
        ("deep".into(), "more than 100 levels"),
        ("x".repeat(270_000), "over the limit"),
        (TAKEN.into(), "duplicate key"),
    ]
}

/// Lets a program without a view store the bad topics under the keys 0 to 4, and a good one under 5.
/// Then deploys the program with the view.
pub(super) async fn with_bad_states() -> (TestCluster, Store) {
    let spy = Spy::new().await;
    let net = cluster(1).await;
    spy.open(&net, "a").await;
    net.run_on("a", Plain::host(())).await.unwrap();
    let topics = bad_topics().map(|it| it.0).into_iter();
    for (key, topic) in (0..).zip(topics.chain(["good".into()])) {
        net.run_on("a", Plain::of(key).name(topic)).await.unwrap();
    }
    net.restart("a").await;
    let store = spy.open(&net, "a").await;
    net.run_on("a", Chat::host(())).await.unwrap();
    (net, store)
}

#[tokio::test(start_paused = true)]
async fn contract_c69_a_view_is_stored_before_the_reply_and_only_if_it_has_changed() {
    let spy = Spy::new().await;
    let net = cluster(1).await;
    let store = spy.open(&net, "a").await;
    net.run_on("a", async {
        Chat::host(()).await.unwrap();
        let chat = Chat::of(1);
        let scores = || (0..30).map(|it| (it.to_string(), 1.0));
        chat.set_scores(scores().collect()).await.unwrap();
        chat.set_topic("tea".into()).await.unwrap();
        assert_eq!(stored_topics(&store).await, ["tea"]);
        spy.view_writes();
        chat.set_scores(scores().collect()).await.unwrap();
        chat.repeat("x".into(), 1).await.unwrap();
        chat.stop().await.unwrap();
        chat.set_scores(scores().collect()).await.unwrap();
        assert_eq!(spy.view_writes(), 0);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn views_are_paged_by_key() {
    let net = cluster(1).await;
    let store = host::<Chat>(&net, "a").await;
    for_keys(&net, "a", 300, async |key| {
        Chat::of(key).set_topic(key.to_string()).await
    })
    .await;
    let mut all = store.views::<Chat>(None).await.unwrap();
    all.extend(store.views::<Chat>(Some(all[255].0)).await.unwrap());
    let topics = all.into_iter().map(|(key, view)| (key, view.topic));
    assert!(topics.eq((0..300).map(|key| (key, key.to_string()))));
    assert_eq!(store.views::<Chat>(Some(299)).await, Ok(vec![]));
    net.run_on("a", Chat::of(7).delete()).await.unwrap();
    assert_eq!(store.view::<Chat>(7).await, Ok(None));
}

#[tokio::test(start_paused = true)]
async fn any_text_and_any_number_comes_back_as_it_was() {
    on_one_node(async |store, chat| {
        let topic = "\0 \\u0000 \"}],{ '); DROP TABLE noex_view; -- \u{1f980}";
        chat.set_topic(topic.into()).await.unwrap();
        assert_eq!(
            stored_topics(&store).await,
            [topic.replace('\0', "\u{fffd}")]
        );
        let any = (1..40).map(|it| f64::from_bits(it * 0x0123_4567_89ab_cdef));
        for score in any.chain([f64::MAX, -0.0, f64::INFINITY, f64::NAN]) {
            chat.set_scores(HashMap::from([("a".into(), score)]))
                .await
                .unwrap();
            let view = store.view::<Chat>(1).await.unwrap().unwrap();
            assert_eq!((&*view.topic, view.large), (topic, u128::MAX));
            assert_eq!(view.scores["a"].to_bits(), score.to_bits());
            chat.set_topic(topic[1..].into()).await.unwrap();
            let view = store.view::<Chat>(1).await.unwrap().unwrap();
            assert_eq!(view.scores["a"].to_bits(), score.to_bits());
            chat.set_topic(topic.into()).await.unwrap();
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_bad_view_fails_only_its_own_commit_and_names_the_cause() {
    let spy = Spy::new().await;
    let net = cluster(1).await;
    let store = spy.open(&net, "a").await;
    net.run_on("a", async {
        Chat::host(()).await.unwrap();
        let chat = Chat::of(1);
        let other = Chat::of(2);
        chat.set_topic("good".into()).await.unwrap();
        for (topic, cause) in bad_topics() {
            let (bad, good) = tokio::join!(chat.set_topic(topic), other.say("x".into()));
            let error = bad.unwrap_err().to_string();
            assert!(error.contains(cause) && good.is_ok(), "{error}");
            assert_eq!(chat.topic().await.unwrap(), "good");
            assert_eq!(stored_topics(&store).await, ["good", ""]);
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_stored_state_with_a_bad_view_starts_and_can_be_mended() {
    let (net, store) = with_bad_states().await;
    for_keys(&net, "a", 6, async |key| Chat::of(key).topic().await).await;
    let topics = stored_topics(&store).await;
    assert!(topics[..5].iter().all(Value::is_null) && topics[5] == "good");
    let listed = store.views::<Chat>(None).await.unwrap();
    assert_eq!(
        Vec::from_iter(listed.iter().map(|it| it.0)),
        [1, 2, 3, 4, 5]
    );
    let error = store.view::<Chat>(0).await.unwrap_err().to_string();
    assert!(
        error.contains("chat 0") && error.contains("asked to panic"),
        "{error}"
    );
    // The index refuses a change that leaves the view bad. Other bad views stay excused.
    for_keys(&net, "a", 4, async |key| {
        Chat::of(key).say("x".into()).await
    })
    .await;
    for_keys(&net, "a", 6, async |key| {
        Chat::of(key).set_topic("new".into()).await
    })
    .await;
    assert_eq!(stored_topics(&store).await, ["new"; 6]);
    net.run_on("a", Chat::of(0).set_topic("panic".into()))
        .await
        .unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn the_view_of_another_program_is_computed_for_a_reader_and_replaced_by_a_start() {
    let net = cluster(1).await;
    host::<Other>(&net, "a").await;
    net.run_on("a", Other::of(1).put("topic".into(), "tea".into()))
        .await
        .unwrap();
    let store = deploy::<Chat>(&net).await;
    assert_eq!(store.views::<Chat>(None).await.unwrap()[0].1.topic, "tea");
    assert_eq!(stored_topics(&store).await, [Value::Null]);
    net.run_on("a", Chat::of(1).topic()).await.unwrap();
    assert_eq!(stored_topics(&store).await, ["tea"]);
}
