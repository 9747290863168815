//! Appending, paging and trimming.

use std::sync::atomic::Ordering::Relaxed;

use noex::prelude::*;
use noex::store::LogError;
use noex::testing::cluster;
use test_servers::lists::running;

use super::chat::{
    Chat, ChatClient, Line, Other, OtherClient, Plain, PlainClient, UNREADABLE, deploy, host, line,
    next, on_one_node,
};
use super::spy::Spy;

fn numbers(page: Result<Vec<(u64, Line)>, LogError>) -> Vec<u64> {
    page.unwrap().into_iter().map(|it| it.0).collect()
}

#[tokio::test(start_paused = true)]
async fn pages_are_read_in_both_directions_on_any_node_and_start_no_server() {
    let net = cluster(2).await;
    host::<Chat>(&net, "a").await;
    let store = net.open_store("b").await.unwrap();
    net.run_on("a", Chat::of(1).repeat("x".into(), 600))
        .await
        .unwrap();
    deploy::<Chat>(&net).await;
    let log = store.log::<Chat>(1);
    assert_eq!(numbers(log.before(u64::MAX, 2).await), [600, 599]);
    assert_eq!(numbers(log.before(3, 20).await), [2, 1]);
    assert_eq!(numbers(log.after(0, 2).await), [1, 2]);
    assert_eq!(
        numbers(log.after(7, usize::MAX).await),
        Vec::from_iter(8..=600)
    );
    assert_eq!(
        numbers(log.before(600, 300).await),
        Vec::from_iter((300..600).rev())
    );
    for empty in [
        log.after(u64::MAX, 1).await,
        log.before(0, 1).await,
        log.after(0, 0).await,
    ] {
        assert_eq!(empty, Ok(vec![]));
    }
    assert_eq!(store.log::<Chat>(2).numbers().await, Ok(1..1));
    assert_eq!(running(&net, "a"), 0);
    assert_eq!(net.run_on("a", Chat::of(1).say("y".into())).await, Ok(601));
}

