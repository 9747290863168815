//! Pure: the limits for starts that hang or fail, which are the same for entities and children.

use std::time::Duration;

/// After this many failed starts in a row, which take about a minute, casts can be dropped.
pub(crate) const FAILED_STARTS_MAX: u32 = 10;

/// The delay after a failed start. It doubles with each further one.
pub(crate) const RESTART_DELAY_MIN: Duration = Duration::from_millis(100);
const RESTART_DELAY_MAX: Duration = Duration::from_secs(30);

/// Returns the time limit of an `init` that has exceeded its limit `slow_inits` times.
pub(crate) const fn init_timeout(slow_inits: u32) -> Duration {
    doubled(Duration::from_secs(30), slow_inits)
}

/// Returns the delay before a start that follows the first failure and this many `further` ones.
pub(crate) fn restart_delay(further: u32) -> Duration {
    doubled(RESTART_DELAY_MIN, further).min(RESTART_DELAY_MAX)
}

const fn doubled(time: Duration, times: u32) -> Duration {
    time.saturating_mul(2_u32.saturating_pow(times))
}
