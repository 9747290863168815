//! The work that the nodes of a larger cluster do to share the slots.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::{EventKind, LocalNode, Pid};
use noex_registry::{ItemHolder, ItemObserver};
use test_servers::lists::{events, for_keys, host, millis, places, running, secs};
use tokio::time::sleep;

const NODES: [&str; 10] = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"];

/// Returns how many slots these nodes have taken over, and how many bytes they have sent.
fn work(net: &TestCluster, nodes: &[&str]) -> (u64, u64) {
    let mut moves = 0;
    let mut bytes = 0;
    for node in nodes {
        moves += events(net, node, EventKind::ChildMoved);
        let sessions = net.node(node).cluster().sessions();
        bytes += sessions
            .iter()
            .map(|session| session.sent_bytes)
            .sum::<u64>();
    }
    (moves, bytes)
}

/// Counts the changes of claims to slots that a node handles.
#[derive(Debug, Default)]
struct Changes(AtomicUsize);

impl ItemObserver for Changes {
    fn holder_changed(&self, _: &LocalNode, _: &str, _: Option<(ItemHolder, Pid)>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[tokio::test(start_paused = true)]
async fn hosts_that_start_together_claim_each_slot_once_however_late_they_hear_of_each_other() {
    let net = cluster(NODES.len()).await;
    net.set_delay(millis(600)..=millis(900));
    let changes = Arc::new(Changes::default());
    let node = net.node("a");
    let observer = Arc::clone(&changes);
    node.registry().observe_items("entity:".into(), observer);
    join_all(NODES.iter().map(|node| host(&net, node))).await;
    sleep(secs(8)).await;
    // The node's own slots change again when they are granted.
    let changes = changes.0.load(Ordering::Relaxed);
    assert!((1_024..1_300).contains(&changes), "{changes}");
    net.set_delay(millis(1)..=millis(1));
    assert_eq!(places(&net, "a", 20).await.len(), 20);
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: many nodes"]
async fn each_slot_moves_once_to_nodes_that_join_and_has_no_floods_of_its_own() {
    let net = cluster(NODES.len()).await;
    host(&net, NODES[0]).await;
    sleep(secs(1)).await;
    join_all(NODES[1..].iter().map(|node| host(&net, node))).await;
    sleep(secs(25)).await;
    let (moves, bytes) = work(&net, &NODES);
    assert_eq!(moves, 9 * 102);
    // A flood has 81 messages of about 200 bytes, and a move changes three claims.
    assert!(bytes / moves < 8_000, "{bytes} bytes");
}

#[derive(Serialize, Deserialize)]
struct Tally<const TYPE: u8>(u64);

#[noex::server(entity, movable)]
impl<const TYPE: u8> Tally<TYPE> {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    const fn add(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

/// Hosts a type on three nodes, and counts with some keys for six seconds.
async fn keep_counting<const TYPE: u8>(net: &TestCluster) {
    let host = |node| net.run_on(node, Tally::<TYPE>::host(()).min_hosts(3));
    for started in join_all(["a", "b", "c"].map(host)).await {
        started.unwrap();
    }
    for count in 1..=60 {
        let counts = for_keys(net, "a", 10, async |key| Tally::<TYPE>::of(key).add().await);
        assert_eq!(counts.await, [count; 10]);
        sleep(millis(100)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn types_that_take_turns_lose_no_state_when_two_nodes_stop_together() {
    let net = cluster(3).await;
    let stop = async |node| {
        host(&net, node).await;
        sleep(secs(3)).await;
        let stopping = net.node(node);
        assert!(running(&net, node) > 0);
        net.stop(node).await;
        assert_eq!(stopping.local().event_count(EventKind::UncleanStop), 0);
    };
    tokio::join!(
        host(&net, "a"),
        keep_counting::<0>(&net),
        keep_counting::<1>(&net),
        keep_counting::<2>(&net),
        stop("b"),
        stop("c"),
    );
}
