//! What all tests of a process share: ports, and the limit of open files.

use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// Returns a port on which no process listens, and that no other test of this process gets.
///
/// It is below the ports that the system chooses for other sockets. Otherwise one of them could
/// take it before the test does, or while a server restarts. It is above the ports that browsers
/// block, the highest of which is 10080.
pub fn free_port() -> u16 {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    loop {
        // Test processes that run at the same time begin at different ports.
        let number = std::process::id() % 20_000 * 997 + NEXT.fetch_add(1, Ordering::Relaxed);
        let port = 10_100 + (number % 20_000) as u16;
        // A listener would stay open in a child that another thread is starting at the moment.
        if !is_listening(port) {
            return port;
        }
    }
}

/// Raises the limit of open files for this process and its children. The default of macOS, 256, is
/// too low for several tests at the same time.
#[cfg(unix)]
pub fn raise_open_files_limit() {
    use rustix::process::{Resource, getrlimit, setrlimit};

    /// The highest limit of open files that all versions of macOS accept.
    const OPEN_FILES: u64 = 10_240;

    let mut limit = getrlimit(Resource::Nofile);
    let wanted = OPEN_FILES.min(limit.maximum.unwrap_or(u64::MAX));
    if limit.current.is_some_and(|current| current < wanted) {
        limit.current = Some(wanted);
        setrlimit(Resource::Nofile, limit).expect("it is below the hard limit");
    }
}

/// Does nothing, because Windows has no low limit.
#[cfg(not(unix))]
pub const fn raise_open_files_limit() {}

pub(crate) fn is_listening(port: u16) -> bool {
    // Windows takes 2 s to report that a connection is refused.
    let timeout = Duration::from_millis(if cfg!(windows) { 100 } else { 10_000 });
    TcpStream::connect_timeout(&SocketAddr::from(([127, 0, 0, 1], port)), timeout).is_ok()
}