#[tokio::test(start_paused = true)]
async fn contract_c69_a_commit_that_fails_stores_neither_state_nor_entry_nor_view() {
    on_one_node(async |store, chat| {
        chat.say("one".into()).await.unwrap();
        chat.say_and_panic().await.unwrap_err();
        for (text, cause) in [
            (UNREADABLE.into(), "no line"),
            ("x".repeat(2 << 20), "over the limit"),
        ] {
            let error = chat.say(text).await.unwrap_err().to_string();
            assert!(
                error.contains("a commit of chat 1 was not stored: a log entry")
                    && error.contains(cause),
                "{error}"
            );
        }
        let error = chat.repeat("x".into(), 9_000).await.unwrap_err();
        assert!(error.to_string().contains("more than 8192"), "{error}");
        assert_eq!(chat.say("two".into()).await, Ok(2));
        let entries = store.log::<Chat>(1).after(0, 10).await;
        assert_eq!(entries, Ok(vec![line(1, "one"), line(2, "two")]));
        assert_eq!(store.view::<Chat>(1).await.unwrap().unwrap().lines, 2);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_handler_reads_the_entries_of_earlier_handlers() {
    on_one_node(async |_, chat| {
        for number in 1..20 {
            chat.whisper("first".into()).unwrap();
            chat.whisper("second".into()).unwrap();
            assert_eq!(chat.last().await, Ok(Some(line(2 * number, "second"))));
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn contract_c69_numbers_go_on_after_a_trim_and_after_a_deletion() {
    on_one_node(async |store, chat| {
        let log = store.log::<Chat>(1);
        chat.repeat("x".into(), 5).await.unwrap();
        chat.trim(4).await.unwrap();
        chat.trim(2).await.unwrap();
        assert_eq!(numbers(log.after(0, 10).await), [4, 5]);
        chat.trim(u64::MAX).await.unwrap();
        assert_eq!(chat.say("x".into()).await, Ok(6));
        chat.stop().await.unwrap();
        chat.delete().await.unwrap();
        assert_eq!(log.numbers().await, Ok(8..8));
        assert_eq!(store.view::<Chat>(1).await, Ok(None));
        assert_eq!(chat.say("new".into()).await, Ok(8));
        assert_eq!(log.before(u64::MAX, 10).await, Ok(vec![line(8, "new")]));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_new_life_does_not_show_the_entries_that_an_older_program_has_left() {
    let net = cluster(1).await;
    host::<Chat>(&net, "a").await;
    net.run_on("a", Chat::of(1).say("old".into()))
        .await
        .unwrap();
    deploy::<Plain>(&net).await;
    net.run_on("a", Plain::of(1).forget()).await.unwrap();
    let log = deploy::<Chat>(&net).await.log::<Chat>(1);
    net.run_on("a", Chat::of(1).say("new".into()))
        .await
        .unwrap();
    assert_eq!(log.after(0, 10).await, Ok(vec![line(3, "new")]));
}

#[tokio::test(start_paused = true)]
async fn an_entry_that_does_not_decode_is_named_and_the_reader_goes_on() {
    let net = cluster(1).await;
    let store = host::<Other>(&net, "a").await;
    for entry in ["one".into(), 2.into(), "three".into()] {
        net.run_on("a", Other::of(17).note(entry)).await.unwrap();
    }
    let log = store.log::<Chat>(17);
    let error = log.after(0, 10).await.unwrap_err();
    assert!(matches!(error, LogError::Undecodable { number: 2, .. }));
    assert!(
        error.to_string().starts_with("entry 2 of chat 17"),
        "{error}"
    );
    assert_eq!(log.after(2, 10).await, Ok(vec![line(3, "three")]));
    let mut follow = log.follow(0);
    assert_eq!(next(&mut follow).await, Ok(line(1, "one")));
    assert_eq!(next(&mut follow).await, Err(error));
    assert_eq!(next(&mut follow).await, Ok(line(3, "three")));
}

#[derive(Serialize, Deserialize)]
struct Audit(u64);

#[noex::server(durable, protocol = "audit", log = u64, vis = pub(self))]
impl Audit {
    fn init(cx: &mut Context<Self>) -> Self {
        Self(cx.append(70))
    }

    #[view]
    const fn view(&self) -> u64 {
        self.0
    }
}

#[tokio::test(start_paused = true)]
async fn a_named_server_has_a_log_and_a_view_from_its_init_on() {
    let net = cluster(1).await;
    let store = net.open_store("a").await.unwrap();
    let mut follow = store.log::<Audit>("main").follow(0);
    net.run_on("a", Audit::start(()).name("main"))
        .await
        .unwrap();
    assert_eq!(follow.recv().await, Some(Ok((1, 70))));
    assert_eq!(
        store.views::<Audit>(None).await,
        Ok(vec![("main".into(), 1)])
    );
}

#[tokio::test(start_paused = true)]
async fn without_the_tables_only_types_with_a_log_or_a_view_fail_and_name_the_remedy() {
    let spy = Spy::new().await;
    let net = cluster(1).await;
    spy.lacks_tables.store(true, Relaxed);
    spy.open(&net, "a").await;
    let hosted = net.run_on("a", Chat::host(()).start()).await.map(drop);
    let started = net.run_on("a", Audit::start(()).name("main")).await;
    for error in [hosted.unwrap_err(), started.unwrap_err()] {
        assert!(error.to_string().contains("run this script"), "{error}");
    }
    net.run_on("a", crate::one_node::Purse::host(()))
        .await
        .unwrap();
    spy.lacks_tables.store(false, Relaxed);
    net.run_on("a", Chat::host(())).await.unwrap();
    assert_eq!(net.run_on("a", Chat::of(1).say("x".into())).await, Ok(1));
}
