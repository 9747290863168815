//! How long these tests wait. It is longer than elsewhere, because leases have to expire.

use std::time::Duration;

use noex_testkit::eventually_within;

/// How long to wait for something that should happen soon.
pub const TIMEOUT: Duration = Duration::from_secs(60);

pub async fn eventually(what: &str, condition: impl AsyncFnMut() -> bool) {
    eventually_within(TIMEOUT, what, condition).await;
}
