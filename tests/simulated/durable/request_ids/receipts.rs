//! What a call with an id gets while no node fails.

use std::collections::{HashMap, HashSet};

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::cluster;
use noex_core::EventKind;
use test_servers::lists::{events, millis, secs};
use tokio::time::{Instant, sleep};

use super::till::{Till, TillClient, Unusual, stored, tills};

#[tokio::test(start_paused = true)]
async fn contract_c68_an_id_gets_its_first_reply_again_from_any_node() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    for node in ["a", "z", "a"] {
        assert_eq!(net.run_on(node, till.add(5).id("one")).await, Ok(5));
        net.run_on(node, till.stop()).await.unwrap();
    }
    assert_eq!(net.run_on("z", till.add(5).id("two")).await, Ok(10));
    let other = Till::of(2);
    assert_eq!(net.run_on("z", other.add(7).id("one")).await, Ok(7));
}

#[tokio::test(start_paused = true)]
async fn contract_c68_a_repeat_behind_an_unconfirmed_call_is_not_executed() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    let calls = join_all((0..20).map(|it| till.add(1).id(&(it / 10))));
    let replies = net.run_on("a", calls).await;
    assert_eq!(replies, [vec![Ok(1); 10], vec![Ok(2); 10]].concat());
    assert_eq!(events(&net, "a", EventKind::StateNotStored), 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c68_an_id_with_other_arguments_or_another_method_is_refused() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    let calls = async {
        assert_eq!(till.add(5).id("one").await, Ok(5));
        assert_eq!(till.add(6).id("one").await, Err(CallError::IdReused));
        assert_eq!(till.take(5).id("one").await, Err(CallError::IdReused));
        assert_eq!(till.coins().await, Ok(5));
    };
    net.run_on("z", calls).await;
}

#[tokio::test(start_paused = true)]
async fn a_call_that_was_turned_down_stays_turned_down() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    let calls = async {
        assert_eq!(till.take(5).id("one").await, Ok(None));
        till.add(9).await.unwrap();
        assert_eq!(till.take(5).id("one").await, Ok(None));
    };
    net.run_on("z", calls).await;
}

#[tokio::test(start_paused = true)]
async fn once_stores_nothing_for_a_call_that_changes_nothing() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    net.run_on("a", till.add(1)).await.unwrap();
    net.cut_store("a");
    let read = till.coins().once().timeout(millis(100));
    assert_eq!(net.run_on("z", read).await, Ok(1));
    // Its continuation changes the state, so this reply waits for a receipt.
    let add = till.add_next().once().timeout(millis(100));
    assert_eq!(net.run_on("z", add).await, Err(CallError::Timeout));
}

#[tokio::test(start_paused = true)]
async fn once_stores_a_receipt_for_a_call_that_only_starts_a_timer() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    net.run_on("a", till.add(1)).await.unwrap();
    net.cut_store("a");
    let add = till.add_later().once().timeout(millis(100));
    assert_eq!(net.run_on("z", add).await, Err(CallError::Timeout));
}

#[tokio::test(start_paused = true)]
async fn a_receipt_outlives_its_state_and_does_not_bring_it_back() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    net.run_on("z", till.add(5).id("add")).await.unwrap();
    for _ in 0..2 {
        assert_eq!(net.run_on("z", till.close().id("close")).await, Ok(5));
        assert_eq!(net.run_on("z", till.add(5).id("add")).await, Ok(5));
        assert_eq!(stored(&net, "a", 1).await, None);
    }
    assert_eq!(net.run_on("z", till.add(2).id("new")).await, Ok(2));
    assert_eq!(net.run_on("z", till.add(5).id("add")).await, Ok(5));
}

#[tokio::test(start_paused = true)]
async fn an_id_counts_for_a_day() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    for (minutes, coins) in [(0, 1), (24 * 60 - 2, 1), (24 * 60 + 2, 2)] {
        net.set_clock_offset("a", secs(60 * minutes));
        sleep(secs(11)).await;
        assert_eq!(net.run_on("z", till.add(1).id("one")).await, Ok(coins));
    }
}

#[tokio::test(start_paused = true)]
async fn a_reply_after_a_commit_is_stored() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    let add = || till.add_in_steps(secs(1)).id("one");
    let both = net.run_on("z", join_all([add(), add()])).await;
    assert_eq!(both, [Ok(11), Ok(11)]);
    assert_eq!(net.run_on("z", add()).await, Ok(11));
}

