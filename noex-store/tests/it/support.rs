//! Helpers for waiting, finding free ports, and running programs.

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

/// Returns a free port below the ephemeral range, so that the operating system does not assign it
/// to another socket while a server restarts.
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
