//! The hourly attempts of parked messages and timers.

use std::time::Duration;

use noex::store::{MessageFilter, Store};
use noex::testing::TestCluster;
use noex_core::EventKind;
use test_servers::lists::{events, secs};
use tokio::time::sleep;

use super::desk::{NOTE_TIME, PANICS, office, received, remind, runs, send, stored};

const HOUR: Duration = Duration::from_hours(1);

fn attempts() -> usize {
    runs().into_iter().filter(|number| *number == 2).count()
}

/// Skips the back-offs, which take long to simulate. The failures still count.
async fn until_parked(net: &TestCluster) {
    let store = Store::of(&net.node("a")).unwrap();
    let retried = MessageFilter::new("desk").retried();
    while store.parked("desk", None).await.unwrap().is_empty() {
        store.retry_messages_now(&retried).await.unwrap();
        sleep(secs(1)).await;
    }
    assert_eq!(attempts(), 20);
    assert_eq!(events(net, "b", EventKind::MessageParked), 1);
}

/// Returns a cluster in which message 2 is parked, and holds back 3.
async fn bad_release() -> (TestCluster, Store) {
    let net = office(&["b"]).await;
    PANICS.set(Some(2));
    send(&net, 1, 0, [1, 2, 3]).await;
    until_parked(&net).await;
    let store = Store::of(&net.node("a")).unwrap();
    (net, store)
}

/// Returns while the handler of the next trial runs.
async fn until_trial() {
    NOTE_TIME.set(secs(20));
    while attempts() == 20 {
        sleep(secs(5)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c103_a_parked_message_is_tried_hourly_and_keeps_the_order_of_its_sender() {
    let (net, store) = bad_release().await;
    sleep(3 * HOUR).await;
    assert!((22..=24).contains(&attempts()), "{}", attempts());
    assert_eq!(events(&net, "b", EventKind::MessageParked), 1);
    let parked = store.parked("desk", None).await.unwrap();
    assert!(parked[0].error.starts_with("panicked"), "{parked:?}");
    send(&net, 1, 0, [4]).await;
    assert_eq!(stored(&net, 0).await.unwrap(), [1]);

    PANICS.set(None);
    sleep(HOUR + secs(910)).await;
    assert_eq!(stored(&net, 0).await.unwrap(), [1, 2, 3, 4]);
}

#[tokio::test(start_paused = true)]
async fn contract_c103_a_parked_timer_fires_after_the_fix() {
    let net = office(&["b"]).await;
    PANICS.set(Some(2));
    remind(&net, "fee", secs(1), 2).await;
    until_parked(&net).await;

    PANICS.set(None);
    sleep(HOUR + secs(910)).await;
    assert_eq!(stored(&net, 0).await.unwrap(), [2]);
}

#[tokio::test(start_paused = true)]
async fn contract_c103_a_message_that_is_discarded_during_its_trial_has_no_effect() {
    let (net, store) = bad_release().await;
    PANICS.set(None);
    until_trial().await;
    assert_eq!(store.backlog().await.unwrap()[0].parked, 1);

    let parked = store.parked("desk", None).await.unwrap();
    assert_eq!(store.discard(&parked[0]).await, Ok(true));
    assert_eq!(received(&net, 0).await, [1, 3]);
}

#[tokio::test(start_paused = true)]
async fn contract_c103_parking_a_message_during_its_trial_ends_its_trials() {
    let (net, store) = bad_release().await;
    until_trial().await;
    let filter = MessageFilter::new("desk").parked();
    assert_eq!(store.park_messages(&filter).await, Ok(1));

    PANICS.set(None);
    sleep(3 * HOUR).await;
    assert_eq!(attempts(), 21);
    assert_eq!(store.retry_messages(&filter).await, Ok(1));
    assert_eq!(received(&net, 0).await, [1, 2, 3]);
}
