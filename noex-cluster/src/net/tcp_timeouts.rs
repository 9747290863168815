//! How long the operating system waits for a peer that does not answer before it closes the
//! connection.
//!
//! Only sessions between neighbours on the membership rings carry heartbeats. On any other session
//! it would take about 15 minutes to notice that the network path to the peer is cut. These
//! time-outs apply to control connections: a peer that reads one too slowly is treated as lost.
//! Lanes don't have them, because a lane may have to wait for busy receivers.

use std::io;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};

/// The shortest interval between keep-alive probes. The operating system counts it in seconds.
const PROBE_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The longest interval between keep-alive probes that Linux accepts.
const PROBE_INTERVAL_MAX: Duration = Duration::from_secs(32_767);

/// The largest `TCP_USER_TIMEOUT` that Linux accepts: it stores the milliseconds in an `i32`.
#[cfg(any(target_os = "linux", target_os = "android", target_os = "fuchsia"))]
const TIMEOUT_MAX: Duration = Duration::from_millis(i32::MAX as u64);

/// The number of keep-alive probes within the time-out. There are several, so that a single lost
/// probe does not close the connection.
const PROBES: u32 = 3;

/// Lets the operating system close the connection if the peer's host has acknowledged neither data
/// nor keep-alive probes for about `timeout`.
///
/// # Errors
/// The error of the operating system. The connection may then keep its longer default time-outs.
pub(super) fn set_tcp_timeouts(socket: &SockRef<'_>, timeout: Duration) -> io::Result<()> {
    let interval = (timeout / PROBES).clamp(PROBE_INTERVAL_MIN, PROBE_INTERVAL_MAX);
    let keepalive = TcpKeepalive::new()
        .with_time(interval)
        .with_interval(interval)
        .with_retries(PROBES);
    socket.set_tcp_keepalive(&keepalive)?;
    #[cfg(any(target_os = "linux", target_os = "android", target_os = "fuchsia"))]
    socket.set_tcp_user_timeout(Some(timeout.min(TIMEOUT_MAX)))?;
    Ok(())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use socket2::{Domain, Socket, Type};

    use super::*;

    #[test]
    fn a_silent_peer_is_given_up_in_the_time_that_was_set() {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        let timeout = Duration::from_secs(15);
        set_tcp_timeouts(&SockRef::from(&socket), timeout).unwrap();
        assert_eq!(socket.tcp_user_timeout().unwrap(), Some(timeout));
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), timeout / 3);
        assert_eq!(socket.tcp_keepalive_interval().unwrap(), timeout / 3);
        assert_eq!(socket.tcp_keepalive_retries().unwrap(), 3);
        set_tcp_timeouts(&SockRef::from(&socket), Duration::from_millis(100)).unwrap();
        assert_eq!(socket.tcp_keepalive_time().unwrap(), PROBE_INTERVAL_MIN);
        // The longest time-out that a valid configuration can result in.
        let longest = 1_000 * Duration::from_hours(1);
        set_tcp_timeouts(&SockRef::from(&socket), longest).unwrap();
        assert_eq!(socket.tcp_user_timeout().unwrap(), Some(TIMEOUT_MAX));
        assert_eq!(socket.tcp_keepalive_time().unwrap(), PROBE_INTERVAL_MAX);
    }
}
