//! What `noex share` says when a canary is frozen or killed, or when a command has a wide effect.

use noex::prelude::*;
use noex_registry::Counting;
use rustix::process::Signal;

use super::bank::Bank;

const TAKE_BACK: &str = "share 0% --version 1.5.0 --wait";
const STRICT: &str = "share 0% --version 1.5.0 --wait --strict";

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c92_a_strict_wait_fails_while_a_canary_is_frozen_but_not_after_it_is_killed() {
    let mut bank = Bank::start("2").await;
    let operator = bank.operator;
    operator.check(STRICT, 0, "done");
    bank.set_share("1%");

    // The command is repeated until the canary is down.
    bank.hosts[3].process().signal(Signal::STOP);
    operator.check(STRICT, 1, "canary: frozen or cut off");
    operator.check(TAKE_BACK, 2, "canary: frozen or cut off");

    // A frozen node of another version does not matter.
    let (_, text) = operator.run("share off --version 1.4.0 --wait --strict");
    assert!(
        text.ends_with("\ndone\n") && !text.contains("frozen"),
        "{text}"
    );

    drop(bank.hosts.remove(3));
    operator.check(STRICT, 0, "done");
    let mistyped = "share 0% --version 1.5.1 --wait --strict";
    operator.check(mistyped, 2, "no node runs the version");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn the_output_says_when_a_canary_becomes_ordinary_or_no_ordinary_node_is_left() {
    let bank = Bank::start("2").await;
    let operator = bank.operator;
    for (name, is_last) in [("a", false), ("b", false), ("c", true)] {
        let (code, text) = operator.run(&format!("share 0% --node {name}"));
        let warns = text.contains("no ordinary node is left");
        assert_eq!((code, warns), (0, is_last), "{text}");
    }
    operator.check("share off --version 1.5.0", 0, "a full part of the keys");
}

#[tokio::test]
async fn a_node_announces_whether_it_counts_in_a_partition() {
    let config = || ClusterConfig::new("a").port(0);
    for (config, expected) in [
        (config(), Counting::Counted),
        (config().counts_in_partition(false), Counting::Uncounted),
    ] {
        let node = Node::start(config).await.unwrap();
        assert_eq!(node.registry().counting(), expected);
    }
}
