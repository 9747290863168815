//! Publishing and presence beside a node of the latest release.

use futures_util::FutureExt;
use noex::prelude::*;
use noex_core::EventKind;
use noex_testkit::{Process, SECRET, TIMEOUT, eventually};
use tokio::time::timeout;

use super::program::{Program, Release};
use crate::nodes::plan::{INTERVAL, THRESHOLD, config};

#[tokio::test]
#[ignore = "needs the latest release: `scripts/releases.sh node`"]
async fn contract_c87_a_node_publishes_and_listens_before_and_after_its_upgrade_and_back() {
    let node = Node::start(config("t")).await.unwrap();
    let mut listener = Group("answers").listen::<u32>().await.unwrap();
    // A node of 0.1.9 adds an audience to each value for a group with members.
    let _member = Agent::start(|| ()).name(Group("answers")).await.unwrap();
    let old = Release::latest().program();

    for (run, program) in [&old, &Program::current(), &old].into_iter().enumerate() {
        let mut other = join(&node, program, run, "echo");
        eventually("it listens", async || {
            other.output().text().contains("ready")
        })
        .await;

        for number in 0..1_000_u32 {
            Group("questions").publish(&number);
        }
        for number in 0..1_000 {
            let heard = timeout(TIMEOUT, listener.recv()).await;
            assert_eq!(heard, Ok(Some(Ok(number))));
        }
        assert!(other.terminate(TIMEOUT).await.success());
        eventually("it is down", async || node.local().peers().is_empty()).await;
        assert_eq!(other.log().lines_with(&["incompatible_node"]), [""; 0]);
        assert_eq!(listener.recv().now_or_never(), None);
    }
    assert_eq!(node.local().event_count(EventKind::IncompatibleNode), 0);
}

#[tokio::test]
#[ignore = "needs the latest release: `scripts/releases.sh node`"]
async fn contract_c87_a_node_shows_and_sees_values_before_and_after_its_upgrade_and_back() {
    let node = Node::start(config("t")).await.unwrap();
    let original = Group("originals").enter(&1_u32).await.unwrap();
    let old = Release::latest().program();

    let mut value = 1_u32;
    for (run, program) in [&old, &Program::current(), &old].into_iter().enumerate() {
        let mut other = join(&node, program, run, "mirror");
        // The first value arrives in a state, and the second one in a delta.
        for _ in 0..2 {
            eventually("it mirrors the value", async || {
                matches!(Group("mirrors").values::<u32>()[..], [(_, seen)] if seen == value)
            })
            .await;
            value += 1;
            original.set(&value).unwrap();
        }
        assert!(other.terminate(TIMEOUT).await.success());
        eventually("it is down", async || node.local().peers().is_empty()).await;
    }
}

/// Starts a process that joins `node`, and runs `task`.
fn join(node: &Node, program: &Program, run: usize, task: &str) -> Process {
    program
        .node(&format!("n{run}"), task)
        .secret(Some(SECRET))
        .heartbeat_interval(INTERVAL)
        .variable("NOEX_MISS_THRESHOLD", THRESHOLD)
        .seed(node.id())
        .spawn()
}
