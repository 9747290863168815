//! `Store::deliver`.

use std::time::Duration;

use futures_util::future::join_all;
use noex::HttpStatus;
use noex::prelude::*;
use noex::store::{Store, StoreError};
use noex::testing::{Fate, Interceptor};
use noex_core::EventKind;
use noex_durable::backend::Commit;
use test_stores::inbox::{Inbox, Journal, host};
use test_stores::wait::eventually;
use tokio::time::{Instant, sleep};

use crate::stores::stored_wallets::NodePair;

#[tokio::test]
async fn contract_c78_a_delivered_message_is_handled_once_with_a_file() {
    let place = NodePair::file().await;
    let prepared = place
        .store
        .prepare(Inbox::of("ann"), |to| to.put("1".into()));
    assert!(
        prepared
            .unwrap_err()
            .to_string()
            .contains("needs PostgreSQL")
    );
    Box::pin(deliver_to_a_later_host(place)).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c78_a_delivered_message_is_handled_once_with_a_database() {
    Box::pin(deliver_to_a_later_host(NodePair::postgres().await)).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c78_a_delivered_message_is_handled_once_if_answers_are_lost() {
    let place = NodePair::simulated().await;
    place.net.as_ref().unwrap().intercept_commits(Lossy(0));
    Box::pin(deliver_to_a_later_host(place)).await;
}

/// Lets two of three attempts to store messages fail, although they take effect.
struct Lossy(u32);

impl Interceptor for Lossy {
    fn sent(&mut self, _node: &str, batch: &[Commit]) -> Fate {
        if !batch.iter().any(has_messages) {
            return Fate::Usual;
        }
        self.0 += 1;
        match self.0 % 3 {
            1 => Fate::Late(Duration::from_secs(1)),
            2 => Fate::Unanswered,
            _ => Fate::Usual,
        }
    }
}

fn has_messages(commit: &Commit) -> bool {
    let rows = commit.auxiliary.as_ref();
    rows.is_some_and(|rows| !rows.sent.is_empty())
}

async fn deliver_to_a_later_host(place: NodePair) {
    let store = &place.store;
    let in_order = Vec::from_iter((0..10).map(|number| number.to_string()));
    for text in &in_order {
        put(store, "ann", text).await.unwrap();
    }
    let journal = Journal::at(Global("journals/1"));
    let named = store.deliver(journal, |to| to.put("named".into()));
    tokio::spawn(named).await.unwrap().unwrap();
    let conditional = store.deliver(Inbox::of("eve"), |to| to.if_exists().put("".into()));
    conditional.await.unwrap();
    place.on_host(host()).await.unwrap();

    let commits = store.stats().commits;
    let many = join_all((0..1_500).map(|_| put(store, "bob", "x"))).await;
    assert!(many.iter().all(Result::is_ok));
    assert!(store.stats().commits - commits < 750);

    let too_large = put(store, "ann", &"x".repeat(2 << 20)).await;
    assert_eq!(too_large.unwrap_err().http_status(), 413);
    let too_long = store.deliver(Journal::at(Global("x".repeat(3_000))), |to| {
        to.put("".into());
    });
    let no_cast = store.deliver(Inbox::of("ann"), |_to| ());
    for refused in [too_long.await, no_cast.await] {
        assert!(matches!(refused, Err(StoreError::Codec(_))), "{refused:?}");
    }

    handled(store).await;
    assert_eq!(texts(store, "ann").await, in_order);
    assert!(store.read::<Inbox>("eve").await.unwrap().is_none());
    assert_eq!(texts(store, "bob").await.len(), 1_500);
    let journal = store.read::<Journal>("journals/1").await.unwrap();
    assert_eq!(journal.unwrap().texts, ["named"]);
    assert_eq!(store.kinds().await.unwrap(), ["inbox", "journal"]);
}

#[tokio::test(start_paused = true)]
async fn a_delivered_message_does_not_wait_for_the_scan_of_another_node() {
    let place = NodePair::simulated().await;
    place.on_host(host()).await.unwrap();
    put(&place.store, "first", "").await.unwrap();
    handled(&place.store).await;
    let began = Instant::now();
    for inbox in ["ann", "bob", "eve"] {
        put(&place.store, inbox, "").await.unwrap();
        handled(&place.store).await;
    }
    assert!(began.elapsed() < Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn deliver_fails_without_the_store_and_works_again_with_it() {
    let place = NodePair::simulated().await;
    let net = place.net.as_ref().unwrap();
    place.on_host(host()).await.unwrap();
    put(&place.store, "ann", "before").await.unwrap();
    net.cut_store("b");
    for text in ["in the commit", "in the queue"] {
        let outcome = put(&place.store, "ann", text).await;
        assert_eq!(outcome.unwrap_err().http_status(), 504);
    }
    net.heal();
    sleep(Duration::from_secs(5)).await;
    put(&place.store, "ann", "after").await.unwrap();
    handled(&place.store).await;
    assert_eq!(texts(&place.store, "ann").await, ["before", "after"]);

    net.stop("b").await;
    let outcome = put(&place.store, "ann", "stopped").await;
    assert_eq!(outcome.unwrap_err().http_status(), 503);
}

#[tokio::test(start_paused = true)]
async fn a_type_is_only_reported_as_unhosted_if_its_messages_wait() {
    let place = NodePair::simulated().await;
    let net = place.net.as_ref().unwrap();
    let warnings = async || {
        put(&place.store, "ann", "").await.unwrap();
        sleep(Duration::from_secs(40)).await;
        let node = net.node("b");
        node.local().event_count(EventKind::EntityUnavailable)
    };
    assert_eq!(warnings().await, 1);
    net.cut("a", "b");
    net.settle().await;
    place.on_host(host()).await.unwrap();
    assert_eq!(warnings().await, 1);
    assert_eq!(texts(&place.store, "ann").await.len(), 2);
}

async fn put(store: &Store, inbox: &str, text: &str) -> Result<(), StoreError> {
    store
        .deliver(Inbox::of(inbox), |to| to.put(text.into()))
        .await
}

async fn handled(store: &Store) {
    let is_empty = async || store.backlog().await.unwrap().is_empty();
    eventually("all messages are handled", is_empty).await;
}

async fn texts(store: &Store, inbox: &str) -> Vec<String> {
    store.read::<Inbox>(inbox).await.unwrap().unwrap().texts
}
