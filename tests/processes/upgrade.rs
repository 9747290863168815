//! Clusters with nodes of this version, and of an older one or the next one.

use std::time::Duration;

use noex::prelude::*;
use noex_cluster::NextVersion;

use crate::mesh::{Mesh, ask, ask_to_ask, known};
use crate::pairs::{call, cast, request, seen, start, start_on, with_puppet};
use crate::probe::ProbeCall;
use crate::puppet::{Action, Puppet, Seen};
use crate::support::{Plan, TIMEOUT, config, eventually};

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
async fn an_old_node_that_dials_two_new_ones_exchanges_calls_casts_and_large_messages_with_them() {
    // The new nodes have no seeds, and only learn of each other from the old node. So the old node
    // is the dialler of both of its sessions.
    let [b, c] = ["b", "c"].map(|name| with_puppet(name).start());
    let old = config("t")
        .heartbeat_interval(TIMEOUT)
        .without_flow_control();
    let old = Node::start(old.seed(b.id.to_string()).seed(c.id.to_string()))
        .await
        .unwrap();
    let _inside = old.enter();
    for node in [&b, &c] {
        known(&old, &node.probe()).await;
        eventually("it is connected with both others", async || {
            ask(&node.probe(), ProbeCall::Connected).await.len() == 2
        })
        .await;
    }
    let near = Puppet::start(()).await.unwrap().pid();
    let roots = [near, start_on(&b.id).await, start_on(&c.id).await];
    let data = noex::Bytes::from("0123456789abcde\n".repeat(1 << 16));
    for (from, to) in [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)] {
        println!("from node {from} to node {to}");
        let (from, to) = (start(roots[from]).await, start(roots[to]).await);
        for action in [Action::Note(1), Action::Data(data.clone())] {
            for send in [cast(to, action.clone()), call(to, action)] {
                Puppet::call(from, request(send)).await.unwrap();
            }
        }
        assert_eq!(seen(from).await, vec![Seen::Returned(Ok(())); 2]);
        let expected = [Seen::Note(1), Seen::Data(data.clone())].map(|it| [it.clone(), it]);
        // `assert_eq` would print the data.
        assert!(seen(to).await == expected.concat());
    }
    let windows = old
        .cluster()
        .sessions()
        .into_iter()
        .map(|it| it.window_bytes);
    assert_eq!(Vec::from_iter(windows), [0, 0], "there is no flow control");
    for node in [&b, &c] {
        assert_eq!(node.events_so_far(old.id()), ["up"]);
        assert_eq!(node.logged_times(&["WARN"]), 0, "{:?}", node.log());
    }
}
