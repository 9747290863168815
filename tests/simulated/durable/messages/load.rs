//! Backlogs, floods, and hosts that come and go while messages wait.

use noex::prelude::*;
use noex::store::Store;
use noex::testing::delivered;
use test_servers::lists::{for_keys, millis, running, secs};
use tokio::time::{Instant, sleep};

use super::desk::{Desk, DeskClient, NOTE_TIME, join, office, received, runs, send, stored};

#[tokio::test(start_paused = true)]
async fn contract_c68_no_message_is_lost_or_repeated_while_hosts_join_stop_freeze_and_die() {
    let net = office(&["b", "c"]).await;
    NOTE_TIME.set(millis(500));
    let fill = async |key| Desk::of(100).send(key, (0..60).collect()).await;
    for_keys(&net, "a", 12, fill).await;
    for step in 0..5 {
        sleep(secs(2)).await;
        match step {
            0 => join(&net, "d", usize::MAX).await,
            1 => net.stop("b").await,
            2 => net.freeze("c", secs(8)),
            3 => net.set_store_failure_rate(0.2),
            _ => net.kill("d"),
        }
    }
    assert!(runs().len() < 12 * 60);
    sleep(secs(15)).await;
    net.set_store_failure_rate(0.0);
    for key in 0..12 {
        assert_eq!(received(&net, key).await, Vec::from_iter(0..60), "{key}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_handover_runs_no_handler_twice() {
    let net = office(&["b"]).await;
    NOTE_TIME.set(millis(200));
    let fill = async |key| Desk::of(100).send(key, (0..40).collect()).await;
    for_keys(&net, "a", 8, fill).await;
    join(&net, "c", usize::MAX).await;
    sleep(secs(3)).await;
    net.stop("b").await;
    assert!(runs().len() < 8 * 40);
    for key in 0..8 {
        assert_eq!(received(&net, key).await, Vec::from_iter(0..40), "{key}");
    }
    assert_eq!(runs().len(), 8 * 40);
}

#[tokio::test(start_paused = true)]
async fn a_page_and_the_mailbox_take_turns() {
    let net = office(&["b"]).await;
    NOTE_TIME.set(millis(100));
    send(&net, 1, 0, 1_000..1_020).await;
    sleep(millis(150)).await;
    let cast = async { (0..10).all(|_| Desk::of(0).count(0, None).is_ok()) };
    assert!(net.run_on("b", cast).await);
    let notes = received(&net, 0).await;
    let casts = notes.iter().enumerate().filter(|it| *it.1 == 0);
    let places: Vec<_> = casts.map(|it| it.0).collect();
    assert_eq!(places, Vec::from_iter((2..22).step_by(2)), "{notes:?}");
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_commits_again_and_again_keeps_pace_with_a_receiver_that_works() {
    let net = office(&["b"]).await;
    NOTE_TIME.set(millis(1));
    let times = net.run_on("a", Desk::of(1).flood(0, 40)).await.unwrap();
    let ahead = 4_000 - runs().len();
    assert!(times[9] < millis(50) && ahead < 1_600, "{ahead}: {times:?}");
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_commits_again_and_again_does_not_wait_for_a_receiver_that_is_stuck() {
    let net = office(&["b"]).await;
    NOTE_TIME.set(secs(100));
    let times = net.run_on("a", Desk::of(1).flood(0, 20)).await.unwrap();
    assert!(times.iter().all(|time| *time < millis(100)), "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn wake_ups_do_not_fill_the_mailbox_of_a_busy_receiver() {
    let net = office(&["b", "c"]).await;
    NOTE_TIME.set(secs(100));
    let pid = net.run_on("a", Desk::of(100).locate()).await.unwrap().pid();
    for_keys(&net, "a", 50, async |key| {
        Desk::of(key).send(100, vec![key]).await
    })
    .await;
    sleep(secs(3)).await;
    let info = ["b", "c"].map(|it| net.node(it).local().process_info(pid));
    let mailbox = info.into_iter().flatten().next().unwrap().mailbox;
    assert!(mailbox.high_water <= 2, "{mailbox:?}");
}

#[tokio::test(start_paused = true)]
async fn overdue_timers_beyond_the_limit_all_ring_and_fail_no_call() {
    let net = office(&["b"]).await;
    let count = 600;
    let limit = 100;
    let set = async |key| Desk::of(key).remind(String::new(), secs(10), key).await;
    for_keys(&net, "a", count, set).await;
    net.stop("b").await;
    sleep(secs(20)).await;
    join(&net, "c", limit).await;
    let began = Instant::now();
    let store = Store::of(&net.node("a")).unwrap();
    for key in count.. {
        assert_eq!(net.run_on("c", Desk::of(key).notes()).await, Ok(vec![]));
        assert!(running(&net, "c") <= limit && began.elapsed() < secs(10));
        if store.backlog().await.unwrap().is_empty() {
            break;
        }
        sleep(millis(20)).await;
    }
    let mut rung = runs();
    rung.sort_unstable();
    assert_eq!(rung, Vec::from_iter(0..count));
}

#[tokio::test(start_paused = true)]
async fn messages_to_more_entities_than_the_limit_all_arrive() {
    let net = office(&[]).await;
    join(&net, "b", 10).await;
    let fill = async |key| Desk::of(100).send(key, vec![key]).await;
    for_keys(&net, "a", 80, fill).await;
    let began = Instant::now();
    while runs().len() < 80 {
        assert!(running(&net, "b") <= 10 && began.elapsed() < secs(10));
        sleep(millis(2)).await;
    }
    net.run_on("a", delivered()).await;
    for key in 0..80 {
        assert_eq!(stored(&net, key).await.unwrap(), [key]);
    }
}
