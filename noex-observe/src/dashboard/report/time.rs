//! Pure: `Millis`, the unit of all times in the dashboard.

use std::time::Duration;

/// A duration or a Unix timestamp in milliseconds, the unit that JavaScript uses.
pub(crate) type Millis = u64;

pub(crate) const MINUTE: Millis = 60_000;

pub(crate) fn millis(duration: Duration) -> Millis {
    duration.as_millis().try_into().unwrap_or(Millis::MAX)
}
