//! What `#[noex::main]` does while `main` runs, and when it ends.

use std::time::Duration;

use noex::prelude::*;
use rustix::process::Signal;
use test_servers::part::PartClient;

use crate::nodes::mesh::known;
use crate::nodes::plan::{NodeProcess, Plan, config};

/// How many times to repeat a test that depends on the order of threads.
const RUNS: usize = 10;

fn plan() -> Plan {
    let plan = Plan::new("program").program("program");
    plan.log("info")
}

/// Starts `tests/programs/program.rs`, and waits until it runs.
fn start(plan: Plan) -> NodeProcess {
    let program = plan.start();
    program.wait_for("running", |line| line == "running");
    program
}

#[test]
fn main_can_finish_its_work_after_a_signal() {
    let mut programs: Vec<_> = (0..RUNS).map(|_| start(plan())).collect();
    for program in &programs {
        program.signal(Signal::TERM);
    }
    for program in &mut programs {
        program.wait_for("status", |line| line.starts_with("status "));
        assert!(program.leave(), "the exit code is not 0");
        assert!(program.all_lines().contains(&"main has ended".to_owned()));
    }
}

#[tokio::test]
async fn main_can_finish_its_work_if_a_signal_arrives_while_it_does_something_else() {
    let mut program = start(plan().arguments(&["signal while main is busy"]));
    program.signal(Signal::TERM);
    program.logged(&["signal received"]).await;
    assert!(program.leave(), "the exit code is not 0");
    assert!(program.all_lines().contains(&"main has ended".to_owned()));
}

#[tokio::test]
async fn an_error_that_main_returns_after_a_signal_is_printed() {
    let mut program = start(plan().arguments(&["main fails at the end"]));
    program.signal(Signal::TERM);
    program.wait_for("status", |line| line.starts_with("status "));
    assert!(program.leave(), "the exit code is not 0");
    program.logged(&["the last report was not sent"]).await;
}

#[tokio::test]
async fn an_error_that_main_returns_is_printed_and_reported_before_the_node_stops() {
    let mut program = start(plan().arguments(&["main fails"]));
    assert!(!program.leave(), "the exit code is 0");
    program.logged(&["node stopped"]).await;
    let log = program.log();
    let lines = [
        "Error: \"no stock\"",
        "event=program_failed",
        "stopping node",
    ];
    let places = lines.map(|text| log.iter().position(|line| line.contains(text)));
    assert!(places[0].is_some() && places.is_sorted(), "{log:#?}");
}

