//! What a stall of its process does to a test.

use std::cell::Cell;
use std::env;
use std::fs;
use std::process::Command;
use std::time::Duration;

use noex_testkit::{
    assert_in_time, eventually_within, retry_after_stall, retry_after_stall_of, run,
};
use tempfile::NamedTempFile;

/// The number of attempts that stall. It is only set in the child process.
const STALLS: &str = "STALLED_ATTEMPTS";

#[test]
fn a_test_is_repeated_after_a_stall_but_must_pass_once() {
    if let Ok(stalls) = env::var(STALLS) {
        return stall_and_fail(stalls.parse().unwrap());
    }

    // A stall of this process would hit the other tests.
    for (stalls, attempts, passes) in [("0", 1, true), ("1", 2, true), ("9", 4, false)] {
        let mut child = Command::new(env::current_exe().unwrap());
        child.args(["--nocapture", "a_test_is_repeated_after_a_stall"]);
        child.env(STALLS, stalls).env("RUST_BACKTRACE", "0");
        let repeats = NamedTempFile::new().unwrap();
        child.env("TEST_REPEATS_FILE", repeats.path());
        let output = child.output().unwrap();
        let log = String::from_utf8_lossy(&output.stderr);
        assert_eq!(log.matches("an attempt begins").count(), attempts, "{log}");
        assert_eq!(output.status.success(), passes, "{log}");
        let repeats = fs::read_to_string(repeats.path()).unwrap();
        assert_eq!(repeats.lines().count(), attempts - 1, "{repeats}");
    }
}

#[test]
#[should_panic(expected = "the first attempt")]
fn a_failure_without_a_stall_is_not_repeated() {
    let is_repeated = Cell::new(false);
    retry_after_stall_of(Duration::MAX, async || {
        assert_in_time!(is_repeated.replace(true), "the first attempt");
    });
}

#[test]
#[should_panic(expected = "a call has failed")]
fn a_failure_that_is_no_time_limit_is_not_repeated_after_a_stall() {
    let is_repeated = Cell::new(false);
    retry_after_stall_of(Duration::ZERO, async || {
        assert!(is_repeated.replace(true), "a call has failed");
    });
}

fn stall_and_fail(stalls: u32) {
    let attempts = Cell::new(0);
    retry_after_stall(async || {
        eprintln!("an attempt begins");
        let attempt = attempts.replace(attempts.get() + 1);
        if attempt < stalls {
            let stall = "kill -STOP $PPID; sleep 0.2; kill -CONT $PPID";
            run(Command::new("sh").args(["-c", stall]));

            // Each attempt misses another kind of time limit.
            assert_in_time!(attempt > 0, "too late");
            if attempt == 1 {
                eventually_within(Duration::ZERO, "it happens", async || false).await;
            }
            let never = std::future::pending::<()>();
            tokio::time::timeout(Duration::ZERO, never).await.unwrap();
        }
    });
}
