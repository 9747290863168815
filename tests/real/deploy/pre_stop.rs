//! The `preStop` hook of a pod that has no other pods, or an older image.

use std::process::Command;

use noex_testkit::{NodeCommand, NodeGroup, TIMEOUT, cli, example, free_port};

use crate::deploy::manifest::pre_stop_command;

const TOKEN: &str = "a-token-for-tests-only";

/// Returns the hook of the pod `a`, without its sleep. The shell code `noex` replaces the program.
fn hook(noex: &str) -> Command {
    let words = pre_stop_command();
    let script = words[2].replace("/noex ", "noex ");
    let mut command = Command::new(&words[0]);
    command
        .arg(&words[1])
        .arg(format!("sleep() {{ :; }}\nnoex() {{ {noex}; }}\n{script}"))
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

    let output = hook(r#""$CLI" "$@""#)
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

#[test]
fn the_hook_gives_an_older_image_only_the_flags_that_it_knows() {
    let output = hook(r#"echo "$@""#).output().unwrap();
    let arguments = String::from_utf8_lossy(&output.stdout);
    assert_eq!(arguments, "share 0% --node a --wait --timeout 60s\n");
}
