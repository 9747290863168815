//! Messages between entities that do not fail.

use std::sync::Arc;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::delivered;
use noex_core::{EventKind, Target, TraceParent};
use noex_gen_server::Dest;
use noex_gen_server::durable::wake_up;
use test_servers::lists::{events, millis, running, secs};
use tokio::time::{Instant, sleep};

use super::desk::{
    COMMITS, Desk, DeskClient, INIT_FAILS, INIT_TIME, INITS, NOTE_TIME, RUNS, Tray, office,
    received, runs, send, stored, texts,
};

#[tokio::test(start_paused = true)]
async fn contract_c68_the_messages_of_a_sender_are_handled_once_and_in_order() {
    let net = office(&["b", "c"]).await;
    for first in [0, 300] {
        send(&net, 1, 2, first..first + 300).await;
    }
    assert_eq!(received(&net, 2).await, Vec::from_iter(0..600));
    assert_eq!(runs(), Vec::from_iter(0..600));
}

#[tokio::test(start_paused = true)]
async fn a_message_is_handled_after_one_read_without_waiting_for_a_scan() {
    let net = office(&["b", "c"]).await;
    net.set_delay(millis(1)..=millis(1));
    for to in 1..9 {
        // A request to the simulated store takes up to 6 ms. A start needs up to five of them.
        for limit in [millis(40), millis(8)] {
            send(&net, 0, to, [to]).await;
            let committed = Instant::now();
            sleep(millis(100)).await;
            let run = RUNS.take().pop().unwrap();
            assert!(run.at <= committed + limit, "{:?}", run.at - committed);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c68_a_handler_that_panics_sends_nothing() {
    let net = office(&["b"]).await;
    let called = net.run_on("a", Desk::of(1).send_and_panic(2)).await;
    assert!(matches!(called, Err(CallError::Exited(_))), "{called:?}");
    send(&net, 1, 2, [7]).await;
    assert_eq!(received(&net, 2).await, [7]);
}

#[tokio::test(start_paused = true)]
async fn a_server_can_send_messages_to_itself() {
    let net = office(&["b"]).await;
    let count = async { Desk::of(1).count(20, None).is_ok() };
    assert!(net.run_on("a", count).await);
    sleep(millis(500)).await;
    assert_eq!(stored(&net, 1).await, Some((0..=20).rev().collect()));
}

#[tokio::test(start_paused = true)]
async fn a_message_continues_the_trace_of_its_sender() {
    let net = office(&["b"]).await;
    let trace = TraceParent::random();
    trace.scope(send(&net, 1, 2, [1])).await;
    send(&net, 1, 2, [2]).await;
    received(&net, 2).await;
    let traces: Vec<_> = RUNS.take().iter().map(|it| it.trace).collect();
    assert_eq!(traces, [Some(trace), None]);
}

#[tokio::test(start_paused = true)]
async fn contract_c68_messages_outlive_a_deleted_state_and_start_its_next_life() {
    let net = office(&["b"]).await;
    let desk = Desk::of(1);
    let call = desk.evict(2, vec![1, 2], vec![3, 4]);
    net.run_on("a", call).await.unwrap();
    sleep(millis(200)).await;
    assert_eq!(stored(&net, 2).await, Some(vec![3, 4]));
    assert_eq!((runs(), INITS.take()), (vec![1, 2, 3, 4], vec![1, 2, 2]));
}

#[tokio::test(start_paused = true)]
async fn contract_c68_a_late_wake_up_does_not_bring_back_a_deleted_state() {
    let net = office(&["b"]).await;
    let desk = Desk::of(1);
    let call = desk.evict(2, vec![1], vec![]);
    net.run_on("a", call).await.unwrap();
    received(&net, 2).await;
    let node = net.node("a").local().clone();
    let desk = Desk::of(2);
    let id = Arc::new(desk.as_entity().unwrap().clone());
    let target = Target::Keyed {
        node: node.creation(),
        id,
    };
    (0..3).for_each(|_| node.send_message(&target, wake_up()).unwrap());
    sleep(secs(1)).await;
    assert_eq!((stored(&net, 2).await, INITS.take()), (None, vec![1, 2]));
    assert_eq!(running(&net, "b"), 1);
    assert_eq!(events(&net, "b", EventKind::EntityFailed), 0);
    // A call that follows a wake-up needs the state.
    node.send_message(&target, wake_up()).unwrap();
    assert_eq!(net.run_on("a", desk.notes()).await, Ok(vec![]));
}

#[tokio::test(start_paused = true)]
async fn an_init_that_fails_is_tried_less_and_less_often_and_loses_no_message() {
    let net = office(&["b"]).await;
    send(&net, 1, 2, []).await;
    INIT_FAILS.set(true);
    send(&net, 1, 2, [1, 2]).await;
    sleep(secs(100)).await;
    let attempts = INITS.take().len();
    assert!((10..30).contains(&attempts), "{attempts}");
    INIT_FAILS.set(false);
    assert_eq!(received(&net, 2).await, [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_slow_init_loses_and_repeats_no_message() {
    let net = office(&["b"]).await;
    send(&net, 1, 2, []).await;
    // The first attempt exceeds its time limit.
    INIT_TIME.set(secs(40));
    for number in 0..5 {
        send(&net, 1, 2, [number]).await;
        sleep(secs(10)).await;
    }
    assert_eq!(received(&net, 2).await, [0, 1, 2, 3, 4]);
    assert_eq!((runs().len(), INITS.take()), (5, vec![1, 2, 2]));
}

#[tokio::test(start_paused = true)]
async fn terminate_can_send_a_message_and_a_stop_keeps_the_rest_of_a_page() {
    let net = office(&["b"]).await;
    NOTE_TIME.set(millis(10));
    net.run_on("a", Desk::of(2).bequeath(3)).await.unwrap();
    send(&net, 1, 2, 100..150).await;
    sleep(millis(100)).await;
    net.run_on("a", Desk::of(2).stop()).await.unwrap();
    assert!(runs().len() < 20);
    assert_eq!(received(&net, 2).await, Vec::from_iter(100..150));
    assert_eq!((received(&net, 3).await, runs().len()), (vec![2], 51));
}

#[tokio::test(start_paused = true)]
async fn messages_wait_for_a_host_of_their_type() {
    let net = office(&["b"]).await;
    net.run_on("a", Desk::of(1).fill_tray()).await.unwrap();
    sleep(secs(60)).await;
    assert!(texts(&net, EventKind::EntityUnavailable).contains("no node hosts"));
    net.run_on("a", Tray::host(())).await.unwrap();
    net.run_on("a", delivered()).await;
    let store = Store::of(&net.node("a")).unwrap();
    assert_eq!(store.read::<Tray>("in").await.unwrap().unwrap().0, 1);
}

#[tokio::test(start_paused = true)]
async fn a_server_without_messages_writes_no_auxiliary_rows() {
    let net = office(&["b"]).await;
    net.run_on("a", Desk::of(1).notes()).await.unwrap();
    sleep(secs(10)).await;
    let auxiliary: Vec<_> = COMMITS.take().into_iter().map(|it| it.auxiliary).collect();
    assert_eq!(auxiliary, [None]);
}
