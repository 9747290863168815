//! What readers and followers see of a log that is deleted, and made again.

use futures_util::FutureExt;
use noex::prelude::*;
use noex::store::{LogError, Repair};
use noex::testing::cluster;
use test_servers::lists::{millis, secs};
use tokio::time::{Instant, sleep};

use super::chat::{
    Chat, ChatClient, Other, OtherClient, Plain, PlainClient, deploy, host, line, next, on_one_node,
};
use super::views::stored_topics;

/// Lets a purge run. The simulated store then has as little of a deleted log as others after a day.
async fn forget() {
    sleep(secs(30)).await;
}

#[tokio::test(start_paused = true)]
async fn a_client_that_resumes_in_a_later_life_is_told_and_gets_all_of_its_entries() {
    on_one_node(async |store, _| {
        for count in [0, 1, 3, 5] {
            let chat = Chat::of(count);
            chat.repeat("old".into(), 3).await.unwrap();
            chat.delete().await.unwrap();
            forget().await;
            if count > 0 {
                chat.repeat("new".into(), count).await.unwrap();
            }
            let log = store.log::<Chat>(count);
            let new = Vec::from_iter((5..5 + count).map(|number| line(number, "new")));
            assert_eq!(log.numbers().await, Ok(5..5 + count));
            for position in [0, 2, 3] {
                assert_eq!(log.after(position, 10).await.as_ref(), Ok(&new));
                assert_eq!(log.before(position + 1, 10).await, Ok(vec![]));
                let mut follow = log.follow(position);
                assert_eq!(next(&mut follow).await, Err(LogError::Trimmed { first: 5 }));
                for entry in &new {
                    assert_eq!(next(&mut follow).await.as_ref(), Ok(entry));
                }
            }
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_begins_at_the_end_of_a_deleted_log_gets_no_error() {
    on_one_node(async |store, chat| {
        chat.repeat("old".into(), 3).await.unwrap();
        chat.delete().await.unwrap();
        let log = store.log::<Chat>(1);
        let mut follow = log.follow(log.numbers().await.unwrap().end - 1);
        forget().await;
        chat.say("new".into()).await.unwrap();
        assert_eq!(next(&mut follow).await, Ok(line(5, "new")));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_first_log_of_a_key_begins_at_one_whatever_was_deleted_before() {
    on_one_node(async |_, chat| {
        Chat::of(2).say("other".into()).await.unwrap();
        Chat::of(2).delete().await.unwrap();
        chat.set_topic("no entries".into()).await.unwrap();
        chat.delete().await.unwrap();
        forget().await;
        assert_eq!(chat.say("first".into()).await, Ok(1));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_has_seen_all_entries_learns_of_a_deletion_at_once_on_any_node() {
    let net = cluster(2).await;
    let here = host::<Chat>(&net, "a").await;
    let there = net.open_store("b").await.unwrap();
    let mut followers = [here, there].map(|store| store.log::<Chat>(1).follow(0));
    let chat = Chat::of(1);
    for (number, is_trimmed) in [(1, false), (3, true), (5, false)] {
        // The rounds have different distances from the node's next read.
        sleep(millis(1_300)).await;
        net.run_on("a", chat.say("x".into())).await.unwrap();
        for follow in &mut followers {
            assert_eq!(next(follow).await, Ok(line(number, "x")));
        }
        if is_trimmed {
            net.run_on("a", chat.trim(u64::MAX)).await.unwrap();
        }
        net.run_on("a", chat.delete()).await.unwrap();
        let deleted = Instant::now();
        for follow in &mut followers {
            let first = number + 2;
            assert_eq!(next(follow).await, Err(LogError::Trimmed { first }));
        }
        assert!(deleted.elapsed() < millis(100), "{:?}", deleted.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_learns_of_a_deletion_between_two_of_its_reads() {
    let net = cluster(2).await;
    host::<Chat>(&net, "a").await;
    let mut follow = net.open_store("b").await.unwrap().log::<Chat>(1).follow(0);
    let chat = Chat::of(1);
    net.run_on("a", chat.say("old".into())).await.unwrap();
    assert_eq!(next(&mut follow).await, Ok(line(1, "old")));
    net.cut("a", "b");
    net.cut_store("b");
    net.run_on("a", chat.delete()).await.unwrap();
    net.run_on("a", chat.say("new".into())).await.unwrap();
    assert_eq!(follow.recv().now_or_never(), None);
    net.heal();
    assert_eq!(next(&mut follow).await, Err(LogError::Trimmed { first: 3 }));
    assert_eq!(next(&mut follow).await, Ok(line(3, "new")));
}

#[tokio::test(start_paused = true)]
async fn a_deletion_with_several_commits_leaves_out_one_number() {
    on_one_node(async |_, chat| {
        chat.say("old".into()).await.unwrap();
        chat.delete_and_commit().id("delete").await.unwrap();
        assert_eq!(chat.say("new".into()).await, Ok(3));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_deletion_by_a_repair_reaches_followers_and_keeps_the_numbers() {
    let net = cluster(1).await;
    host::<Other>(&net, "a").await;
    let other = Other::of(1);
    net.run_on("a", other.note("old".into())).await.unwrap();
    let spoil = other.put("lines".into(), "many".into());
    net.run_on("a", spoil).await.unwrap();
    let store = deploy::<Chat>(&net).await;
    let mut follow = store.log::<Chat>(1).follow(0);
    assert_eq!(next(&mut follow).await, Ok(line(1, "old")));
    assert_eq!(store.delete_broken::<Chat>(1).await, Ok(Repair::Deleted));
    assert_eq!(next(&mut follow).await, Err(LogError::Trimmed { first: 3 }));
    forget().await;
    net.run_on("a", Chat::of(1).say("new".into()))
        .await
        .unwrap();
    assert_eq!(next(&mut follow).await, Ok(line(3, "new")));
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_release_without_the_view_and_the_log_deletes_both() {
    let net = cluster(1).await;
    host::<Chat>(&net, "a").await;
    for (key, topic) in [(1, "erased"), (2, "kept")] {
        let chat = Chat::of(key);
        net.run_on("a", chat.set_topic(topic.into())).await.unwrap();
        net.run_on("a", chat.say(topic.into())).await.unwrap();
    }
    deploy::<Plain>(&net).await;
    net.run_on("a", Plain::of(1).forget()).await.unwrap();

    let store = deploy::<Chat>(&net).await;
    assert_eq!(stored_topics(&store).await, ["kept"]);
    assert_eq!(store.log::<Chat>(1).after(0, 10).await, Ok(vec![]));
    assert_eq!(store.log::<Chat>(2).numbers().await, Ok(1..2));
    forget().await;
    assert_eq!(store.log::<Chat>(1).numbers().await, Ok(3..3));
}
