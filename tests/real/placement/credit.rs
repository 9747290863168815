//! An entity that moves while its sender waits for credit.

use noex::prelude::*;
use test_servers::lists::{List, ListCast, ListClient, millis, secs};
use tokio::time::sleep;

/// These nodes are connected by TCP, because the test cluster has no setting for the memory budget.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cast_that_waits_for_credit_follows_its_entity() {
    let config = |name| ClusterConfig::new(name).port(0).memory_budget(24 << 20);
    let old = Node::start(config("a")).await.unwrap();
    let list = List::of(1);
    List::host("a".into()).start().on(&old).await.unwrap();
    let process = noex_core::task::within(old.local(), list.locate())
        .await
        .unwrap();
    let new = Node::start(config("b").seed(old.id().to_string()))
        .await
        .unwrap();
    new.cluster().running().await;
    let _inside = new.enter();
    List::host("b".into()).await.unwrap();
    assert_eq!(list.node().await.unwrap(), "a");
    process.inspect().suspend();
    let number = (0..100_000)
        .find(|number| list.push(*number).is_err())
        .unwrap();
    // Wait until all casts have arrived, so that the confirmation of the handover is not late.
    let began = tokio::time::Instant::now();
    while (process.inspect().info().unwrap().mailbox.len as u64) < number {
        assert!(began.elapsed() < secs(30), "the casts did not arrive");
        sleep(millis(1)).await;
    }
    let waiting = async {
        list.cast_wait(ListCast::Push { number })
            .timeout(secs(30))
            .await
            .unwrap();
        process.inspect().resume();
    };
    tokio::join!(biased; waiting, old.stop());
    assert_eq!(list.numbers().await, Ok(Vec::from_iter(0..=number)));
}
