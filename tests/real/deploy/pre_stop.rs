//! The `preStop` hook of a pod that has no other pods.

use std::process::Command;

use noex_testkit::{NodeCommand, NodeGroup, TIMEOUT, cli, example, free_port};

use crate::deploy::manifest::pre_stop_command;

const TOKEN: &str = "a-token-for-tests-only";

/// Returns the hook of the pod `a`, without its sleep.
fn hook() -> Command {
    let words = pre_stop_command();
    let script = words[2].replace("/noex ", r#""$CLI" "#);
    let mut command = Command::new(&words[0]);
    command
        .arg(&words[1])
        .arg(format!("sleep() {{ :; }}\n{script}"))
        .env("NOEX_NAME", "a");
    command
}

#[test]
fn the_hook_of_the_only_pod_does_not_wait_for_another_one() {
    let port = free_port();
    let mut group = NodeGroup::default();
    let node = NodeCommand::new(example("test_store_node"), "a")
        .store("file:data")
        .variable("TEST_WALLET", 1)
        .variable("NOEX_HTTP", port)
        .variable("NOEX_HTTP_TOKEN", TOKEN);
    let node = group.spawn(node);
    assert_eq!(node.read_line(TIMEOUT).as_deref(), Some("running"));

    let output = hook()
        .env("CLI", cli().get_program())
        .env("NOEX_HTTP", port.to_string())
        .env("NOEX_HTTP_TOKEN", TOKEN)
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && text.ends_with("done\n"),
        "{output:?}"
    );
}
