//! How long the operating system waits for a peer that does not answer before it closes the
//! connection.
//!
//! By default it never probes an idle connection, and retransmits data for about 15 minutes. All
//! connections get probes. Only a control connection gets a time-out for data, because that also
//! expires while the peer does not read, and a lane may have to wait for a busy runtime.

use std::io;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};

use crate::proto::membership::Stream;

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

/// Lets the operating system close the connection if the peer's host has not acknowledged
/// keep-alive probes, or the data of a control connection, for about `timeout`.
///
/// # Errors
/// The error of the operating system. The connection may then keep its longer default time-outs.
pub(super) fn set_tcp_timeouts(
    socket: &SockRef<'_>,
    timeout: Duration,
    stream: Stream,
) -> io::Result<()> {
    let interval = (timeout / PROBES).clamp(PROBE_INTERVAL_MIN, PROBE_INTERVAL_MAX);
    let keepalive = TcpKeepalive::new()
        .with_time(interval)
        .with_interval(interval)
        .with_retries(PROBES);
    socket.set_tcp_keepalive(&keepalive)?;
    if stream == Stream::Control {
        #[cfg(any(target_os = "linux", target_os = "android", target_os = "fuchsia"))]
        socket.set_tcp_user_timeout(Some(timeout.min(TIMEOUT_MAX)))?;
    }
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
        set_tcp_timeouts(&SockRef::from(&socket), timeout, Stream::Lane).unwrap();
        assert_eq!(socket.tcp_user_timeout().unwrap(), None);
        assert!(socket.keepalive().unwrap());
        set_tcp_timeouts(&SockRef::from(&socket), timeout, Stream::Control).unwrap();
        assert_eq!(socket.tcp_user_timeout().unwrap(), Some(timeout));
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), timeout / 3);
        assert_eq!(socket.tcp_keepalive_interval().unwrap(), timeout / 3);
        assert_eq!(socket.tcp_keepalive_retries().unwrap(), 3);
        set_tcp_timeouts(
            &SockRef::from(&socket),
            Duration::from_millis(100),
            Stream::Control,
        )
        .unwrap();
        assert_eq!(socket.tcp_keepalive_time().unwrap(), PROBE_INTERVAL_MIN);
        // The longest time-out that a valid configuration can result in.
        let longest = 1_000 * Duration::from_hours(1);
        set_tcp_timeouts(&SockRef::from(&socket), longest, Stream::Control).unwrap();
        assert_eq!(socket.tcp_user_timeout().unwrap(), Some(TIMEOUT_MAX));
        assert_eq!(socket.tcp_keepalive_time().unwrap(), PROBE_INTERVAL_MAX);
    }
}
