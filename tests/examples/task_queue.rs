//! The example `task_queue`.

use std::net::TcpStream;

use rustix::process::Signal;

use crate::support::{Example, node_command, poll, response};

#[test]
fn tasks_are_retried_with_back_off_until_their_third_attempt() {
    let node = start("a", 1, &[]);
    let (status, text) = response(submit(&node, "poison"));
    assert_eq!(status, 422);
    assert!(text.starts_with("gave up after 3 attempts") && text.contains("has a bug"));
    assert!(node.logged("restarting").is_empty(), "the worker survives");
    assert_eq!(response(submit(&node, "flaky")), done("a", 3));
    let retries = node.logged("task failed: retrying");
    let delays: Vec<_> = retries.iter().map(|retry| &retry["delay"]).collect();
    assert_eq!(delays, ["250ms", "500ms", "250ms", "500ms"]);
}

#[test]
fn the_task_of_a_killed_node_is_retried_on_another_one() {
    let (mut nodes, stuck) = with_stuck_task(0);
    nodes.push(start("c", 2, &nodes));
    nodes[1].signal(Signal::KILL);
    assert_eq!(response(stuck), done("c", 2));
}

#[test]
fn an_attempt_on_a_node_that_is_stopped_does_not_count() {
    let (mut nodes, _stuck) = with_stuck_task(0);
    nodes.push(start("c", 2, &nodes));
    nodes[1].signal(Signal::TERM);
    assert_eq!(poll(|| nodes[2].logged("task started").pop())["attempt"], 1);
}

#[test]
fn a_crash_of_the_queue_fails_its_requests_and_another_node_takes_over() {
    let (nodes, stuck) = with_stuck_task(1);
    nodes[0].signal(Signal::KILL);
    assert_eq!(response(stuck).0, 503);
    let answer = poll(|| Some(response(submit(&nodes[1], "easy"))).filter(|it| it.0 != 503));
    assert_eq!(answer, done("b", 1));
}

/// Starts the queue on `a` and the workers on `b`, and submits a task at the node with this index.
fn with_stuck_task(index: usize) -> (Vec<Example>, TcpStream) {
    let mut nodes = vec![start("a", 0, &[])];
    nodes.push(start("b", 2, &nodes));
    poll(|| nodes[1].logged("stands by").pop());
    let stuck = submit(&nodes[index], "stuck");
    poll(|| nodes[1].logged("task started").pop());
    (nodes, stuck)
}

fn start(name: &str, workers: u32, seeds: &[Example]) -> Example {
    Example::serve(node_command("task_queue", name, seeds).env("WORKERS", workers.to_string()))
}

fn submit(node: &Example, work: &str) -> TcpStream {
    node.send(&format!("POST /tasks/{work}"), "")
}

fn done(node: &str, attempt: u32) -> (u16, String) {
    (200, format!("done on {node} in attempt {attempt}\n"))
}
