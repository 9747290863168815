//! The deadline of a shutdown and its exit code, with `tests/programs/batch.rs`.

use std::time::{Duration, Instant};

use noex_testkit::{Process, TIMEOUT};
use rustix::process::Signal;

use crate::nodes::plan::Plan;

fn plan(items: usize, end: &str, worker_millis: &str) -> Plan {
    let plan = Plan::new("batch").program("batch");
    plan.arguments(&[&items.to_string(), end, worker_millis])
}

/// Starts a program, and sends it a signal unless it ends by itself.
fn start(plan: Plan, end: &str) -> Process {
    let process = plan.spawn();
    assert_eq!(process.read_line(TIMEOUT).as_deref(), Some("item 0"));
    if !["return", "stop"].contains(&end) {
        process.signal(Signal::TERM);
    }
    process
}

#[test]
#[ignore = "takes 25 s, which is more than a stop has by default"]
fn contract_c89_with_more_time_a_stop_loses_no_item() {
    let programs = ["return", "signal", "signal and stop", "application"].map(|end| {
        let plan = plan(250, end, "default").variable("NOEX_STOP_TIMEOUT", "1m");
        (end, start(plan, end))
    });
    for (end, mut process) in programs {
        let status = process.wait_within(Duration::from_mins(1));
        assert!(status.success(), "{end}: {}", process.log().text());
        assert_eq!(process.output().text().lines().count(), 250, "{end}");
    }
}

#[test]
fn contract_c89_a_stop_that_kills_a_server_exits_with_1() {
    for end in ["return", "signal", "application"] {
        let mut process = start(plan(1_000, end, "300"), end);
        assert_eq!(process.wait_within(TIMEOUT).code(), Some(1), "{end}");
        let log = process.log().text();
        assert!(log.contains("servers have lost work"), "{end}");
    }

    // This kill comes before the shutdown.
    let mut process = start(plan(1_000, "stop", "300"), "stop");
    assert_eq!(process.wait_within(TIMEOUT).code(), Some(0));
}

#[test]
fn contract_c101_a_backlog_of_more_than_5_s_is_handled_when_the_program_ends() {
    let programs = ["return", "signal", "application"];
    let programs = programs.map(|end| (end, start(plan(56, end, "default"), end)));
    for (end, mut process) in programs {
        let status = process.wait_within(2 * TIMEOUT);
        assert!(status.success(), "{end}: {}", process.log().text());
        assert_eq!(process.output().text().lines().count(), 56, "{end}");
    }
}

#[test]
fn contract_c98_after_a_signal_a_linked_child_handles_its_mailbox() {
    let mut process = start(plan(8, "linked", "0"), "linked");
    assert!(process.wait_within(TIMEOUT).success());
    assert_eq!(process.output().text().lines().count(), 8);
}

#[test]
#[ignore = "waits 20 s for a child with a long backlog"]
fn contract_c98_killing_a_linked_child_is_logged_and_exits_with_1() {
    let mut process = start(plan(1_000, "linked", "0"), "linked");
    assert_eq!(process.wait_within(3 * TIMEOUT).code(), Some(1));
    let log = process.log().text();
    assert!(
        log.contains("did not stop in time after its parent"),
        "{log}"
    );
}

#[test]
#[ignore = "waits 7 s for children that hang"]
fn contract_c98_a_program_with_a_linked_child_in_a_long_poll_exits_after_5_s() {
    let kinds = ["child", "return", "generations", "blocking"];
    let mut cases = Vec::from(kinds.map(|kind| (kind, 0)));
    cases.push(("child", 2));

    std::thread::scope(|scope| {
        for (kind, extra) in cases {
            scope.spawn(move || {
                let plan = Plan::new("polling").program("polling").arguments(&[kind]);
                let mut began = Instant::now();
                let mut process = plan
                    .variable("NOEX_STOP_TIMEOUT", &format!("{extra}s"))
                    .spawn();
                assert_eq!(process.read_line(TIMEOUT).as_deref(), Some("polling"));
                if kind != "return" {
                    began = Instant::now();
                    process.signal(Signal::TERM);
                }
                assert!(process.wait_within(TIMEOUT).success(), "{kind}");

                let taken = began.elapsed();
                println!("{kind}, with {extra} s more: {taken:?}");
                assert!((5 + extra..9 + extra).contains(&taken.as_secs()), "{kind}");
            });
        }
    });
}

#[test]
fn a_time_without_a_unit_is_refused() {
    let plan = plan(1, "return", "1").variable("NOEX_STOP_TIMEOUT", "60");
    let error = plan.refused();
    assert!(error.contains("NOEX_STOP_TIMEOUT `60`"), "{error}");
}
