//! Messages that panic, don't decode, can't be stored, or are in a commit that the store refuses.

use noex::prelude::*;
use noex::store::Store;
use noex::testing::Fate;
use noex_core::EventKind;
use test_servers::lists::{events, millis, secs};
use tokio::time::sleep;

use super::desk::{
    COMMITS, Desk, DeskClient, FATE, Misuse, NOTE_TIME, PANICS, REFUSALS, RUNS, UNREADABLE, office,
    received, remind, runs, send, stored, texts,
};

#[tokio::test(start_paused = true)]
async fn contract_c68_a_message_that_panics_backs_off_and_blocks_only_its_own_lane() {
    let net = office(&["b"]).await;
    PANICS.set(Some(2));
    send(&net, 1, 0, [1, 2, 3]).await;
    send(&net, 2, 0, [10]).await;
    remind(&net, "timer", millis(100), 20).await;
    sleep(millis(400)).await;
    assert_eq!(stored(&net, 0).await.unwrap(), [1, 10, 20]);
    sleep(secs(20)).await;
    let attempts = RUNS.take().into_iter().filter(|it| it.number == 2);
    let attempts: Vec<_> = attempts.map(|it| it.at).collect();
    let delays = attempts.windows(2).map(|it| (it[1] - it[0]).as_secs());
    assert_eq!(Vec::from_iter(delays), [1, 2, 4, 8]);
    let text = texts(&net, EventKind::MessageFailed);
    assert!(
        text.contains("desk 1") && text.contains("on purpose"),
        "{text}"
    );
    PANICS.set(None);
    assert_eq!(received(&net, 0).await, [1, 10, 20, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn contract_c68_a_message_that_does_not_decode_is_parked_until_it_is_retried() {
    let net = office(&["b"]).await;
    NOTE_TIME.set(millis(100));
    send(&net, 1, 0, [1, 2, 3]).await;
    UNREADABLE.set(Some(2));
    send(&net, 2, 0, [10]).await;
    sleep(secs(1)).await;
    assert_eq!(stored(&net, 0).await.unwrap(), [1, 10]);
    // Each jump of the clock makes the next attempt due.
    for jump in 1..25 {
        net.set_clock_offset("b", secs(300 * jump));
        sleep(secs(2)).await;
    }
    let kinds = [
        EventKind::MessageFailed,
        EventKind::MessageParked,
        EventKind::EntityFailed,
    ];
    assert_eq!(kinds.map(|it| events(&net, "b", it)), [19, 1, 0]);
    let store = Store::of(&net.node("a")).unwrap();
    let parked = store.parked("desk", None).await.unwrap().pop().unwrap();
    assert!(parked.error.contains("smudged"), "{parked:?}");
    UNREADABLE.set(None);
    assert_eq!(store.retry(&parked).await, Ok(true));
    assert_eq!(received(&net, 0).await, [1, 10, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_timer_that_panics_delays_no_other_one_and_can_be_replaced() {
    let net = office(&["b"]).await;
    PANICS.set(Some(1));
    remind(&net, "bad", millis(100), 1).await;
    remind(&net, "good", millis(500), 2).await;
    sleep(secs(5)).await;
    assert!(texts(&net, EventKind::MessageFailed).contains("timer \"bad\""));
    remind(&net, "bad", secs(0), 3).await;
    assert_eq!(received(&net, 0).await, [2, 3]);
}

#[tokio::test(start_paused = true)]
async fn contract_c68_the_first_commit_of_a_handler_takes_its_message() {
    let net = office(&["b"]).await;
    assert!(net.run_on("a", async { Desk::of(0).arm().is_ok() }).await);
    sleep(secs(10)).await;
    assert_eq!(received(&net, 0).await, [1]);
    assert_eq!(events(&net, "b", EventKind::MessageFailed), 0);
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_is_killed_counts_as_a_failure() {
    let net = office(&["b"]).await;
    NOTE_TIME.set(secs(1));
    send(&net, 1, 0, []).await;
    let pid = net.run_on("a", Desk::of(0).locate()).await.unwrap().pid();
    send(&net, 1, 0, [1, 2]).await;
    sleep(millis(500)).await;
    net.node("b").local().end_process(pid, ExitReason::Killed);
    assert_eq!(
        (received(&net, 0).await, runs()),
        (vec![1, 2], vec![1, 1, 2])
    );
    assert!(texts(&net, EventKind::MessageFailed).contains("killed"));
}

#[tokio::test(start_paused = true)]
async fn contract_c68_the_messages_of_a_refused_commit_are_retried_with_a_commit_each() {
    let net = office(&["b"]).await;
    net.run_on("a", Desk::of(0).notes()).await.unwrap();
    for key in 1..4 {
        send(&net, key, 0, []).await;
    }
    // A slow call keeps the receiver busy until all messages are stored.
    let desk = Desk::of(0);
    let sending = async {
        sleep(millis(100)).await;
        for key in 1..4 {
            send(&net, key, 0, [key, key + 10]).await;
        }
        // The first refusal is that of the call's commit, if it has one of its own.
        REFUSALS.set(2);
    };
    let busy = net.run_on("a", desk.forget("none".into(), secs(1)));
    let (_refused, ()) = tokio::join!(busy, sending);
    let notes = received(&net, 0).await;
    for key in 1..4 {
        let own: Vec<_> = notes.iter().filter(|it| *it % 10 == key).collect();
        assert_eq!(own, [&key, &(key + 10)], "{notes:?}");
    }
    assert!(texts(&net, EventKind::MessageFailed).contains("not today"));
    let commits = COMMITS.take().into_iter().filter_map(|it| it.auxiliary);
    let mut failed = Vec::new();
    let mut retries = 0;
    for rows in commits {
        let has_retry = rows
            .own
            .iter()
            .any(|it| it.1.is_none() && failed.contains(it.0));
        assert!(!has_retry || rows.own.len() == 1, "{rows:?}");
        retries += usize::from(has_retry);
        failed.extend(rows.own.values().flatten().map(|it| it.id.clone()));
    }
    assert!(retries > 1, "{retries}");
}

#[tokio::test(start_paused = true)]
async fn contract_c68_a_late_copy_of_a_refused_commit_has_no_effect() {
    let net = office(&["b"]).await;
    send(&net, 1, 0, [1]).await;
    received(&net, 0).await;
    FATE.set(Fate::Late(secs(3)));
    REFUSALS.set(1);
    let refused = net.run_on("a", Desk::of(1).send(0, vec![2])).await;
    assert!(matches!(refused, Err(CallError::Exited(_))), "{refused:?}");
    send(&net, 1, 0, []).await;
    sleep(secs(4)).await;
    send(&net, 1, 0, [3]).await;
    assert_eq!(received(&net, 0).await, [1, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_cast_that_cannot_be_stored_fails_the_commit_and_names_the_cause() {
    let net = office(&["b"]).await;
    UNREADABLE.set(Some(1));
    for (how, cause) in [
        (Misuse::ReplyHandle, "reply handle"),
        (Misuse::NodeLocal, "`NodeLocal`"),
        (Misuse::TooLarge, "bytes is over the limit of 2097152"),
        (Misuse::Unreadable, "could not be decoded again"),
        (Misuse::LongName, "a timer's name of 257 bytes"),
        (
            Misuse::LongKey,
            "for tray can't be stored: key of at least 2003 bytes",
        ),
    ] {
        let error = net.run_on("a", Desk::of(0).misuse(how)).await.unwrap_err();
        assert!(error.to_string().contains(cause), "{how:?}: {error}");
        assert_eq!(received(&net, 0).await, [0; 0]);
        assert_eq!(stored(&net, 1).await, None);
    }
}
