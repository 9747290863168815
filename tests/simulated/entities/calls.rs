//! Messages to entities.

use noex::prelude::*;
use noex::testing::cluster;
use noex_core::EventKind;
use test_servers::lists::{
    List, ListCall, ListClient, events, for_keys, host, lists, millis, places, running, secs,
};
use tokio::time::{Instant, sleep};

#[tokio::test(start_paused = true)]
async fn contract_c59_all_nodes_reach_the_same_server_for_a_key() {
    let net = lists(&["a", "b"]).await;
    assert_eq!(running(&net, "a") + running(&net, "b"), 0);
    let add = async |key| List::of(key).extend(vec![key]).await;
    let add_on = |node| for_keys(&net, node, 100, add);
    tokio::join!(add_on("a"), add_on("b"), add_on("c"));
    let lists = List::call_many((0..100).map(List::of), ListCall::Numbers);
    let replies = net.run_on("c", lists).await.replies;
    assert!(
        replies
            .into_iter()
            .eq((0..100).map(|key| (List::of(key), vec![key; 3])))
    );
    let [a, b, c] = ["a", "b", "c"].map(|node| running(&net, node));
    assert!(a + b == 100 && a.min(b) > 30 && c == 0, "{a} {b} {c}");
}

#[tokio::test(start_paused = true)]
async fn messages_wait_in_their_order_for_the_first_host() {
    for sender in ["a", "b"] {
        let net = lists(&[]).await;
        let sent = net.run_on(sender, async {
            let list = List::of(1);
            list.push(1).unwrap();
            let cancelled = tokio::time::timeout(millis(1), list.extend(vec![9])).await;
            assert!(cancelled.is_err());
            tokio::join!(biased; list.extend(vec![2]), async { list.push(3) }, list.numbers()).2
        });
        assert_eq!(tokio::join!(sent, host(&net, "a")).0, Ok(vec![1, 2, 3]));
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_host_calls_are_not_executed_and_few_casts_wait() {
    let node = Node::start_local().await;
    let list = List::of(1);
    let began = Instant::now();
    assert_eq!(list.numbers().await, Err(CallError::NoHost));
    assert!(began.elapsed() > millis(4_900));
    let push = |number| Some((number, list.push(number).err()?));
    let (accepted, refused) = (0..100_000).find_map(push).unwrap();
    assert!(matches!(refused, noex::CastError::Full(_)));
    sleep(secs(600)).await;
    assert_eq!(node.local().event_count(EventKind::EntityUnavailable), 0);
    List::host(String::new()).await.unwrap();
    sleep(secs(1)).await;
    assert_eq!(list.numbers().await, Ok((0..accepted).collect()));
}

#[tokio::test(start_paused = true)]
async fn a_reply_handle_can_be_passed_from_entity_to_entity() {
    let net = lists(&["a", "b", "c"]).await;
    let pass_on = async |key| List::of(key).pass_on(key + 1).await;
    assert_eq!(for_keys(&net, "a", 60, pass_on).await, [42; 60]);
}

#[tokio::test(start_paused = true)]
async fn an_entity_can_not_call_itself() {
    let net = lists(&["a"]).await;
    let copied = net.run_on("b", List::of(1).copy(1, secs(0))).await;
    assert_eq!(copied, Ok(Err(CallError::CallingSelf)));
}

#[tokio::test(start_paused = true)]
async fn a_full_node_refuses_only_new_entities() {
    let net = cluster(2).await;
    net.run_on("a", List::host("a".into()).limit(2).start())
        .await
        .unwrap();
    for node in ["a", "b"] {
        places(&net, node, 2).await;
        let third = net.run_on(node, List::of(2).numbers()).await;
        assert_eq!(third, Err(CallError::TooManyEntities));
    }
    net.run_on("b", List::of(0).stop()).await.unwrap();
    assert_eq!(net.run_on("b", List::of(2).numbers()).await, Ok(vec![]));
}

#[tokio::test(start_paused = true)]
async fn contract_c59_a_crash_loses_only_the_entities_of_its_node() {
    let net = lists(&["a", "b"]).await;
    let before = places(&net, "c", 100).await;
    for_keys(&net, "c", 100, async |key| {
        List::of(key).extend(vec![1]).await
    })
    .await;
    let busy = List::of(before.iter().position(|it| it == "a").unwrap() as u64);
    let kill = async {
        sleep(millis(100)).await;
        net.kill("a");
        Instant::now()
    };
    let (in_flight, killed) = tokio::join!(net.run_on("c", busy.copy(999, secs(1))), kill);
    assert_eq!(in_flight, Err(CallError::NoConnection { sent: true }));
    let lists = for_keys(&net, "c", 100, async |key| List::of(key).numbers().await).await;
    assert!(killed.elapsed() < millis(100));
    for (place, numbers) in before.iter().zip(lists) {
        assert_eq!(numbers.is_empty(), place == "a");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c59_after_a_partition_the_entities_of_the_larger_side_stay() {
    let net = lists(&["a", "b", "c"]).await;
    net.split(&["a"]);
    sleep(secs(10)).await;
    for (node, number) in [("a", 1), ("b", 2)] {
        for_keys(&net, node, 50, async |key| {
            List::of(key).extend(vec![number]).await
        })
        .await;
    }
    net.heal();
    net.settle().await;
    let lists = for_keys(&net, "a", 50, async |key| List::of(key).numbers().await).await;
    assert_eq!(lists, [[2]; 50]);
    assert_eq!(running(&net, "a"), 0);
    assert_eq!(events(&net, "a", EventKind::NameConflict), 1);
}

#[tokio::test(start_paused = true)]
async fn an_entity_that_was_replaced_during_a_pause_does_not_answer() {
    let net = lists(&["a"]).await;
    host(&net, "b").await;
    let list = List::of(1);
    net.run_on("a", list.extend(vec![1])).await.unwrap();
    net.freeze("a", secs(15));
    let replace = async {
        sleep(secs(10)).await;
        net.run_on("b", list.extend(vec![2])).await.unwrap();
    };
    let (first, ()) = tokio::join!(net.run_on("a", list.numbers()), replace);
    assert_ne!(first, Ok(vec![1]));
    assert_eq!(net.run_on("a", list.numbers()).await, Ok(vec![2]));
}

#[tokio::test(start_paused = true)]
async fn a_call_that_fails_after_it_was_handled_says_so_and_is_not_repeated() {
    let net = lists(&["a"]).await;
    let list = List::of(1);
    for missing in [None, Some(net.node("c").local().pid())] {
        let error = net.run_on("b", list.fail_late(missing)).await.unwrap_err();
        assert_eq!(error, CallError::Forwarded(CallError::NoProcess.into()));
        assert!(!error.is_not_executed());
    }
    assert_eq!(net.run_on("b", list.numbers()).await, Ok(vec![1, 1]));
}
