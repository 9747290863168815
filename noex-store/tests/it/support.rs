//! Helpers for waiting, finding free ports, and skipping tests that this machine can't run.

use std::io::Write;
use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// How long to wait for something that should happen soon.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) async fn eventually(what: &str, mut is_done: impl AsyncFnMut() -> bool) {
    let began = Instant::now();
    while !is_done().await {
        assert!(began.elapsed() < TIMEOUT, "still waiting until {what}");
        sleep(Duration::from_millis(20)).await;
    }
}

/// Returns a port below those that the system assigns, so that it stays free during a restart.
pub(crate) fn free_port() -> u16 {
    let mut ports = std::iter::repeat_with(|| rand::random_range(10_000..32_000));
    ports
        .find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok())
        .unwrap()
}

pub(crate) fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
}

/// Reports a test that can't run, or fails it if the variable `demand` is 1.
pub(crate) fn not_run<T>(needs: &str, demand: &str) -> Option<T> {
    let is_required = std::env::var_os(demand).is_some_and(|it| it == "1");
    assert!(!is_required, "this test needs {needs}");
    // The test harness would hide the output of `eprintln!`.
    let mut stderr = std::io::stderr();
    writeln!(stderr, "NOT RUN: this test needs {needs}").unwrap();
    None
}
