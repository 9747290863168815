//! Pure: `HungServers`, which keeps a `terminate` that hangs in many servers from using up a stop.
//!
//! A hung `terminate` looks like a slow one until its time is over. So one hang changes nothing for
//! the older servers of a tree. After two hangs in a row, they get less time.

use std::time::{Duration, Instant};

use super::hang_watch::LOOK_INTERVAL;
use super::stop_order::ServerType;

/// The servers of one tree that a stopping node has killed, because they made no progress.
#[derive(Debug, Default)]
pub(super) struct HungServers {
    types: Vec<ServerType>,
    /// The time in which at least one of them was hanging.
    lost: Duration,
    last_kill: Option<Instant>,
}

impl HungServers {
    /// Records the kill of a server that has hung from the time `since`.
    pub(super) fn record(&mut self, server: ServerType, since: Instant, now: Instant) {
        self.lost += now - self.last_kill.map_or(since, |last| last.max(since));
        self.last_kill = Some(now);
        if !self.types.contains(&server) {
            self.types.push(server);
        }
    }

    /// Returns how long the `terminate` of a further server may take, if its tree has this time `left`.
    pub(super) fn terminate_timeout(
        &self,
        server: ServerType,
        patience: Duration,
        left: Duration,
    ) -> Duration {
        if self.lost / 2 < patience {
            patience
        } else if self.types.contains(&server) {
            LOOK_INTERVAL
        } else {
            (left / 2).max(LOOK_INTERVAL).min(patience)
        }
    }
}
