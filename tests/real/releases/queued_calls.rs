//! Queued calls to a server on a node of the latest release, which runs
//! `tests/releases/node/nested.rs`.

use std::time::Duration;

use noex::prelude::*;
use noex_core::EventKind;
use noex_testkit::{SECRET, TIMEOUT, eventually};

use super::program::Release;
use crate::nodes::plan::{INTERVAL, THRESHOLD, config};

/// The client of the server that prints each number.
struct Stage;

#[noex::server(protocol = "release-stage")]
impl Stage {
    fn init() -> Self {
        Self
    }

    #[cast]
    fn pass(&self, number: u32, time: Duration) {
        let _only_sent = (number, time);
    }

    #[call]
    fn print(&self, number: u32) {
        let _only_sent = number;
    }
}

struct Sender;

#[noex::server]
impl Sender {
    /// Keeps the stage busy, and sends it a call and a cast.
    fn init(first: u32, cx: &mut Context<Self>) -> Self {
        let stage = Stage::at(Global("front"));
        stage.pass(first, Duration::from_secs(2)).unwrap();
        let call = stage.print(first + 1).timeout(TIMEOUT).enqueue();
        cx.spawn(call);
        stage.pass(first + 2, Duration::ZERO).unwrap();
        Self
    }
}

#[tokio::test]
#[ignore = "needs the latest release: `scripts/releases.sh node`"]
async fn contract_c98_a_queued_call_to_the_latest_release_outlives_its_sender() {
    let node = Node::start(config("t")).await.unwrap();
    let old = Release::latest()
        .program()
        .node("old", "nested-host stay")
        .variable("SIBLING_MILLIS", "0")
        .secret(Some(SECRET))
        .heartbeat_interval(INTERVAL)
        .variable("NOEX_MISS_THRESHOLD", THRESHOLD)
        .seed(node.id())
        .spawn();
    let is_running = async || Stage::at(Global("front")).print(0).await.is_ok();
    eventually("the stage runs", is_running).await;

    let sender = Sender::start(1).await.unwrap();
    sender.stop().await.unwrap();
    let handled = || old.output().lines_with(&["handled"]);
    eventually("the cast is handled", async || handled().len() >= 4).await;

    Sender::start(4).await.unwrap();
    node.stop().await;
    eventually("the last cast is handled", async || handled().len() >= 7).await;
    let expected = [0, 1, 2, 3, 4, 5, 6].map(|number| format!("handled {number}"));
    assert_eq!(handled(), expected);
    assert_eq!(node.local().event_count(EventKind::CastsUnhandled), 0);
}
