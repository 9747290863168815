//! What an operator can do with waiting messages in code, while their receivers run.

use std::time::Duration;

use noex::prelude::*;
use noex::store::{MessageFilter, MessageStatus, Store, StoreError};
use noex::testing::TestCluster;
use test_servers::lists::{millis, secs};
use tokio::time::{sleep, timeout};

use super::desk::{
    Desk, DeskClient, INIT_FAILS, NOTE_TIME, PANICS, UNREADABLE, office, received, remind, runs,
    send, stored,
};

const FOR_EVER: Duration = Duration::from_hours(1_000);

fn store_of(net: &TestCluster) -> Store {
    Store::of(&net.node("a")).unwrap()
}

fn desks() -> MessageFilter {
    MessageFilter::new("desk")
}

#[tokio::test(start_paused = true)]
async fn contract_c76_a_filter_selects_by_receiver_sender_timer_and_cast() {
    let net = office(&["b"]).await;
    let store = store_of(&net);
    PANICS.set(Some(1));
    send(&net, 1, 0, [1, 2]).await;
    send(&net, 2, 0, [1]).await;
    send(&net, 2, 3, [1, 2, 3, 4]).await;
    remind(&net, "later", FOR_EVER, 9).await;
    sleep(millis(500)).await;

    let all = store.messages(&desks(), None).await.unwrap();
    assert_eq!(all[0].source.to_string(), "timer \"later\"");
    assert_eq!(
        (all[0].status, all[0].failures),
        (MessageStatus::Waiting, 0)
    );
    assert!(
        matches!(all[1].status, MessageStatus::RetryAt(_)),
        "{all:?}"
    );
    assert!(all[1].error.as_ref().unwrap().contains("on purpose"));
    assert_eq!(all[1].method.as_deref(), Some("note"));
    assert_eq!(all[2].status, MessageStatus::Waiting);
    for (filter, count) in [
        (desks(), 8),
        (desks().receiver(0), 4),
        (desks().receiver(&all[7].receiver), 4),
        (desks().receiver("0"), 0),
        (desks().sender("desk", 2), 5),
        (desks().sender("desk", 2).receiver(0), 1),
        (desks().sender_kind("desk"), 7),
        (desks().sender_kind("tray"), 0),
        (desks().timer("later"), 1),
        (desks().timer("later").sender_kind("desk"), 0),
        (desks().cast("note"), 8),
        (desks().cast("Note"), 8),
        (desks().cast(""), 0),
        (desks().parked(), 0),
        (MessageFilter::only(&all[0]), 1),
        (MessageFilter::only(&all[2]), 1),
        (MessageFilter::new("dsek"), 0),
    ] {
        assert_eq!(store.count_messages(&filter).await, Ok(count), "{filter}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_cannot_be_encoded_is_an_error_and_selects_nothing() {
    struct Broken;

    impl Serialize for Broken {
        fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
            Err(serde::ser::Error::custom("on purpose"))
        }
    }

    let net = office(&["b"]).await;
    remind(&net, "later", FOR_EVER, 9).await;
    let store = store_of(&net);
    let discarded = store.discard_messages(&desks().receiver(Broken)).await;
    assert!(
        matches!(discarded, Err(StoreError::Codec(_))),
        "{discarded:?}"
    );
    assert_eq!(store.count_messages(&desks()).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn contract_c76_the_messages_of_one_cast_are_removed_in_one_step_and_the_next_one_is_handled()
{
    let net = office(&["b"]).await;
    let store = store_of(&net);
    // The receiver can't read the notes, as if their cast were removed.
    NOTE_TIME.set(millis(100));
    send(&net, 2, 0, [1]).await;
    send(&net, 1, 0, [7; 600]).await;
    let desk = Desk::of(1);
    net.run_on("a", desk.evict(0, Vec::new(), Vec::new()))
        .await
        .unwrap();
    UNREADABLE.set(Some(7));
    sleep(secs(2)).await;
    assert_eq!(stored(&net, 0).await.unwrap(), [1]);

    let notes = desks().cast("note");
    let last = store.messages(&desks().cast("clear"), None).await.unwrap();
    assert_eq!(last.len(), 1);
    assert_eq!(store.messages(&desks(), last.last()).await, Ok(Vec::new()));
    assert_eq!(store.count_messages(&notes).await, Ok(600));
    assert_eq!(store.discard_messages(&notes).await, Ok(600));
    sleep(secs(2)).await;
    assert_eq!(stored(&net, 0).await, None, "`clear` has deleted the state");
}

#[tokio::test(start_paused = true)]
async fn contract_c76_discarding_a_message_ends_its_hung_handler() {
    let net = office(&["b"]).await;
    let store = store_of(&net);
    NOTE_TIME.set(FOR_EVER);
    send(&net, 1, 0, [1, 2]).await;
    sleep(secs(10)).await;
    NOTE_TIME.set(Duration::ZERO);
    let hung = &store.messages(&desks(), None).await.unwrap()[0];
    assert_eq!(
        store.discard_messages(&MessageFilter::only(hung)).await,
        Ok(1)
    );
    assert_eq!(received(&net, 0).await, [2]);
}

#[tokio::test(start_paused = true)]
async fn contract_c76_parking_a_message_ends_its_hung_handler_and_a_retry_brings_it_back() {
    let net = office(&["b"]).await;
    let store = store_of(&net);
    NOTE_TIME.set(FOR_EVER);
    send(&net, 1, 0, [1, 2]).await;
    sleep(secs(10)).await;
    NOTE_TIME.set(Duration::ZERO);
    assert_eq!(store.park_messages(&desks()).await, Ok(2));
    assert_eq!(net.run_on("a", Desk::of(0).notes()).await, Ok(Vec::new()));
    let second = &store.messages(&desks(), None).await.unwrap()[1];
    assert_eq!(
        (second.status, second.failures, &second.error),
        (MessageStatus::Parked, 0, &None)
    );
    assert_eq!(store.retry_messages(&desks()).await, Ok(2));
    assert_eq!(received(&net, 0).await, [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn contract_c76_each_message_is_either_handled_or_counted_as_discarded() {
    for time in [1, 30, 900, 2_900, 3_100, 8_000] {
        let net = office(&["b"]).await;
        NOTE_TIME.set(millis(time));
        send(&net, 1, 0, 0..300).await;
        sleep(millis(100)).await;
        let discarded = store_of(&net).discard_messages(&desks()).await.unwrap();
        sleep(secs(20)).await;
        let handled = received(&net, 0).await;
        assert_eq!(handled, Vec::from_iter(0..300 - discarded), "{time} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c76_a_server_that_misses_a_discard_cannot_commit_the_message() {
    let net = office(&["b"]).await;
    let store = store_of(&net);
    NOTE_TIME.set(millis(500));
    send(&net, 1, 0, [1]).await;
    sleep(millis(100)).await;
    assert_eq!(runs(), [1]);

    // The tool does not wait for the server, whose handler ends before any look at the row.
    timeout(millis(100), store.park_messages(&desks()))
        .await
        .unwrap_err();
    assert_eq!(store.discard_messages(&desks().parked()).await, Ok(1));
    send(&net, 1, 0, [2]).await;
    assert_eq!(received(&net, 0).await, [2]);
}

#[tokio::test(start_paused = true)]
async fn a_message_that_is_discarded_while_its_node_is_frozen_takes_no_effect() {
    let net = office(&["b"]).await;
    let store = store_of(&net);
    net.set_detection_time(secs(60));
    NOTE_TIME.set(millis(500));
    send(&net, 1, 0, [1]).await;
    sleep(millis(100)).await;
    assert_eq!(runs(), [1]);
    net.freeze("b", millis(3_500));
    assert_eq!(store.discard_messages(&desks()).await, Ok(1));
    send(&net, 1, 0, [2]).await;
    assert_eq!(received(&net, 0).await, [2]);
    assert_eq!(runs(), [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_message_that_is_sent_during_a_discard_is_kept() {
    let net = office(&["b"]).await;
    let store = store_of(&net);
    PANICS.set(Some(1));
    send(&net, 1, 0, [1]).await;
    let later = async {
        sleep(secs(1)).await;
        send(&net, 1, 0, [2]).await;
    };
    let all = desks();
    let (discarded, ()) = tokio::join!(store.discard_messages(&all), later);
    assert_eq!(discarded, Ok(1));
    assert_eq!(received(&net, 0).await, [2]);
}

#[tokio::test(start_paused = true)]
async fn contract_c76_messages_for_a_receiver_that_never_runs_can_be_removed() {
    let net = office(&["b"]).await;
    let store = store_of(&net);
    net.run_on("a", Desk::of(1).fill_tray()).await.unwrap();
    INIT_FAILS.set(true);
    send(&net, 1, 0, [1, 2]).await;
    sleep(secs(10)).await;
    let tray = MessageFilter::new("tray").receiver("in");
    assert_eq!(store.discard_messages(&tray).await, Ok(1));
    assert_eq!(store.discard_messages(&desks().receiver(0)).await, Ok(2));
    assert_eq!(store.backlog().await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn a_timer_that_is_not_due_can_be_removed_or_parked_and_still_rings_at_its_time() {
    let net = office(&["b"]).await;
    let store = store_of(&net);
    remind(&net, "kept", secs(30), 1).await;
    remind(&net, "removed", secs(30), 2).await;
    assert_eq!(
        store.discard_messages(&desks().timer("removed")).await,
        Ok(1)
    );
    assert_eq!(store.park_messages(&desks()).await, Ok(1));
    assert_eq!(store.retry_messages(&desks()).await, Ok(1));
    sleep(secs(10)).await;
    assert_eq!(runs(), [0; 0]);
    sleep(secs(30)).await;
    assert_eq!(runs(), [1]);
}

#[tokio::test(start_paused = true)]
async fn a_timer_that_keeps_setting_itself_again_can_be_removed() {
    for period in [50, 700, 2_000] {
        let net = office(&["b"]).await;
        let store = store_of(&net);
        let start = async { Desk::of(0).count(100_000, Some(millis(period))) };
        net.run_on("a", start).await.unwrap();
        sleep(secs(3)).await;
        let timer = desks().timer("count");
        assert_eq!(store.discard_messages(&timer).await, Ok(1), "{period} ms");
        let rung = stored(&net, 0).await;
        sleep(secs(10)).await;
        assert_eq!(stored(&net, 0).await, rung, "{period} ms");
    }
}
