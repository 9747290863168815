//! Waits for the cluster to reach a state.

use std::time::Duration;

use anyhow::Result;
use tokio::time::{Instant, sleep};

pub(super) const INTERVAL: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(45);

/// Repeats `check` until it succeeds. Returns its last error if that takes too long.
pub(super) async fn wait_for<T>(mut check: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let result = check().await;
        if result.is_ok() || Instant::now() > deadline {
            return result;
        }
        sleep(INTERVAL).await;
    }
}
