//! Restarts after a failure in an event, and idle stops.

use noex::prelude::*;
use test_servers::lists::secs;
use tokio::time::sleep;

use super::feeds::{Kind, Stored, StoredClient, stored};
use super::source;

/// Lets two records succeed before each failure, unless they have been stored.
fn publish_a_bad_record() {
    source::with(|source| source.bad = Some(3));
    source::publish(5);
}

#[tokio::test(start_paused = true)]
async fn contract_c105_a_bad_record_restarts_an_entity_with_a_backoff() {
    let net = Kind::Stored.running().await;
    publish_a_bad_record();
    sleep(secs(5)).await;
    assert_eq!(source::starts(), 6);
    assert_eq!(stored(&net).await.position, 2);

    source::with(|source| source.bad = None);
    sleep(secs(5)).await;
    assert_eq!(stored(&net).await.position, 5);
}

#[tokio::test(start_paused = true)]
async fn contract_c105_handled_events_do_not_reset_the_backoff_of_a_child() {
    for child in Kind::CHILDREN {
        let _net = child.running().await;
        publish_a_bad_record();
        sleep(secs(20)).await;
        let starts = source::starts();
        assert!((3..12).contains(&starts), "{child:?}: {starts} starts");
    }
}

/// Returns how often the feed starts in 5 s, if each failure leaves casts in its mailbox.
async fn starts_with_echo(kind: Kind) -> usize {
    let _net = kind.running().await;
    source::with(|source| source.has_echo = true);
    publish_a_bad_record();
    sleep(secs(5)).await;
    source::starts()
}

#[tokio::test(start_paused = true)]
async fn queued_messages_do_not_reset_the_backoff_after_a_bad_record() {
    for child in Kind::CHILDREN {
        let starts = starts_with_echo(child).await;
        assert!((3..10).contains(&starts), "{child:?}: {starts} starts");
    }
}

#[tokio::test(start_paused = true)]
async fn the_casts_of_its_events_do_not_restart_an_entity_in_a_hot_loop() {
    for entity in [Kind::Plain, Kind::Movable, Kind::Stored] {
        let starts = starts_with_echo(entity).await;
        assert!((3..=51).contains(&starts), "{entity:?}: {starts} starts");
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_the_wait_is_not_blamed_on_the_call_before_it() {
    let net = Kind::Stored.running().await;
    source::with(|source| source.is_broken = true);
    net.run_on("c", Stored::of(0).position()).await.unwrap();
    sleep(secs(600)).await;
    assert_eq!(source::starts(), 10);
}

#[tokio::test(start_paused = true)]
async fn contract_c105_a_message_reaches_an_entity_whose_first_event_always_fails() {
    let net = Kind::Stored.running().await;
    publish_a_bad_record();
    sleep(secs(2)).await;
    net.run_on("c", async { Stored::of(0).skip().unwrap() })
        .await;
    sleep(secs(30)).await;
    assert_eq!(stored(&net).await.position, 5);
}

#[tokio::test(start_paused = true)]
async fn contract_c105_events_keep_an_entity_from_idling_and_a_quiet_source_does_not() {
    for kind in [Kind::Stored, Kind::Plain] {
        let _net = kind.running().await;
        for pause in [40, 40, 40, 70] {
            sleep(secs(pause)).await;
            source::publish(1);
        }
        sleep(secs(70)).await;
        assert_eq!(source::with(|source| source.handled), 3, "{kind:?}");
        assert_eq!(source::starts(), 1);
    }
}
