//! The example `scheduler`.

use std::collections::BTreeSet;
use std::path::Path;

use rustix::process::Signal;

use crate::examples::support::{Example, node_command, poll};

#[test]
fn no_run_is_lost_in_a_crash_or_in_a_stop() {
    let folder = tempfile::tempdir().unwrap();
    let mut nodes = Vec::new();
    for signal in [Signal::KILL, Signal::TERM] {
        let mut node = on_file(folder.path(), &["mail=1"]);
        wait_for_a_new_run(&node);
        node.signal(signal);
        node.wait_for_end();
        nodes.push(node);
    }
    nodes[1].wait_for_success();
    let count = |text| nodes[1].logged(text).len();
    assert_eq!(
        count("job finished"),
        count("job started"),
        "it waits for its jobs"
    );
    nodes.push(on_file(folder.path(), &["mail=1"]));
    check_runs(&nodes);
}

#[test]
fn a_start_replaces_the_schedules_unless_one_is_invalid() {
    let folder = tempfile::tempdir().unwrap();
    drop(on_file(folder.path(), &["old=1", "night=0 3 * * *"]));
    for line in ["mail", "mail=0", "mail=0 25 * * *"] {
        let mut command = node_command("scheduler", "a", &[]);
        let output = command.current_dir(&folder).arg(line).output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{line}");
    }
    let node = on_file(folder.path(), &["new=1"]);
    let runs = |name: &str| {
        let mut started = node.logged("job started");
        started.retain(|line| line["name"] == name);
        Vec::from_iter(started.iter().map(|line| line["run"].as_u64().unwrap()))
    };
    poll(|| runs("new").get(2).copied());
    let first = runs("new")[0];
    assert!(runs("old").iter().all(|run| *run < first));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn three_nodes_start_each_run_once_through_a_crash_and_a_stop() {
    let postgres = noex_testkit::PostgresServer::new().await;
    let mut nodes = Vec::new();
    for name in ["a", "b", "c"] {
        let mut command = node_command("scheduler", name, &nodes);
        let node = Example::spawn(command.env("NOEX_STORE", postgres.url()).arg("mail=1"));
        poll(|| node.logged("scheduler started").pop());
        nodes.push(node);
    }
    for (node, signal) in nodes.iter_mut().zip([Signal::KILL, Signal::TERM]) {
        wait_for_a_new_run(node);
        node.signal(signal);
        node.wait_for_end();
    }
    nodes[1].wait_for_success();
    check_runs(&nodes);
}

/// Starts a node that uses its default file in `folder`.
fn on_file(folder: &Path, lines: &[&str]) -> Example {
    let node = Example::spawn(
        node_command("scheduler", "a", &[])
            .current_dir(folder)
            .args(lines),
    );
    poll(|| node.logged("scheduler started").pop());
    node
}

fn wait_for_a_new_run(node: &Example) {
    let before = node.logged("job started").len();
    poll(|| node.logged("job started").get(before).cloned());
}

/// Waits for a new run on the last node. Then all runs up to it must finish, and none may have had
/// the same attempt twice.
fn check_runs(nodes: &[Example]) {
    wait_for_a_new_run(nodes.last().expect("there is a node"));
    let logged = |text| Vec::from_iter(nodes.iter().flat_map(|node| node.logged(text)));
    let mut attempts = BTreeSet::new();
    for started in logged("job started") {
        let attempt = (started["run"].as_u64(), started["attempt"].as_u64());
        assert!(attempts.insert(attempt), "{started}");
    }
    let last = attempts.last().and_then(|(run, _)| *run).expect("a number");
    for run in 1..=last {
        poll(|| {
            logged("job finished")
                .into_iter()
                .find(|line| line["run"] == run)
        });
    }
}
