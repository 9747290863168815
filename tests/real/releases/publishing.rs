//! Publishing beside a node of the latest release.

use futures_util::FutureExt;
use noex::prelude::*;
use noex::registry::Missed;
use noex_core::EventKind;
use noex_testkit::{SECRET, TIMEOUT, eventually};
use tokio::time::timeout;

use super::program::{Program, Release};
use crate::nodes::plan::{INTERVAL, THRESHOLD, config};

#[tokio::test]
#[ignore = "needs the latest release: `scripts/releases.sh node`"]
async fn contract_c87_a_node_publishes_and_subscribes_before_and_after_its_upgrade_and_back() {
    let node = Node::start(config("t")).await.unwrap();
    let mut answers = Group("answers").subscribe::<u32>().await.unwrap();
    let mut listener = Group("answers").listen::<u32>().await.unwrap();
    let old = Release::latest().program();

    for (run, program) in [&old, &Program::current(), &old].into_iter().enumerate() {
        let mut other = program
            .node(&format!("n{run}"), "echo")
            .secret(Some(SECRET))
            .heartbeat_interval(INTERVAL)
            .variable("NOEX_MISS_THRESHOLD", THRESHOLD)
            .seed(node.id())
            .spawn();
        eventually("it subscribes", async || {
            other.output().text().contains("ready") && Group("questions").members().len() == 1
        })
        .await;

        let warnings = || node.local().event_count(EventKind::IncompatibleNode);
        let before = warnings();
        Group(format!("new {run}")).listen::<u32>().await.unwrap();
        assert_eq!(warnings() > before, *program == old);

        for number in 0..1_000_u32 {
            assert!(Group("questions").publish(&number).is_empty());
        }
        for number in 0..1_000 {
            assert_eq!(timeout(TIMEOUT, answers.recv()).await, Ok(Some(number)));
        }
        assert!(other.terminate(TIMEOUT).await.success());
        eventually("it is down", async || node.local().peers().is_empty()).await;
        assert_eq!(other.log().lines_with(&["incompatible_node"]), [""; 0]);

        // The release sends nothing to listeners, so its end is a gap.
        let expected = if *program == old {
            vec![Err(Missed)]
        } else {
            (0..1_000).map(Ok).collect()
        };
        for item in expected {
            assert_eq!(timeout(TIMEOUT, listener.recv()).await, Ok(Some(item)));
        }
        assert_eq!(listener.recv().now_or_never(), None);
    }
}
