//! A bad message harms neither its sender nor other senders.

use std::collections::BTreeMap;
use std::iter::once;
use std::time::Duration;

use noex::prelude::*;
use noex::testing::{TestCluster, delivered};
use noex_core::EventKind;
use noex_testkit::{quick_or_thorough, seeds};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use test_servers::lists::{events, millis, secs};
use tokio::time::{Instant, sleep};

use super::desk::{self, COMMITS, NOTE_TIME, office, received, runs, send};
use super::worker::{
    ABORTED, BEGUN, BROKEN, Boss, BossClient, IS_DEPLOYED, TIME_LIMIT, Task, assign, done, firm,
    hire, quick, store_of,
};

fn texts(net: &TestCluster, node: &str, kind: EventKind) -> Vec<String> {
    let all = net.node(node).local().events().into_iter();
    let of_kind = all.filter(|event| event.kind == kind);
    of_kind.map(|event| event.text).collect()
}

#[tokio::test(start_paused = true)]
async fn contract_c76_random_bad_messages_fail_no_call_and_delay_no_other_sender() {
    const WORKERS: u64 = 3;
    IS_DEPLOYED.set(true);
    for seed in seeds(quick_or_thorough(0..1, 0..6)) {
        let net = firm(seed, &["b", "c"]).await;
        let mut rng = StdRng::seed_from_u64(seed);
        // A handler that hangs occupies its own server, up to the time limit.
        assign(&net, 100, 0, [Task::Hang]).await;
        let mut sent = BTreeMap::new();
        for number in 0..150 {
            sleep(millis(rng.random_range(0..200))).await;
            let began = Instant::now();
            let to = rng.random_range(0..WORKERS);
            let bad_boss = 200 + number;
            let behind = (0..rng.random_range(0..600)).map(|_| quick(u64::MAX));
            match rng.random_range(0..30) {
                0 => assign(&net, bad_boss, to, once(Task::Panic).chain(behind)).await,
                1 => assign(&net, bad_boss, to, once(Task::Removed(0)).chain(behind)).await,
                2 => assign(&net, number % 4, BROKEN, behind).await,
                3 => {
                    let boss = Boss::of(number % 4);
                    net.run_on("a", boss.book("legder".into())).await.unwrap();
                }
                _ => {
                    assign(&net, to, to, [quick(number)]).await;
                    sent.insert(number, (to, Instant::now()));
                }
            }
            assert!(began.elapsed() < millis(100), "seed {seed}, call {number}");
        }
        sleep(secs(5)).await;

        for (number, at) in BEGUN.take() {
            let (to, since) = sent[&number];
            let occupied = if to == 0 { TIME_LIMIT } else { Duration::ZERO };
            let delay = at.saturating_duration_since(since);
            assert!(
                delay < occupied + millis(200),
                "seed {seed}: {number} for {to} took {delay:?}"
            );
        }
        for worker in 0..WORKERS {
            let own = sent.iter().filter(|(_, (to, _))| *to == worker);
            let own = Vec::from_iter(own.map(|(number, _)| *number));
            assert_eq!(done(&net, worker).await, own, "seed {seed}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c76_a_message_that_aborts_its_nodes_is_parked_and_no_other_one() {
    for seed in seeds(quick_or_thorough(0..1, 0..4)) {
        let net = firm(seed, &["b", "c"]).await;
        let mut rng = StdRng::seed_from_u64(seed);
        // These are running at each crash, on the same server and on others.
        for worker in 0..6 {
            let time = millis(rng.random_range(100..1_500));
            let tasks = (0..20).map(|number| Task::Healthy(number, time));
            assign(&net, worker, worker, tasks).await;
        }
        assign(&net, 100, 0, [Task::Abort, quick(77)]).await;
        let mut crashes = 0;
        let began = Instant::now();
        while began.elapsed() < secs(120) {
            sleep(millis(20)).await;
            if let Some(node) = ABORTED.take() {
                crashes += 1;
                net.kill(&node);
                hire(&net, &node).await;
            }
        }
        assert_eq!(crashes, 5, "seed {seed}");
        let parked = store_of(&net).parked("worker", None).await.unwrap();
        assert!(
            parked.len() == 1 && parked[0].error.contains("has crashed each time"),
            "seed {seed}: {parked:?}"
        );
        for worker in 0..6 {
            let all = Vec::from_iter(0..20);
            assert_eq!(done(&net, worker).await, all, "seed {seed}");
        }
        assert_eq!(store_of(&net).discard(&parked[0]).await, Ok(true));
        net.run_on("a", delivered()).await;
        assert_eq!(done(&net, 0).await.last(), Some(&77));
    }
}

#[tokio::test(start_paused = true)]
async fn several_messages_that_abort_park_no_slow_one() {
    let net = firm(0, &["b"]).await;
    assign(&net, 1, 1, [Task::Healthy(1, millis(1_900))]).await;
    for boss in 100..103 {
        assign(&net, boss, 0, [Task::Abort]).await;
    }
    let began = Instant::now();
    while began.elapsed() < secs(240) {
        sleep(millis(20)).await;
        if let Some(node) = ABORTED.take() {
            net.kill(&node);
            hire(&net, &node).await;
        }
    }
    let parked = store_of(&net).parked("worker", None).await.unwrap();
    assert_eq!(parked.len(), 3, "{parked:?}");
    assert_eq!(done(&net, 1).await, [1]);
}

#[tokio::test(start_paused = true)]
async fn each_of_many_receivers_that_do_not_exist_is_reported() {
    let net = firm(0, &["b"]).await;
    for ledger in 0..70 {
        let boss = Boss::of(1);
        net.run_on("a", boss.book(format!("ledger {ledger}")))
            .await
            .unwrap();
    }
    sleep(secs(85)).await;
    let counts = events(&net, "a", EventKind::MessageWaits);
    assert!(counts >= 70, "{counts}");
}

#[tokio::test(start_paused = true)]
async fn healthy_messages_need_no_extra_commit_even_after_a_crash_of_another_node() {
    let net = office(&["b", "c"]).await;
    net.kill("c");
    sleep(secs(20)).await;
    COMMITS.take();
    send(&net, 1, 0, 0..50).await;
    assert_eq!(received(&net, 0).await.len(), 50);
    for rows in COMMITS.take().into_iter().filter_map(|one| one.auxiliary) {
        assert!(rows.own.values().all(Option::is_none), "{rows:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c76_a_handler_over_its_time_limit_fails_like_a_panic() {
    let net = firm(0, &["b"]).await;
    let almost = Task::Healthy(1, TIME_LIMIT - millis(10));
    assign(&net, 1, 0, [almost, almost, Task::Hang, quick(2)]).await;
    sleep(3 * TIME_LIMIT + millis(500)).await;
    let failed = texts(&net, "b", EventKind::MessageFailed);
    assert!(
        failed.len() == 1 && failed[0].contains("has not committed within 2s"),
        "{failed:?}"
    );
    assign(&net, 2, 0, [quick(3)]).await;
    sleep(2 * TIME_LIMIT).await;
    assert_eq!(done(&net, 0).await, [1, 1, 3]);
}

#[tokio::test(start_paused = true)]
async fn contract_c76_without_a_time_limit_a_long_handler_is_reported_once_and_goes_on() {
    let net = office(&["b"]).await;
    NOTE_TIME.set(secs(200));
    send(&net, 1, 0, [1]).await;
    sleep(secs(190)).await;
    assert_eq!(events(&net, "b", EventKind::MessageWaits), 1);
    let text = desk::texts(&net, EventKind::MessageWaits);
    assert!(
        text.contains("desk 1") && text.contains("cast=note"),
        "{text}"
    );
    assert_eq!(received(&net, 0).await, [1]);
    assert_eq!(runs(), [1]);
}

#[tokio::test(start_paused = true)]
async fn contract_c76_a_receiver_that_does_not_exist_or_does_not_start_is_reported() {
    let net = firm(0, &["b"]).await;
    let boss = Boss::of(1);
    net.run_on("a", boss.book("legder".into())).await.unwrap();
    assign(&net, 1, BROKEN, [quick(1)]).await;
    // A long queue that moves is no fault.
    assign(&net, 1, 0, [Task::Healthy(1, secs(1)); 100]).await;
    sleep(secs(65)).await;
    let lines = texts(&net, "a", EventKind::MessageWaits);
    assert!(
        lines.len() == 2 && lines[0].contains("legder") && lines[1].contains("999"),
        "{lines:?}"
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: 12,000 messages"]
async fn contract_c76_messages_behind_a_failed_one_slow_down_no_call_and_can_be_counted() {
    let net = firm(0, &["b"]).await;
    assign(&net, 1, 0, [Task::Panic]).await;
    for number in 0..120 {
        let began = Instant::now();
        assign(&net, 1, 0, [quick(number); 100]).await;
        assert!(began.elapsed() < millis(100), "call {number}");
        if number == 10 {
            assert_eq!(net.run_on("a", Boss::of(1).backlog(0)).await, Ok(1_101));
            assert_eq!(net.run_on("a", Boss::of(2).backlog(0)).await, Ok(0));
        }
    }
    assert_eq!(net.run_on("a", Boss::of(1).backlog(0)).await, Ok(10_000));
    sleep(secs(90)).await;
    assert_eq!(events(&net, "a", EventKind::MessageBacklog), 1);
}

#[tokio::test(start_paused = true)]
async fn two_servers_that_answer_each_other_take_time_in_proportion_to_their_messages() {
    let net = firm(0, &[]).await;
    let mut times = Vec::new();
    for count in quick_or_thorough([200, 1_000], [1_000, 5_000]) {
        let began = Instant::now();
        let boss = Boss::of(0);
        let start = boss.start_arguments(count, 3);
        net.run_on("a", start).await.unwrap();
        net.run_on("a", delivered()).await;
        times.push(began.elapsed());
    }
    assert!(times[1] < 6 * times[0] && times[1] < secs(2), "{times:?}");
}
