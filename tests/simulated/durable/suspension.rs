//! Nodes whose wall clock jumps ahead. That is all that some machines notice of a suspension.

use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use noex_durable::backend::LeaseId;
use test_servers::lists::{events, for_keys, millis, secs};
use tokio::time::sleep;

use crate::one_node::{Purse, PurseClient, host};

struct Plain;

#[noex::server(entity, protocol = "plain")]
impl Plain {
    const fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    fn place(&self, cx: &mut Context<Self>) -> (String, String) {
        (cx.node().id().name().into(), cx.pid().to_string())
    }
}

async fn coins(net: &TestCluster, node: &str, timeout: Duration) -> Result<u64, CallError> {
    let purse = Purse::of(0);
    net.run_on(node, purse.coins().timeout(timeout)).await
}

#[tokio::test(start_paused = true)]
async fn contract_c86_after_a_suspension_a_node_does_not_answer_from_an_old_state() {
    let net = cluster(2).await;
    net.set_detection_time(millis(100));
    host(&net, "a").await;
    assert_eq!(net.run_on("a", Purse::of(0).add(1)).await, Ok(1));
    host(&net, "b").await;
    sleep(secs(2)).await;

    // The monotonic clock of "a" can't be stopped. So the test does in one second what "b" would
    // do in three, while the lease of "a" seems valid.
    net.split(&["a"]);
    net.cut_store("a");
    let store = Store::of(&net.node("b")).unwrap();
    store.backend().close(LeaseId::new(1)).await.unwrap();
    let purse = Purse::of(0);
    sleep(millis(200)).await;
    assert_eq!(net.run_on("b", purse.add(5).timeout(secs(1))).await, Ok(6));
    assert_eq!(coins(&net, "a", millis(10)).await, Ok(1));

    net.set_clock_offset("a", secs(38));
    coins(&net, "a", millis(500)).await.unwrap_err();
    net.heal();
    sleep(secs(5)).await;
    assert_eq!(coins(&net, "a", secs(5)).await, Ok(6));
}

#[tokio::test(start_paused = true)]
async fn contract_c86_after_a_suspension_an_entity_waits_until_its_node_has_asked_another() {
    let net = cluster(2).await;
    net.run_on("a", Plain::host(())).await.unwrap();
    let plain = Plain::of(0);
    let place = async |timeout| net.run_on("a", plain.place().timeout(timeout)).await;
    let before = place(secs(5)).await.unwrap();
    net.settle().await;

    net.freeze("b", secs(1));
    net.set_clock_offset("a", secs(38));
    place(millis(900)).await.unwrap_err();
    assert_eq!(place(secs(5)).await, Ok(before));
}

#[tokio::test(start_paused = true)]
async fn contract_c86_a_step_of_the_wall_clock_ends_nothing() {
    let net = cluster(3).await;
    net.set_store_clock("c");
    for node in ["a", "b", "c"] {
        host(&net, node).await;
        net.run_on(node, Plain::host(())).await.unwrap();
    }
    net.settle().await;
    let both = async |key| {
        let purse = Purse::of(key);
        let plain = Plain::of(key);
        Ok((purse.place().await?, plain.place().await?))
    };
    let before = for_keys(&net, "c", 12, &both).await;

    for offset in [2, 40, 0, 86_400, 50 * 365 * 86_400, 0] {
        for node in ["a", "b"] {
            net.set_clock_offset(node, secs(offset));
            assert_eq!(for_keys(&net, "c", 12, &both).await, before);
        }
    }
    for node in ["a", "b", "c"] {
        for kind in [EventKind::LeaseLost, EventKind::NodePaused] {
            assert_eq!(events(&net, node, kind), 0, "{node} {kind:?}");
        }
    }
}
