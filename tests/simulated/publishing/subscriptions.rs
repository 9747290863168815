//! Subscriptions get each value that `publish` has not refused for them.

use noex::gen_server::CastError;
use noex::gen_server::NodeLocal;
use noex::prelude::*;
use noex::registry::Subscription;
use noex::testing::{TestCluster, cluster};
use tokio::time::sleep;

use crate::support::{Large, MIB, NEWS, SECOND, large, publish, read_all};

async fn subscribe(net: &TestCluster, on: &str) -> Subscription<Large> {
    net.run_on(on, NEWS.subscribe()).await.unwrap()
}

async fn numbers(subscription: &mut Subscription<Large>) -> Vec<u32> {
    let values = read_all(subscription).await;
    values.into_iter().map(|(number, _)| number).collect()
}

#[tokio::test(start_paused = true)]
async fn a_burst_reaches_hundreds_of_subscriptions() {
    let net = cluster(2).await;
    let all = futures_util::future::join_all((0..600).map(|_| subscribe(&net, "b"))).await;
    for number in 0..5 {
        assert!(publish(&net, "a", &large(number, 60_000)).is_empty());
    }
    for mut subscription in all {
        for number in 0..5 {
            assert_eq!(subscription.recv().await.unwrap().0, number);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c87_a_slow_subscription_is_refused_alone_until_it_has_caught_up() {
    let net = cluster(2).await;
    let mut slow = subscribe(&net, "b").await;
    let slow_pid = net.node("b").registry().members("news")[0];
    let mut healthy = subscribe(&net, "b").await;

    let mut accepted = Vec::new();
    let mut read = Vec::new();
    for number in 0..650 {
        match &publish(&net, "a", &large(number, 100_000))[..] {
            [] => accepted.push(number),
            refused => assert!(matches!(refused, [(pid, CastError::Full(_))] if *pid == slow_pid)),
        }
        assert_eq!(healthy.recv().await.unwrap().0, number);
        if number % 50 == 0 {
            read.push(slow.recv().await.unwrap().0);
        }
    }
    assert!(accepted.len() < 650);
    read.extend(numbers(&mut slow).await);
    assert_eq!(read, accepted);

    assert!(publish(&net, "a", &large(650, 1)).is_empty());
    assert_eq!(numbers(&mut slow).await, [650]);
}

#[tokio::test(start_paused = true)]
async fn publish_returns_the_subscriptions_that_a_value_can_not_reach() {
    let net = cluster(2).await;
    let mut subscription = subscribe(&net, "b").await;
    let refused = publish(&net, "a", &NodeLocal(1));
    assert!(matches!(
        refused[..],
        [(_, CastError::Other(_, CallError::LocalOnly))]
    ));
    let refused = publish(&net, "a", &large(0, 17 * MIB));
    assert!(matches!(
        refused[..],
        [(_, CastError::Other(_, CallError::TooLarge { .. }))]
    ));

    for number in 0..2 {
        assert!(publish(&net, "a", &large(number, 16 * MIB)).is_empty());
    }
    let refused = publish(&net, "a", &large(2, 1));
    assert!(matches!(refused[..], [(_, CastError::Full(_))]));
    assert_eq!(numbers(&mut subscription).await, [0, 1]);
}

#[tokio::test(start_paused = true)]
async fn contract_c87_a_subscription_skips_the_values_from_before_it() {
    let net = cluster(2).await;
    let mut early = subscribe(&net, "b").await;
    net.cut_one_way("a", "b");
    publish(&net, "a", &large(1, 1));
    let mut late = subscribe(&net, "b").await;
    net.heal();
    sleep(SECOND).await;
    publish(&net, "a", &large(2, 1));
    assert_eq!(numbers(&mut early).await, [1, 2]);
    assert_eq!(numbers(&mut late).await, [2]);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_stops_delivers_what_was_accepted_for_its_subscriptions() {
    let net = cluster(2).await;
    let mut subscription = subscribe(&net, "b").await;
    for number in 0..10 {
        assert!(publish(&net, "a", &large(number, MIB)).is_empty());
    }
    net.stop("b").await;
    assert_eq!(numbers(&mut subscription).await, Vec::from_iter(0..10));
}