#[tokio::test(start_paused = true)]
async fn a_late_reply_arrives_but_is_not_stored() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    let calls = async {
        let both = tokio::join!(biased; till.wait().id("wait"), till.release().id("release"));
        assert_eq!(both, (Ok(1), Ok(99)));
        assert_eq!(till.wait().id("wait").await, Err(CallError::ReplyNotStored));
        assert_eq!(till.release().id("release").await, Ok(99));
        // The handle of a local call without an id passes through a handler with one.
        let both = tokio::join!(biased; till.wait(), till.release().once());
        assert_eq!(both, (Ok(2), Ok(99)));
        assert_eq!(till.ignore().once().await, Err(CallError::ReplyNotStored));
        assert_eq!(till.coins().await, Ok(3));
    };
    net.run_on("a", calls).await;
}

#[tokio::test(start_paused = true)]
async fn the_error_of_a_handler_is_its_reply() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    let began = Instant::now();
    let error = CallError::NoConnection { sent: true };
    let forwarded = Err(CallError::Forwarded(Box::new(error.clone())));
    for _ in 0..2 {
        let call = till.fail(error.clone()).id("one");
        assert_eq!(net.run_on("z", call).await, forwarded);
    }
    // A long text must not end the session.
    let call = till.fail(CallError::Codec("x".repeat(100_000).into()));
    let failed = net.run_on("z", call.once()).await;
    assert!(matches!(failed, Err(CallError::Forwarded(_))));
    assert_eq!(stored(&net, "a", 1).await, Some(2));
    assert!(began.elapsed() < secs(1));
}

#[tokio::test(start_paused = true)]
async fn a_reply_that_cannot_be_stored_fails_its_call_and_stores_nothing() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    let large = net.run_on("z", till.text(300_000).once()).await;
    let large = large.unwrap_err().to_string();
    assert!(large.contains("reply of at least 300005 bytes"), "{large}");
    let local = net.run_on("a", till.local().id("one")).await;
    let local = local.unwrap_err().to_string();
    assert!(local.contains("an id can't be stored"), "{local}");
    assert_eq!(stored(&net, "a", 1).await, Some(0));
    for _ in 0..2 {
        let text = net.run_on("z", till.text(200_000).id("one")).await;
        assert_eq!(text.unwrap().len(), 200_000);
    }
    assert_eq!(stored(&net, "a", 1).await, Some(1));
}

#[tokio::test(start_paused = true)]
async fn unusual_values_come_back_from_a_receipt() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    let value = Unusual::Blob {
        bytes: vec![1, 2],
        address: [10, 0, 0, 1].into(),
    };
    let some = vec![Some(()), None];
    for node in ["a", "z"] {
        let echo = till.echo(value.clone(), some.clone()).id(&(7, "one"));
        let expected = (value.clone(), some.clone(), 1);
        assert_eq!(net.run_on(node, echo).await, Ok(expected));
        let files = [(1, vec![0; 40_000].into())].into();
        assert_eq!(net.run_on(node, till.keep(files).once()).await, Ok(40_000));
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_order_in_lists_makes_another_call() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    let tag = |list| {
        let set: HashSet<_> = (0..50).collect();
        let map: HashMap<_, _> = (0..50).map(|it| (it.to_string(), it)).collect();
        net.run_on("z", till.tag(set, map, list).id("one"))
    };
    assert_eq!(tag(vec![1, 2]).await, Ok(102));
    assert_eq!(tag(vec![1, 2]).await, Ok(102));
    assert_eq!(tag(vec![2, 1]).await, Err(CallError::IdReused));
}

#[tokio::test(start_paused = true)]
async fn an_entity_can_call_others_once_but_not_itself() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    assert_eq!(net.run_on("z", till.add_to(2)).await, Ok(Ok(1)));
    let own = net.run_on("z", till.add_to(1)).await;
    assert_eq!(own, Ok(Err(CallError::CallingSelf)));
}

#[tokio::test(start_paused = true)]
async fn a_call_with_an_id_waits_for_30_s_unless_it_has_a_limit() {
    let net = cluster(1).await;
    let till = Till::of(1);
    let waited = async |call: noex::gen_server::CallOnce<_, _, _, _>| {
        let began = Instant::now();
        assert_eq!(net.run_on("a", call).await, Err(CallError::NoHost));
        began.elapsed().as_secs()
    };
    assert_eq!(waited(till.add(1).once()).await, 30);
    assert_eq!(waited(till.add(1).once().timeout(secs(2))).await, 2);
    assert_eq!(waited(till.add(1).timeout(secs(5)).once()).await, 5);
    let deadline = Some(Instant::now() + secs(3));
    assert_eq!(waited(till.add(1).once().deadline(deadline)).await, 3);
}