#[test]
fn signals_that_arrive_together_count_as_one() {
    let mut program = start(plan());
    program.signal(Signal::TERM);
    program.signal(Signal::INT);
    assert!(program.leave(), "the exit code is not 0");
    assert!(program.all_lines().contains(&"main has ended".to_owned()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c42_a_program_is_stopping_from_the_signal_on_and_answers_until_main_has_ended() {
    let node = Node::start(config("t")).await.unwrap();
    let _inside = node.enter();
    let mut program = start(plan().seed(node.id()));
    known(&node, "part").await;
    program.signal(Signal::TERM);
    let status = program.wait_for("status", |line| line.starts_with("status "));
    assert_eq!(status, "status stopping");
    let answer = Global("part").answer(Duration::ZERO).await;
    assert_eq!(answer.as_deref(), Ok("part"));
    assert!(program.leave(), "the exit code is not 0");
    node.stop().await;
}

#[tokio::test]
async fn a_root_supervisor_that_gives_up_ends_the_program_with_an_error() {
    let start = |_| start(plan().arguments(&["part fails"]));
    let mut programs: Vec<_> = (0..RUNS).map(start).collect();
    for program in &mut programs {
        program.wait_for("status", |line| line == "status stopping");
        assert!(!program.leave(), "the exit code is 0");
        assert!(program.all_lines().contains(&"main has ended".to_owned()));
        program
            .logged(&["ERROR", "root supervisor gave up", "`part`"])
            .await;
        program.logged(&["node stopped"]).await;
    }
}

#[tokio::test]
#[ignore = "takes long: waits for the time limit of a shutdown"]
async fn a_root_supervisor_that_gives_up_ends_a_program_whose_main_is_blocked() {
    let mut program = start(plan().arguments(&["part fails while main is blocked"]));
    program.logged(&["ERROR", "root supervisor gave up"]).await;
    let is_ok = program.ended(Duration::from_secs(25));
    assert!(!is_ok, "the exit code is 0");
}

#[tokio::test]
#[ignore = "takes long: waits for the time limit of a shutdown"]
async fn a_second_signal_ends_a_program_whose_main_is_blocked_within_1_s() {
    let mut program = start(plan().arguments(&["part fails while main is blocked"]));
    program.logged(&["ERROR", "root supervisor gave up"]).await;
    program.signal(Signal::TERM);
    // Wait before the second signal, because signals that arrive together count as one.
    let is_blocked =
        program.prints_no_line(Duration::from_millis(200), |line| line == "main has ended");
    assert!(is_blocked);
    program.signal(Signal::TERM);
    let is_ok = program.ended(Duration::from_secs(25));
    assert!(!is_ok, "the exit code is 0");
    program
        .logged(&["did not finish in time", "limit=1s"])
        .await;
}

/// Checks that the program keeps running after this event, which is logged with these words.
async fn keeps_running(event: &'static [&'static str], words: &[&str]) {
    let mut program = start(plan().arguments(event));
    program.logged(words).await;
    program.signal(Signal::TERM);
    assert!(program.leave(), "the exit code is not 0");
    program.logged(&["signal received"]).await;
}

#[tokio::test]
async fn a_temporary_supervisor_that_gives_up_ends_no_program() {
    keeps_running(&["optional part fails"], &["supervisor gave up"]).await;
}

#[tokio::test]
async fn a_root_supervisor_whose_significant_child_is_done_ends_no_program() {
    keeps_running(&["part is done"], &["significant children have ended"]).await;
}

#[test]
fn a_root_supervisor_that_is_stopped_ends_no_program() {
    let mut program = start(plan().arguments(&["supervisor is stopped"]));
    program.wait_for("the end of the part", |line| line == "-part");
    program.signal(Signal::TERM);
    program.wait_for("status", |line| line == "status stopping");
    assert!(program.leave(), "the exit code is not 0");
}

#[tokio::test]
async fn panics_at_the_start_of_a_child_and_in_a_task_are_logged() {
    for (event, words) in [
        (&["start panics"], ["process panicked", "a hasty start"]),
        (&["task panics"], ["task or thread panicked", "a wrong sum"]),
    ] {
        let mut program = start(plan().arguments(event));
        program.signal(Signal::TERM);
        assert!(program.leave(), "the exit code is not 0");
        program.logged(&words).await;
    }
}

#[tokio::test]
async fn panics_that_abort_the_program_are_logged() {
    let program = start(plan().arguments(&["part aborts"]));
    program.logged(&["the first panic"]).await;
    program.logged(&["the second panic"]).await;
}

/// Runs `tests/programs/quitter.rs` until it has ended by itself, with the exit code 0. Returns its
/// output and its log.
fn quit_by(case: &str) -> (String, String) {
    let plan = Plan::new("quitter").program("quitter").log("info");
    let mut process = plan.arguments(&[case]).spawn();
    let status = process.wait_within(Duration::from_secs(20));
    let log = process.log().text();
    assert!(status.success(), "{status}: {log}");
    assert!(log.contains("shutdown requested"), "{log}");
    assert!(log.contains("node stopped"), "{log}");
    (process.output().text(), log)
}

#[test]
fn a_handler_can_end_the_program_as_a_signal_does() {
    let (output, log) = quit_by("handler");
    let lines = Vec::from_iter(output.lines());
    assert_eq!(lines, ["replied", "main has ended", "saved"]);
    assert!(!log.contains("the program continues"), "{log}");
}

#[test]
fn a_plain_thread_can_end_a_program_that_waits_for_no_signal() {
    let (output, _log) = quit_by("thread");
    assert_eq!(output.trim(), "saved");
}

#[test]
fn a_request_to_shut_down_is_remembered_until_the_node_runs() {
    let (output, _log) = quit_by("before the node");
    assert_eq!(output, "");
}

#[test]
fn a_node_that_its_program_stops_says_how_to_end_the_program() {
    let (_output, log) = quit_by("stopped node");
    assert!(log.contains("call `noex::request_shutdown`"), "{log}");
}

#[test]
fn a_request_to_shut_down_lets_main_finish_its_own_stop_of_the_node() {
    let (output, _log) = quit_by("stopping node");
    assert!(output.contains("saved"), "{output}");
}
