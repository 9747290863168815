//! Pure: `ClusterTime`, the time from which all nodes of a cluster take the stamps of their claims.
//!
//! Stamps that are far ahead are not ignored, because a node would then make claims that look older
//! than those that it already knows. Sending ages instead of stamps would let two nodes choose
//! different winners, because each node adds another delay.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

/// The largest difference between two wall clocks that is not reported.
const SKEW_MAX: Duration = Duration::from_secs(10);

/// The latest time that this node has read from its wall clock or heard from another node, plus the
/// monotonic time since then. All nodes that hear from each other have the time of the wall clock
/// that is furthest ahead, and keep it during a partition.
#[derive(Debug)]
pub(crate) struct ClusterTime {
    time: Duration,
    at: Instant,
}

/// The clocks of a node when it sent a message, in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Clocks {
    wall: u64,
    cluster: u64,
}

impl ClusterTime {
    pub(crate) const fn new(time: Duration, at: Instant) -> Self {
        Self { time, at }
    }

    /// Lets the time run until `at`, and then moves it forward to `seen` if that is later. Returns
    /// the length of this jump.
    pub(crate) fn follow(&mut self, seen: Duration, at: Instant) -> Duration {
        let elapsed = at.saturating_duration_since(self.at);
        let time = self.time.saturating_add(elapsed);
        self.time = time.max(seen);
        self.at = self.at.max(at);
        seen.saturating_sub(time)
    }

    /// Returns the time of the last call of [`follow`](Self::follow), since the Unix epoch.
    pub(crate) const fn time(&self) -> Duration {
        self.time
    }
}

impl Clocks {
    pub(crate) fn new(wall: Duration, cluster: &ClusterTime) -> Self {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Self {
            wall: millis(wall),
            cluster: millis(cluster.time),
        }
    }

    pub(crate) const fn cluster(self) -> Duration {
        Duration::from_millis(self.cluster)
    }

    /// Returns how far the sender's wall clock is ahead of `wall`, in whole seconds, if that is too
    /// far. `wall` must be read after the message has arrived. A delay of the message then only
    /// reduces the result. A sender that seems to be behind proves nothing: its message may be old.
    pub(crate) fn lead_over(self, wall: Duration) -> Option<Duration> {
        let lead = Duration::from_millis(self.wall).saturating_sub(wall);
        let rounded = lead.saturating_add(Duration::from_millis(500)).as_secs();
        if lead > SKEW_MAX {
            Some(Duration::from_secs(rounded))
        } else {
            None
        }
    }
}
