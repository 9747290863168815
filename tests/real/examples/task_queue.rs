//! The example `task_queue`.

use std::path::Path;

use rustix::process::Signal;

use crate::examples::support::{Example, node_command, poll};

#[test]
fn tasks_are_retried_until_their_third_attempt() {
    let folder = tempfile::tempdir().unwrap();
    let node = on_file(folder.path());
    for task in ["1/poison", "2/flaky", "3/easy", "3/poison"] {
        submit(&node, task);
    }
    let (status, text) = result(&node, 1);
    assert_eq!(status, 422);
    assert!(
        text.contains("given up") && text.contains("has a bug"),
        "{text}"
    );
    assert_eq!(result(&node, 2), done(3));
    assert_eq!(result(&node, 3), done(1));
    assert_eq!(node.logged("task started").len(), 3 + 3 + 1);
    assert_eq!(node.ask("GET /tasks/4", "").0, 404);
    assert_eq!(node.ask("PUT /tasks/4/unknown", "").0, 400);
}

#[test]
fn a_kill_loses_neither_running_nor_waiting_tasks() {
    let folder = tempfile::tempdir().unwrap();
    let node = on_file(folder.path());
    for number in 1..=4 {
        submit(&node, &format!("{number}/stuck"));
    }
    poll(|| node.logged("task started").get(3).cloned());
    submit(&node, "5/easy");
    assert_eq!(node.ask("GET /tasks/5", "").0, 202);
    node.signal(Signal::KILL);
    drop(node);

    let node = on_file(folder.path());
    for number in 1..=4 {
        assert_eq!(result(&node, number), done(2));
    }
    assert_eq!(result(&node, 5), done(1));
    let lines = node.logged("job_failed");
    assert_eq!(lines.len(), 1);
    assert_eq!(lines[0]["count"], 4);
}

#[test]
fn an_attempt_on_a_node_that_is_stopped_does_not_fail() {
    let folder = tempfile::tempdir().unwrap();
    let mut old = on_file(folder.path());
    submit(&old, "1/stuck");
    poll(|| old.logged("task started").pop());
    old.signal(Signal::TERM);
    old.wait_for_success();

    let new = on_file(folder.path());
    assert_eq!(result(&new, 1), done(2));
    assert!(old.logged("job_failed").is_empty() && new.logged("job_failed").is_empty());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_task_of_a_killed_node_is_retried_on_another_one() {
    let postgres = noex_testkit::PostgresServer::new().await;
    let start = |name, seeds: &[Example]| {
        Example::serve(node_command("task_queue", name, seeds).env("NOEX_STORE", postgres.url()))
    };
    let old = start("a", &[]);
    submit(&old, "1/stuck");
    poll(|| old.logged("task started").pop());
    let new = start("b", std::slice::from_ref(&old));
    old.signal(Signal::KILL);
    assert_eq!(result(&new, 1), done(2));
}

/// Starts a node that uses its default file in `folder`.
fn on_file(folder: &Path) -> Example {
    Example::serve(node_command("task_queue", "a", &[]).current_dir(folder))
}

fn submit(node: &Example, task: &str) {
    assert_eq!(node.ask(&format!("PUT /tasks/{task}"), "").0, 202);
}

/// Waits until a task has ended.
fn result(node: &Example, number: u64) -> (u16, String) {
    poll(|| match node.ask(&format!("GET /tasks/{number}"), "") {
        (202 | 503 | 504, _) => None,
        answer => Some(answer),
    })
}

fn done(attempt: u32) -> (u16, String) {
    (200, format!("done in attempt {attempt}\n"))
}
