//! Process groups that lose members when a node ends.

use noex::Wire;
use noex::prelude::*;
use noex_testkit::eventually;
use test_servers::probe::{GroupCall, Probe, ProbeCall};

use crate::nodes::mesh::{Mesh, ask};
use crate::nodes::plan::NodeProcess;

async fn ask_of_groups<R: Wire>(asked: &str, make: impl FnOnce(ReplyTo<R>) -> GroupCall) -> R {
    ask(asked, |reply| ProbeCall::Group(make(reply))).await
}

/// Returns the members of the group of all probes, as the node of this probe sees them.
async fn members(asked: &str) -> Vec<Pid> {
    let members = |reply| GroupCall::Members("probes".into(), reply);
    ask_of_groups(asked, members).await
}

/// Waits until the nodes of all these probes know `count` members.
async fn all_know(asked: &[String], count: usize) {
    for asked in asked {
        let what = format!("{asked} knows {count} members");
        eventually(&what, async || members(asked).await.len() == count).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_leaves_its_group_when_its_node_is_killed() {
    let mut mesh = Mesh::start(["b", "c"]).await;
    let node = mesh.node.clone();
    let _inside = node.enter();
    all_know(&mesh.probes(), 3).await;
    let watch = |reply| GroupCall::Watch("probes".into(), reply);
    assert_eq!(ask_of_groups("probe-b", watch).await.len(), 3);
    let (lost_id, lost) = ask("probe-c", ProbeCall::Where).await;
    let [_, c] = &mut mesh.others;
    assert_eq!(c.id, lost_id);
    c.kill();
    let left = ["probe-t".to_owned(), mesh.others[0].probe()];
    all_know(&left, 2).await;
    for asked in &left {
        assert!(!members(asked).await.contains(&lost), "as {asked} knows");
    }
    let reported = async || ask_of_groups("probe-b", GroupCall::Changes).await;
    eventually("the watcher is notified", async || {
        !reported().await.is_empty()
    })
    .await;
    assert_eq!(reported().await, [(false, lost)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_members_of_a_group_on_all_nodes_are_called_at_once() {
    let mut mesh = Mesh::start(["b", "c"]).await;
    let node = mesh.node.clone();
    let _inside = node.enter();
    all_know(&mesh.probes(), 3).await;
    let answers = Probe::call_many(Group("probes"), ProbeCall::Where).await;
    assert_eq!(answers.failures, []);
    for (asked, (_, replied)) in &answers.replies {
        assert_eq!(asked, replied);
    }
    let mut homes: Vec<NodeId> = answers.replies.into_iter().map(|(_, (id, _))| id).collect();
    homes.sort();
    let others = mesh.others.iter().map(|other| other.id.clone());
    let mut expected: Vec<NodeId> = others.chain([node.id().clone()]).collect();
    expected.sort();
    assert_eq!(homes, expected);
    // If the end of the node has not been noticed yet, only the call to its member fails.
    mesh.others[1].kill();
    let answers = Probe::call_many(Group("probes"), ProbeCall::Where).await;
    assert_eq!(answers.replies.len(), 2);
    for (_, error) in answers.failures {
        assert!(matches!(error, CallError::NoConnection { .. }), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_members_of_a_group_leave_it_when_their_node_shuts_down() {
    let mut mesh = Mesh::start(["b"]).await;
    let _inside = mesh.node.enter();
    all_know(&mesh.probes(), 2).await;
    assert!(NodeProcess::leave(&mut mesh.others[0]));
    all_know(&["probe-t".to_owned()], 1).await;
}
