//! An idle session with a node of the latest release.

use futures_util::FutureExt;
use noex::prelude::*;
use noex_core::Target;
use noex_testkit::{SECRET, TIMEOUT, eventually};
use tokio::time::{sleep, timeout};

use super::program::Release;
use crate::network::dead_connections::{LONG, forgetful_namespace};
use crate::nodes::plan::{INTERVAL, THRESHOLD, config};

#[tokio::test]
#[ignore = "needs root, namespaces, nft, and the latest release: `scripts/releases.sh node`"]
async fn contract_c86_an_idle_session_with_the_latest_release_is_neither_forgotten_nor_closed() {
    let namespace = forgetful_namespace();
    let node = Node::start(config("t")).await.unwrap();
    let command = Release::latest().program().node("old", "stay");
    let _old = command
        .prefix(namespace.prefix())
        .listen("127.0.0.1")
        .secret(Some(SECRET))
        .heartbeat_interval(INTERVAL)
        .variable("NOEX_MISS_THRESHOLD", THRESHOLD)
        .seed(node.id())
        .spawn();
    eventually("it joins", async || !node.local().peers().is_empty()).await;
    let creation = node.local().peers()[0].creation;
    let end_of = |name: &str| {
        node.local().ended(Target::Named {
            node: creation,
            name: name.into(),
        })
    };

    let lost = end_of("noex.registry");
    sleep(LONG).await;
    let answer = timeout(TIMEOUT, end_of("missing")).await;
    assert_eq!(answer, Ok(ExitReason::NoProcess));
    assert_eq!(lost.now_or_never(), None);
}
