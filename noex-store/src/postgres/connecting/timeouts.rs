//! How long connecting may take.

use std::time::Duration;

/// The time-out for opening a TCP connection, unless the address sets `connect_timeout`. It is
/// short, because the operating system's own retries back off, and would be slow to notice that an
/// outage has ended.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a caller waits for a login.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(2_500);

/// When a login is given up. It has up to 15 round trips, and each may take as long as a renewal.
pub(crate) const LOGIN_TIME_MAX: Duration = Duration::from_secs(30);

/// The time-out for opening the initial connections and creating the schema.
pub(crate) const OPEN_TIMEOUT: Duration = Duration::from_mins(1);
