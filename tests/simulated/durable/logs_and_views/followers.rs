//! Following a log.

use std::cell::Cell;
use std::collections::BTreeMap;

use futures_util::future::join_all;
use futures_util::{FutureExt, Stream};
use noex::prelude::*;
use noex::store::LogError;
use noex::testing::{cluster, cluster_with_seed};
use noex_testkit::seeds;
use test_servers::lists::{for_keys, millis, secs};
use tokio::time::{Instant, sleep};

use super::chat::{Chat, ChatClient, host, line, next, on_one_node};
use super::spy::Spy;

const fn fits_axum(_: &(impl Stream + Send + 'static)) {}

#[tokio::test(start_paused = true)]
async fn a_live_entry_reaches_another_node_without_a_read_and_as_fast_as_a_reply() {
    let spy = Spy::new().await;
    let net = cluster(2).await;
    spy.open(&net, "a").await;
    net.run_on("a", Chat::host(())).await.unwrap();
    let mut follow = spy.open(&net, "b").await.log::<Chat>(1).follow(0);
    fits_axum(&follow);
    net.run_on("b", Chat::of(1).topic()).await.unwrap();
    sleep(secs(1)).await;
    let began = Instant::now();
    spy.log_reads();
    for number in 1..=50 {
        let sent = Instant::now();
        let chat = Chat::of(1);
        let say = net.run_on("b", chat.say("x".into()));
        let (call, entry) = tokio::join!(say.map(|_| sent.elapsed()), async {
            assert_eq!(next(&mut follow).await, Ok(line(number, "x")));
            sent.elapsed()
        });
        assert!(entry <= 2 * call, "{entry:?} against {call:?}");
    }
    assert!(spy.log_reads() as u64 <= 1 + began.elapsed().as_secs());
}

#[tokio::test(start_paused = true)]
async fn contract_c69_a_follower_sees_no_entry_before_it_is_stored() {
    let net = cluster(2).await;
    host::<Chat>(&net, "a").await;
    let store = net.open_store("b").await.unwrap();
    let mut follow = store.log::<Chat>(1).follow(0);
    net.run_on("a", Chat::of(1).say("one".into()))
        .await
        .unwrap();
    sleep(secs(1)).await;
    net.cut_store("a");
    let chat = Chat::of(1);
    let lost = chat.say("lost".into()).timeout(secs(1));
    net.run_on("a", lost).await.unwrap_err();
    net.kill("a");
    net.run_on("b", Chat::host(())).await.unwrap();
    let two = chat.say("two".into()).timeout(secs(60));
    assert_eq!(net.run_on("b", two).await, Ok(2));
    assert_eq!(next(&mut follow).await, Ok(line(1, "one")));
    assert_eq!(next(&mut follow).await, Ok(line(2, "two")));
}

#[tokio::test(start_paused = true)]
async fn contract_c69_a_follower_gets_the_last_entry_if_its_message_is_lost() {
    let net = cluster(2).await;
    host::<Chat>(&net, "a").await;
    let store = net.open_store("b").await.unwrap();
    net.run_on("a", Chat::of(1).topic()).await.unwrap();
    let mut follow = store.log::<Chat>(1).follow(0);
    sleep(secs(1)).await;
    net.cut("a", "b");
    net.run_on("a", Chat::of(1).say("one".into()))
        .await
        .unwrap();
    let stored = Instant::now();
    assert_eq!(next(&mut follow).await, Ok(line(1, "one")));
    assert!(stored.elapsed() < secs(2));
}

#[tokio::test(start_paused = true)]
async fn contract_c69_a_follower_outside_of_the_log_is_told_where_it_goes_on() {
    on_one_node(async |store, chat| {
        let log = store.log::<Chat>(1);
        chat.repeat("x".into(), 5).await.unwrap();
        chat.trim(5).await.unwrap();
        let mut at_end = log.follow(5);
        for after in [0, 3, 6, u64::MAX] {
            let mut follow = log.follow(after);
            assert_eq!(next(&mut follow).await, Err(LogError::Trimmed { first: 5 }));
            assert_eq!(next(&mut follow).await, Ok(line(5, "x")));
        }
        chat.delete().await.unwrap();
        chat.say("new".into()).await.unwrap();
        assert_eq!(next(&mut at_end).await, Err(LogError::Trimmed { first: 7 }));
        assert_eq!(next(&mut at_end).await, Ok(line(7, "new")));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_is_not_polled_delays_no_other_and_misses_nothing() {
    on_one_node(async |store, chat| {
        let log = store.log::<Chat>(1);
        let mut slow = log.follow(0);
        let mut fast = log.follow(0);
        for round in 0..4 {
            chat.repeat("x".into(), 300).await.unwrap();
            for number in 1..=300 {
                assert_eq!(next(&mut fast).await.unwrap().0, 300 * round + number);
            }
        }
        for number in 1..=1_200 {
            assert_eq!(next(&mut slow).await.unwrap().0, number);
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_stream_leaves_its_group_when_dropped_and_ends_with_its_node() {
    let net = cluster(2).await;
    let log = host::<Chat>(&net, "a").await.log::<Chat>(1);
    let groups = || net.node("b").registry().groups().len();
    sleep(secs(1)).await;
    let before = groups();
    let follow = log.follow(0);
    sleep(secs(3)).await;
    assert_eq!(groups(), before + 1);
    drop(follow);
    sleep(secs(3)).await;
    assert_eq!(groups(), before);
    let mut follow = log.follow(0);
    assert_eq!(tokio::join!(follow.recv(), net.stop("a")).0, None);
    assert_eq!(log.follow(0).recv().await, None);
}

/// Returns the requests for entries while the followers catch up, and then in ten seconds.
async fn requests(logs: u64, followers_each: u64) -> [usize; 2] {
    let spy = Spy::new().await;
    let net = cluster(1).await;
    let store = spy.open(&net, "a").await;
    net.run_on("a", Chat::host(())).await.unwrap();
    let append = async |key| Chat::of(key).repeat("x".into(), 3).await;
    for_keys(&net, "a", logs, append).await;
    spy.log_reads();
    let follow = |index| store.log::<Chat>(index % logs).follow(index / logs % 3);
    let mut all = Vec::from_iter((0..logs * followers_each).map(follow));
    let mut read_until = async |last| {
        for follow in &mut all {
            while next(follow).await.unwrap().0 < last {}
        }
    };
    read_until(3).await;
    let catching_up = spy.log_reads();
    let end = Instant::now() + millis(10_500);
    for_keys(&net, "a", logs, append).await;
    read_until(6).await;
    tokio::time::sleep_until(end).await;
    [catching_up, spy.log_reads()]
}

#[tokio::test(start_paused = true)]
async fn requests_do_not_grow_with_the_followers() {
    let few = requests(100, 1).await;
    let many = requests(100, 10).await;
    assert!(many[0] <= 4 && many[1] <= 12, "{few:?} and {many:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: it has 10,000 followers"]
async fn ten_thousand_followers_of_a_thousand_logs_need_few_requests() {
    let few = requests(1_000, 1).await;
    let many = requests(1_000, 10).await;
    println!("1,000 followers: {few:?}; 10,000 followers: {many:?}");
    assert!(many[0] <= 20 && many[1] <= 44, "{few:?} and {many:?}");
}

#[tokio::test(start_paused = true)]
async fn contract_c69_followers_see_each_entry_once_through_moves_crashes_and_lost_leases() {
    for seed in seeds(0..1) {
        println!("seed {seed}");
        Box::pin(follow_through_faults(seed)).await;
    }
}

async fn follow_through_faults(seed: u64) {
    let net = cluster_with_seed(3, seed).await;
    host::<Chat>(&net, "a").await;
    host::<Chat>(&net, "b").await;
    let store = net.open_store("c").await.unwrap();
    net.set_store_failure_rate(0.02);
    let is_over = Cell::new(false);
    let faults = async {
        for (step, node) in ["a", "b", "a", "b"].into_iter().enumerate() {
            sleep(millis(2_000 + seed * 37 % 500)).await;
            match (step as u64 + seed) % 4 {
                0 => net.stop(node).await,
                1 => net.kill(node),
                fault => {
                    net.cut_store(if fault == 2 { node } else { "c" });
                    sleep(secs(8)).await;
                    net.heal();
                    continue;
                }
            }
            net.set_store_failure_rate(0.0);
            net.start(node).await;
            host::<Chat>(&net, node).await;
            net.set_store_failure_rate(0.02);
        }
        net.set_store_failure_rate(0.0);
        sleep(secs(10)).await;
        is_over.set(true);
    };
    let room = async |key: u64| {
        let log = store.log::<Chat>(key);
        let mut answered = BTreeMap::new();
        let write = async {
            for text in (0..)
                .map(|it: u64| it.to_string())
                .take_while(|_| !is_over.get())
            {
                let number = Chat::of(key).say(text.clone()).await;
                answered.extend(number.ok().map(|it| line(it, &text)));
                sleep(millis(300)).await;
            }
            Chat::of(key).say("end".into()).await.unwrap();
        };
        let read = async {
            let mut follow = log.follow(0);
            let mut seen = Vec::new();
            while seen
                .last()
                .is_none_or(|it: &(u64, super::chat::Line)| it.1.0 != "end")
            {
                seen.push(next(&mut follow).await.unwrap());
            }
            seen
        };
        let ((), seen) = tokio::join!(write, read);
        assert_eq!(log.after(0, usize::MAX).await.unwrap(), seen);
        assert!(answered.len() > 10 && answered.into_iter().all(|it| seen.contains(&it)));
        let state = store.read::<Chat>(key).await.unwrap().unwrap();
        assert_eq!(state.lines, seen.len() as u64);
        assert_eq!(store.view::<Chat>(key).await, Ok(Some(state.summary())));
    };
    tokio::join!(faults, net.run_on("c", join_all((0..4).map(&room))));
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_a_handler_makes_begins_after_the_entry_of_this_handler() {
    let net = cluster(1).await;
    host::<Chat>(&net, "a").await;
    let chat = Chat::of(1);
    for round in 1..=20 {
        let later = async {
            sleep(millis(100)).await;
            net.run_on("a", chat.say("next".into())).await
        };
        let (first, next) = tokio::join!(net.run_on("a", chat.say_and_follow()), later);
        assert_eq!((first, next), (Ok(Some(2 * round)), Ok(2 * round)));
    }
}
