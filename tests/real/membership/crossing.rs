//! Nodes that dial each other at the same moment.

use std::time::Duration;

use noex::prelude::*;
use noex_testkit::{eventually, free_port};
use test_servers::probe::{Probe, ProbeCall};

use crate::nodes::plan::{Plan, config};

/// Starts two nodes that have each other as seed. Returns `None` if another program has taken one
/// of the ports in the meantime.
async fn pair() -> Option<[Node; 2]> {
    let one = free_port();
    let other = free_port();
    let start = |name: &str, port: u16, seed: u16| {
        let seed = format!("127.0.0.1:{seed}");
        Node::start(config(name).port(port).seed(seed))
    };
    let (a, b) = tokio::join!(start("a", one, other), start("b", other, one));
    Some([a.ok()?, b.ok()?])
}

fn is_joined(node: &Node, other: &NodeId) -> bool {
    let cluster = node.cluster();
    let other = std::slice::from_ref(other);
    let stats = cluster.stats();
    cluster.connected_nodes() == other && stats.sessions == 1 && stats.pending_dials == 0
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes long: a hundred pairs of nodes"]
async fn nodes_that_dial_each_other_a_hundred_times_keep_one_session_and_one_view() {
    let mut rounds = 0;
    while rounds < 100 {
        let Some([a, b]) = pair().await else { continue };
        rounds += 1;
        let mut events = [a.cluster().subscribe(), b.cluster().subscribe()];
        let probe = Probe::start(()).name("probe").on(b.local());
        probe.await.unwrap();
        for (node, other) in [(&a, &b), (&b, &a)] {
            let what = format!("{} has one session in round {rounds}", node.id());
            eventually(&what, async || is_joined(node, other.id())).await;
        }
        let inside = a.enter();
        let (answered, _) = Probe::call(("probe", b.id()), ProbeCall::Where)
            .await
            .unwrap();
        drop(inside);
        assert_eq!(answered, *b.id());
        // The dial of `b` can have reached `a` only after `a` was checked.
        eventually("both have one session", async || {
            is_joined(&a, b.id()) && is_joined(&b, a.id())
        })
        .await;
        b.stop().await;
        a.stop().await;
        for events in &mut events {
            let downs = downs(events).await;
            assert_eq!(downs, [NodeDownReason::GracefulShutdown], "round {rounds}");
        }
    }
}

/// Returns why nodes went down, until the node that reports it has stopped.
async fn downs(events: &mut Events) -> Vec<NodeDownReason> {
    let mut downs = Vec::new();
    while let Some(event) = events.next().await {
        if let ClusterEvent::NodeDown { reason, .. } = event.unwrap() {
            downs.push(reason);
        }
    }
    downs
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn processes_that_dial_each_other_keep_one_session() {
    for _round in 0..5 {
        let one = free_port();
        let other = free_port();
        let start = |name: &'static str, port: u16, seed: u16| {
            let seed = format!("127.0.0.1:{seed}");
            std::thread::spawn(move || Plan::new(name).port(port).seed(&seed).start())
        };
        let started = [start("b", one, other), start("c", other, one)];
        let [b, c] = started.map(|thread| thread.join().unwrap());
        b.wait_up(&c.id);
        c.wait_up(&b.id);
        let quiet = Duration::from_millis(200);
        let down = |line: &str| line.starts_with("down");
        assert!(b.prints_no_line(quiet, down) && c.prints_no_line(quiet, down));
        assert_eq!(b.events_of(&c.id), ["up"]);
        assert_eq!(c.events_of(&b.id), ["up"]);
    }
}
