//! Clusters with nodes of this version, and of an older one or the next one.

use std::time::Duration;

use noex::prelude::*;
use noex_cluster::NextVersion;
use noex_testkit::eventually;
use test_servers::probe::ProbeCall;

use crate::nodes::mesh::{Mesh, ask, ask_to_ask, known};
use crate::nodes::plan::{Plan, config};

/// The words of every log line about a connection that was refused or given up.
const REFUSED: &[&str] = &["WARN", "address="];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_of_the_next_version_can_join_and_its_new_frames_are_skipped() {
    // `b` dials this node. The other node of the next version dials `c`.
    let next = config("t").behave_as(NextVersion::Compatible);
    let mesh = Mesh::start_with(next, ["b"].map(Plan::new)).await;
    let _inside = mesh.enter();
    let c = Plan::new("c").start();
    let next = config("u")
        .behave_as(NextVersion::Compatible)
        .seed(c.id.to_string());
    let other = Node::start(next).await.unwrap();
    known(&other, "probe-c").await;
    let inside = other.enter();
    assert_eq!(ask("probe-c", ProbeCall::Where).await.0, c.id);
    drop(inside);
    for (asked, other) in [("probe-t", "probe-b"), ("probe-b", "probe-t")] {
        let answer = ask_to_ask(asked, other).await;
        assert!(answer.is_ok(), "{asked} asks {other}: {answer:?}");
    }
    for node in [&mesh.others[0], &c] {
        assert_eq!(node.logged_times(REFUSED), 0, "{:?}", node.log());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_no_longer_supports_this_version_is_refused_and_both_versions_are_logged() {
    let mesh = Mesh::start(["b"]).await;
    let _inside = mesh.enter();
    let [b] = &mesh.others;
    let next = config("u").behave_as(NextVersion::Alone);
    let next = Node::start(next.seed(b.id.to_string())).await.unwrap();
    b.logged(&["WARN", "peer supports 2-2", "this node 1-1", "upgrade"])
        .await;
    assert_eq!(b.logged_times(REFUSED), 1, "{:?}", b.log());
    let c = Plan::new("c").seed(next.id()).start();
    c.logged(&["WARN", "peer supports 2-2", "this node 1-1", "upgrade"])
        .await;
    assert!(next.cluster().connected_nodes().is_empty());
    assert_eq!(mesh.connected("probe-b").await, [mesh.id().clone()]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_common_wire_format_both_versions_are_logged_no_matter_which_node_dials() {
    let mesh = Mesh::start(["b"]).await;
    let _inside = mesh.enter();
    let [b] = &mesh.others;
    let words = ["WARN", "peer supports 2-2", "this node 1-1", "upgrade"];
    // The node repeatedly dials `b`, and is dialled by `c`.
    let next = config("u").behave_as(NextVersion::AloneByWire);
    let next = next.reconnect_max_delay(Duration::from_secs(1));
    let next = Node::start(next.seed(b.id.to_string())).await.unwrap();
    b.logged(&words).await;
    let c = Plan::new("c").seed(next.id()).start();
    c.logged(&words).await;
    assert_eq!(b.logged_times(REFUSED), 1, "{:?}", b.log());
    assert!(next.cluster().connected_nodes().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unknown_required_frame_ends_the_connection_and_both_versions_are_logged() {
    let mesh = Mesh::start(["b"]).await;
    let _inside = mesh.enter();
    let [b] = &mesh.others;
    let next = config("u").behave_as(NextVersion::Demanding);
    let _next = Node::start(next.seed(b.id.to_string())).await.unwrap();
    let words = [
        "WARN",
        "unknown frame kind 127",
        "ours=(1, 1)",
        "theirs=(1, 2)",
        "upgrade",
    ];
    b.logged(&words).await;
    eventually("the cluster is as it was", async || {
        mesh.connected("probe-b").await == [mesh.id().clone()]
    })
    .await;
    assert_eq!(b.logged_times(REFUSED), 1, "{:?}", b.log());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_too_old_is_refused_no_matter_which_node_dials() {
    let mesh = Mesh::start(["b"]).await;
    let _inside = mesh.enter();
    let [b] = &mesh.others;
    // The old node repeatedly dials `b`, and is dialled by `c`.
    let old = config("u").behave_as(NextVersion::WithoutCapabilities);
    let old = old.reconnect_max_delay(Duration::from_secs(1));
    let old = Node::start(old.seed(b.id.to_string())).await.unwrap();
    b.logged(&["WARN", "peer refused", "too old", "upgrade"])
        .await;
    let c = Plan::new("c").seed(old.id()).start();
    c.logged(&["WARN", "dial failed", "too old", "upgrade"])
        .await;
    assert_eq!(b.logged_times(REFUSED), 1, "{:?}", b.log());
    assert!(old.cluster().connected_nodes().is_empty());
    assert_eq!(mesh.connected("probe-b").await, [mesh.id().clone()]);
}
