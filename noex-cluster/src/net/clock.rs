//! The current time, for the pure code that takes it as an argument.

use std::time::Instant;

/// Returns the time of tokio's clock, which tests can pause.
pub(super) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}
