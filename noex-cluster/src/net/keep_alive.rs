//! `KeepAlive`: keeps firewalls and proxies from forgetting the connections of a session, and
//! notices a connection that no longer delivers.
//!
//! Both nodes write a frame to both connections in the shorter one of their heartbeat intervals. A
//! lane is written on the application's runtime, which may be too busy for that. The frames on the
//! control connection then say so, and the peer keeps waiting.
//!
//! TCP alone can't replace keep-alive frames: its probes don't pass a proxy, and its timeout for
//! data also closes the lane of a receiver that is only busy.

use std::io::ErrorKind;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use noex_core::report;
use parking_lot::Mutex;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

use super::stream::{SecureReader, SecureStream, StreamError};
use super::tcp_timeouts::set_tcp_timeouts;
use crate::proto::membership::{Rules, Stream};

/// How many intervals a connection may be silent beyond the miss threshold. With them, a node that
/// is silent as a whole is usually down before its connections count as dead.
const EXTRA_MISSES: u32 = 2;

/// A peer can't ask for frames more often than this.
const WRITE_INTERVAL_MIN: Duration = Duration::from_millis(1);

/// What the tasks of a session share about its keep-alive frames.
#[derive(Debug)]
pub(super) struct KeepAlive {
    interval: Duration,
    miss_threshold: u32,
    write_interval: Duration,
    /// When the writer of the lane last found that a frame was due.
    lane_ticked_at: Mutex<Instant>,
    /// Whether the peer has reported since the last check that its writer of the lane is late.
    is_peer_late: AtomicBool,
    has_stalled: AtomicBool,
    /// Whether the lane has been silent for almost long enough to count as dead.
    is_lane_silent: AtomicBool,
}

/// Returns how long a connection must be silent to count as dead.
pub(super) fn stall_time(rules: &Rules) -> Duration {
    rules.heartbeat_interval * (rules.miss_threshold + EXTRA_MISSES)
}

impl KeepAlive {
    pub(super) fn new(interval: Duration, miss_threshold: u32, wanted: Option<Duration>) -> Self {
        let wanted = wanted.unwrap_or(interval);
        Self {
            interval,
            miss_threshold,
            write_interval: wanted.min(interval).max(WRITE_INTERVAL_MIN),
            lane_ticked_at: Mutex::new(Instant::now()),
            is_peer_late: AtomicBool::new(false),
            has_stalled: AtomicBool::new(false),
            is_lane_silent: AtomicBool::new(false),
        }
    }

    /// Sets the TCP time-outs of a connection. Returns the ticks for its reader and for its writer,
    /// on the current runtime.
    pub(super) fn start(&self, connection: &SecureStream, stream: Stream) -> [Interval; 2] {
        let timeout = self.interval * self.miss_threshold;
        if let Err(error) = set_tcp_timeouts(&connection.socket(), timeout, stream) {
            noex_core::debug!(%error, "can't set TCP time-outs: a lost peer is detected late");
        }

        [self.interval, self.write_interval].map(|period| {
            let mut ticks = interval_at(Instant::now() + period, period);
            // A pause of this node counts as one interval, because it says nothing about the peer.
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            ticks
        })
    }

    /// Records that the writer of the lane runs.
    pub(super) fn lane_ticked(&self) {
        *self.lane_ticked_at.lock() = Instant::now();
    }

    /// Returns `true` if the runtime has not run the writer of the lane in time.
    pub(super) fn is_lane_late(&self) -> bool {
        self.lane_ticked_at.lock().elapsed() > self.write_interval * 3 / 2
    }

    /// Records that the silence of the lane is caused by the peer's runtime.
    pub(super) fn set_peer_late(&self) {
        self.is_peer_late.store(true, Ordering::Relaxed);
    }

    /// Returns `true` if a connection has stopped delivering in either direction, without being
    /// closed. A lane that is almost dead counts too: if it stalls in both directions, the peer may
    /// notice that first, and close the session.
    pub(super) fn has_stalled(&self) -> bool {
        self.has_stalled.load(Ordering::Relaxed) || self.is_lane_silent.load(Ordering::Relaxed)
    }

    /// Like [`SecureReader::fill`], but fails if the connection is dead.
    ///
    /// A runtime polls its sockets whenever it checks its timers. So a tick only counts if there
    /// was nothing to read, however busy this node is.
    pub(super) async fn fill(
        &self,
        reader: &mut SecureReader,
        ticks: &mut Interval,
        stream: Stream,
    ) -> Result<bool, StreamError> {
        let mut misses = 0;
        while misses < self.miss_threshold + EXTRA_MISSES {
            tokio::select! {
                biased;
                filled = reader.fill() => {
                    // The operating system has given up on data that the peer never acknowledged.
                    if let Err(StreamError::Io(error)) = &filled
                        && error.kind() == ErrorKind::TimedOut
                    {
                        self.has_stalled.store(true, Ordering::Relaxed);
                    }
                    if stream == Stream::Lane && matches!(filled, Ok(true)) {
                        self.is_lane_silent.store(false, Ordering::Relaxed);
                    }
                    return filled;
                }
                _ = ticks.tick() => misses += 1,
            }
            if stream == Stream::Lane {
                if self.is_peer_late.swap(false, Ordering::Relaxed) {
                    misses = 0;
                }
                let is_silent = misses > self.miss_threshold;
                self.is_lane_silent.store(is_silent, Ordering::Relaxed);
            }
        }

        self.has_stalled.store(true, Ordering::Relaxed);
        let node = &reader.origin.node;
        let address = reader.origin.address;
        report!(
            warn, EventKind::NetworkFailed, %node, %address, connection = ?stream,
            "connection is silent: closing its session; if the node is still up, check the \
             firewalls, proxies and MTU on the way to it"
        );
        Err(StreamError::Io(ErrorKind::TimedOut.into()))
    }
}
