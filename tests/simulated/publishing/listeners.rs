//! What listeners get, and what they cost.

use std::cell::Cell;
use std::time::Duration;

use futures_util::FutureExt;
use noex::gen_server::NodeLocal;
use noex::prelude::*;
use noex::registry::Missed;
use noex::testing::cluster;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::support::{Large, MIB, NEWS, SECOND, large, listen, publish, read_all};

thread_local! {
    static ENCODED: Cell<u32> = const { Cell::new(0) };
    static DECODED: Cell<u32> = const { Cell::new(0) };
}

/// Counts how often it is encoded and decoded.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(from = "u32", into = "u32")]
struct Counted(u32);

impl From<u32> for Counted {
    fn from(number: u32) -> Self {
        DECODED.set(DECODED.get() + 1);
        Self(number)
    }
}

impl From<Counted> for u32 {
    fn from(value: Counted) -> Self {
        ENCODED.set(ENCODED.get() + 1);
        value.0
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c87_a_value_is_encoded_once_and_decoded_once_on_each_node() {
    let net = cluster(3).await;
    let mut listeners = vec![listen(&net, "a").await];
    publish(&net, "a", &Counted(1));
    assert_eq!(listeners[0].recv().await, Some(Ok(Counted(1))));
    assert_eq!((ENCODED.get(), DECODED.get()), (0, 0));

    for on in ["b", "c"].repeat(50) {
        listeners.push(listen(&net, on).await);
    }
    publish(&net, "a", &Counted(2));
    for listener in &mut listeners {
        assert_eq!(listener.recv().await, Some(Ok(Counted(2))));
    }
    assert_eq!((ENCODED.get(), DECODED.get()), (1, 2));
}

#[tokio::test(start_paused = true)]
async fn a_burst_reaches_hundreds_of_listeners() {
    let net = cluster(2).await;
    let all = futures_util::future::join_all((0..600).map(|_| listen::<Large>(&net, "b"))).await;
    for number in 0..5 {
        publish(&net, "a", &large(number, 60_000));
    }
    for mut listener in all {
        for number in 0..5 {
            assert_eq!(listener.recv().await.unwrap().unwrap().0, number);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c87_stalled_listeners_harm_only_themselves_and_keep_the_newest_values() {
    let net = cluster(2).await;
    let mut healthy = listen::<Large>(&net, "b").await;
    let mut stalled = Vec::new();
    for _ in 0..20 {
        stalled.push(listen::<Large>(&net, "b").await);
    }
    for number in 0..80 {
        publish(&net, "a", &large(number, MIB));
        assert!(healthy.recv().await == Some(Ok(large(number, MIB))));
    }

    assert!(stalled[0].recv().await == Some(Err(Missed)));
    let rest = read_all(&mut stalled[0]).await;
    let numbers = Vec::from_iter(rest.into_iter().map(|value| value.unwrap().0));
    assert!((64..=72).contains(&numbers.len()), "{numbers:?}");
    assert_eq!(numbers, Vec::from_iter(numbers[0]..80));
}

#[tokio::test(start_paused = true)]
async fn values_that_others_have_read_do_not_displace_an_unread_one() {
    let net = cluster(1).await;
    let mut busy = Group("rare").listen::<Large>().await.unwrap();
    // A topic of this size is not spared for being small.
    for number in 0..2 {
        Group("rare").publish(&large(number, MIB));
    }
    let mut listener = listen::<Large>(&net, "a").await;
    for number in 0..80 {
        NEWS.publish(&large(number, MIB));
        assert!(listener.recv().await == Some(Ok(large(number, MIB))));
    }
    assert!(busy.recv().await == Some(Ok(large(0, MIB))));
}

#[tokio::test(start_paused = true)]
async fn a_value_is_dropped_when_its_last_listener_has_read_it_or_is_gone() {
    type Token = NodeLocal<std::sync::Arc<()>>;
    let net = cluster(2).await;
    let mut reading = listen::<Token>(&net, "a").await;
    let stalled = listen::<Token>(&net, "a").await;
    let mut remote = listen::<Token>(&net, "b").await;
    let token = Token::default();
    publish(&net, "a", &token);

    assert!(reading.recv().await.unwrap().is_ok());
    assert_eq!(std::sync::Arc::strong_count(&token), 2);
    drop(stalled);
    assert_eq!(std::sync::Arc::strong_count(&token), 1);
    assert_eq!(read_all(&mut remote).await, [], "a local value is no gap");
}

#[tokio::test(start_paused = true)]
async fn contract_c87_a_new_listener_gets_the_next_value_and_no_earlier_gap() {
    let net = cluster(2).await;
    publish(&net, "a", &1);
    let start = Instant::now();
    let mut listener = listen(&net, "b").await;
    assert!(start.elapsed() < Duration::from_millis(50));
    publish(&net, "a", &2);
    assert_eq!(read_all(&mut listener).await, [Ok(2)]);
}

#[tokio::test(start_paused = true)]
async fn contract_c87_a_frozen_node_delays_only_the_first_listener_and_reports_the_gap_later() {
    let net = cluster(2).await;
    publish(&net, "a", &1);
    net.freeze("a", SECOND);
    let start = Instant::now();
    let mut listener = listen::<i32>(&net, "b").await;
    drop(listen::<i32>(&net, "b").await);
    assert_eq!(start.elapsed(), SECOND / 2);
    assert_eq!(read_all(&mut listener).await, [Err(Missed)]);
}

#[tokio::test(start_paused = true)]
async fn a_node_gets_values_until_a_minute_after_its_last_listener() {
    let net = cluster(2).await;
    drop(listen::<Counted>(&net, "b").await);
    sleep(59 * SECOND).await;
    assert!(listen::<Counted>(&net, "b").now_or_never().is_some());
    sleep(59 * SECOND).await;
    publish(&net, "a", &Counted(1));
    sleep(3 * SECOND).await;
    publish(&net, "a", &Counted(2));
    assert_eq!((ENCODED.get(), DECODED.get()), (1, 0));

    let mut listener = listen(&net, "b").await;
    publish(&net, "a", &3);
    assert_eq!(read_all(&mut listener).await, [Ok(3)]);
}

#[tokio::test(start_paused = true)]
async fn a_listener_is_no_process_and_no_member() {
    let net = cluster(2).await;
    let node = net.node("b");
    let processes = node.local().process_count();
    let listener = listen::<u32>(&net, "b").await;
    net.settle().await;
    assert_eq!(node.local().process_count(), processes);
    for name in ["a", "b"] {
        assert_eq!(net.node(name).registry().groups(), []);
    }
    assert_eq!(node.registry().stats().publishing.listeners, 1);
    drop(listener);
    assert_eq!(node.registry().stats().publishing.listeners, 0);
}

#[tokio::test(start_paused = true)]
async fn a_listener_ends_after_the_last_value_of_its_node() {
    let node = Node::start_local().await;
    let _current = node.enter();
    let invalid = Group("").listen::<i32>().await;
    assert!(matches!(invalid, Err(StartError::InvalidName)));

    let mut listener = NEWS.listen().await.unwrap();
    NEWS.publish(&1);
    node.stop().await;
    assert_eq!(listener.recv().await, Some(Ok(1)));
    assert_eq!(listener.recv().await, None);
    assert!(matches!(
        NEWS.listen::<i32>().await,
        Err(StartError::NoNode)
    ));
}

#[tokio::test(start_paused = true)]
async fn large_values_of_the_same_node_do_not_pile_up_for_a_stalled_listener() {
    let net = cluster(1).await;
    let mut stalled = listen::<Large>(&net, "a").await;
    for number in 0..2_500 {
        NEWS.publish(&large(number, 60_000));
    }
    assert!(stalled.recv().await == Some(Err(Missed)));
}

#[tokio::test(start_paused = true)]
async fn a_burst_that_is_too_large_to_stay_decoded_is_still_decoded_once() {
    let net = cluster(2).await;
    let mut listeners = Vec::new();
    for _ in 0..5 {
        listeners.push(listen::<(Counted, String)>(&net, "b").await);
    }
    for number in 0..50 {
        publish(&net, "a", &large(number, MIB));
        sleep(SECOND).await;
    }

    let mut tasks = JoinSet::new();
    for mut listener in listeners {
        tasks.spawn(async move {
            for number in 0..50 {
                assert_eq!(listener.recv().await.unwrap().unwrap().0, Counted(number));
            }
        });
    }
    tasks.join_all().await;
    assert_eq!(DECODED.get(), 50);
}

#[tokio::test(start_paused = true)]
async fn a_frozen_node_is_not_waited_for_again_until_it_has_answered() {
    let net = cluster(3).await;
    publish(&net, "a", &1);
    net.freeze("a", 2 * SECOND);
    let start = Instant::now();
    for number in 0..10 {
        let group = Group(number.to_string());
        drop(net.run_on("b", group.listen::<i32>()).await.unwrap());
    }
    assert!(start.elapsed() < SECOND);

    net.settle().await;
    let mut listener = listen(&net, "b").await;
    publish(&net, "a", &2);
    assert_eq!(read_all(&mut listener).await, [Ok(2)]);
}

#[tokio::test(start_paused = true)]
async fn a_first_listener_has_no_gap_in_a_cluster_with_few_sessions() {
    let net = cluster(0).await;
    net.set_observers(1);
    let names = Vec::from_iter((0..10).map(|number| format!("n{number}")));
    for name in &names {
        net.start(name).await;
        publish(&net, name, &1);
    }
    net.settle().await;
    assert!(net.node("n9").local().router().connected().len() < 9);

    let mut listener = listen(&net, "n9").await;
    for name in &names {
        publish(&net, name, &2);
    }
    assert_eq!(read_all(&mut listener).await, [Ok(2); 10]);
}
