//! What a node knows about its cluster, and how it asks another node for more.

use std::time::{Duration, Instant};

use noex::cluster::{NodeInfo, NodeStatus, Snapshot};
use noex::prelude::*;
use noex_testkit::{TIMEOUT, assert_in_time, eventually, retry_after_stall};
use test_servers::probe::{Probe, ProbeCall};

use crate::nodes::mesh::{Mesh, ask};
use crate::nodes::plan::{INTERVAL, Plan, THRESHOLD, config, down, up};

fn statuses(snapshot: &Snapshot) -> Vec<(&NodeId, NodeStatus)> {
    let nodes = snapshot.nodes.iter();
    nodes.map(|node| (&node.id, node.status)).collect()
}

fn ids<'a>(nodes: impl Iterator<Item = &'a NodeInfo>) -> Vec<&'a NodeId> {
    nodes.map(|node| &node.id).collect()
}

#[test]
fn contract_c43_a_snapshot_tells_status_identity_uptime_and_every_node() {
    retry_after_stall(async || {
        let began = Instant::now();
        let mut mesh = Mesh::start(["b", "c"]).await;
        let cluster = mesh.node.cluster().clone();
        let [b, c] = &mut mesh.others;
        let mut by_id = [b.id.clone(), c.id.clone()];
        by_id.sort();

        let snapshot = cluster.snapshot();
        assert_eq!(snapshot.status, Status::Running);
        assert_eq!(snapshot.local_node_id, *mesh.node.id());
        assert!(snapshot.uptime > Duration::ZERO && snapshot.uptime < began.elapsed());
        assert_eq!(ids(snapshot.nodes.iter()), by_id.iter().collect::<Vec<_>>());
        assert_eq!(
            ids(snapshot.connected_nodes()),
            by_id.iter().collect::<Vec<_>>()
        );
        assert_eq!(cluster.connected_nodes(), by_id);
        for node in &snapshot.nodes {
            assert!(node.uptime > Duration::ZERO && node.uptime < began.elapsed());
            // A node that is observed must be heard in time, otherwise it is down.
            assert_in_time!(node.last_heartbeat_ago < INTERVAL * THRESHOLD);
        }

        c.kill();
        down(&mut mesh.events, &c.id).await;
        let mut expected = [(&b.id, NodeStatus::Up), (&c.id, NodeStatus::Down)];
        expected.sort_by_key(|(id, _)| *id);
        let snapshot = cluster.snapshot();
        assert_eq!(statuses(&snapshot), expected);
        assert_eq!(ids(snapshot.connected_nodes()), [&b.id]);

        assert!(b.leave());
        down(&mut mesh.events, &b.id).await;
        let mut expected = [(&b.id, NodeStatus::Left), (&c.id, NodeStatus::Down)];
        expected.sort_by_key(|(id, _)| *id);
        let snapshot = cluster.snapshot();
        assert_eq!(statuses(&snapshot), expected);
        assert_eq!(snapshot.connected_nodes().count(), 0);
        let uptimes: Duration = snapshot.nodes.iter().map(|node| node.uptime).sum();
        assert_eq!(uptimes, Duration::ZERO);

        mesh.node.stop().await;
        assert_eq!(cluster.snapshot().status, Status::Stopped);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c43_node_info_asks_the_node_for_its_current_values() {
    let interval = Duration::from_secs(60);
    let plan = Plan::new("b").interval(interval);
    let config = config("t").heartbeat_interval(interval);
    let mut mesh = Mesh::start_with(config, [plan]).await;
    let cluster = mesh.node.cluster().clone();
    let b = mesh.others[0].id.clone();
    let before = cluster.node_info(&b).await.unwrap();
    assert_eq!((&before.id, before.status), (&b, NodeStatus::Up));
    {
        let _inside = mesh.node.enter();
        for number in 0..3 {
            let start = |reply| ProbeCall::Start(format!("more-{number}"), reply);
            ask("probe-b", start).await.unwrap();
        }
    }
    let after = cluster.node_info(&b).await.unwrap();
    assert_eq!(after.process_count, before.process_count + 3);
    assert!(after.uptime > before.uptime);
    assert!(after.last_heartbeat_ago < TIMEOUT);
    let [seen] = &*cluster.nodes() else {
        panic!("there are two nodes")
    };
    // There was no heartbeat in the meantime, so this comes from the reply.
    assert_eq!(seen.process_count, after.process_count);

    let nobody = "nobody@127.0.0.1:1".parse().unwrap();
    let gone = Err(CallError::NoConnection { sent: false });
    assert_eq!(cluster.node_info(&nobody).await, gone);
    mesh.others[0].kill();
    down(&mut mesh.events, &b).await;
    assert_eq!(cluster.node_info(&b).await, gone);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c45_a_disconnected_member_stays_away_until_it_is_reconnected() {
    let mut mesh = Mesh::start(["b"]).await;
    let node = mesh.node.clone();
    let _inside = node.enter();
    let cluster = node.cluster().clone();
    let b = &mesh.others[0];
    let pid = node.registry().whereis("probe-b").unwrap();

    b.wait_up(node.id());
    cluster.disconnect(&b.id);
    let reason = down(&mut mesh.events, &b.id).await;
    assert_eq!(reason, NodeDownReason::GracefulShutdown);
    assert_eq!(b.wait_down(node.id()), "graceful_shutdown");
    let error = Probe::call(pid, ProbeCall::Where).await.unwrap_err();
    assert_eq!(error, CallError::NoConnection { sent: false });
    let comes_back = |line: &str| line.starts_with("up");
    assert!(b.prints_no_line(INTERVAL * THRESHOLD * 2, comes_back));
    assert!(cluster.connected_nodes().is_empty());

    cluster.reconnect(&b.id);
    up(&mut mesh.events, &b.id).await;
    b.wait_up(node.id());
    let (id, same) = Probe::call(pid, ProbeCall::Where).await.unwrap();
    assert_eq!((&id, same), (&b.id, pid));
    eventually("its name is back", async || {
        node.registry().whereis("probe-b") == Some(pid)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c45_reconnect_dials_a_node_that_is_down_at_once() {
    let long = Duration::from_secs(60);
    let config = config("t")
        .reconnect_base_delay(long)
        .reconnect_max_delay(long);
    let config = config.reconnect_jitter(noex::cluster::Jitter::Off);
    let mut mesh = Mesh::start_with(config, [Plan::new("b")]).await;
    let cluster = mesh.node.cluster().clone();
    let b = mesh.others[0].id.clone();
    mesh.others[0].kill();
    down(&mut mesh.events, &b).await;
    // The restarted node has no seed, so it does not look for the others.
    let back = Plan::new("b").port(b.port()).start();
    assert_eq!(back.id, b);
    cluster.reconnect(&b);
    up(&mut mesh.events, &b).await;
}
