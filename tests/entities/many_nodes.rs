//! The work that the nodes of a larger cluster do to share the slots.

use futures_util::future::join_all;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use tokio::time::sleep;

use crate::support::{events, host, secs};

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

#[tokio::test(start_paused = true)]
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
