//! Pure: `FailedNodes`, the nodes that a remote child avoids because its start has failed there.
//!
//! If the child has no other node, avoiding them would only keep it down. So it stands by, and
//! retries them with a backoff.

use std::time::{Duration, Instant};

use noex_core::Pid;
use noex_core::sorted::SortedMap;

/// The time between a failure on all nodes and the first retry.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);

/// Nodes are identified by their spawners, so a node that restarts is not avoided.
#[derive(Debug)]
pub(super) struct FailedNodes {
    pub(super) period: Duration,
    failed_at: SortedMap<Pid, Instant>,
    last_error: String,
    /// `Some` from when the child has had to stand by until it runs again.
    standby: Option<Standby>,
}

#[derive(Debug)]
struct Standby {
    /// The time between the last failure and the next retry.
    delay: Duration,
    has_warned: bool,
}

impl FailedNodes {
    pub(super) const fn new(period: Duration) -> Self {
        Self {
            period,
            failed_at: SortedMap::new(),
            last_error: String::new(),
            standby: None,
        }
    }

    pub(super) fn add(&mut self, spawner: Pid, error: String, now: Instant) {
        self.failed_at.insert(spawner, now);
        self.last_error = error;
    }

    pub(super) fn started(&mut self, spawner: Pid) {
        self.failed_at.remove(&spawner);
        self.standby = None;
    }

    /// Offers the nodes again whose period is over.
    pub(super) fn expire(&mut self, now: Instant) {
        self.failed_at
            .retain(|_, at| now.saturating_duration_since(*at) < self.period);
    }

    /// Records that none of the other nodes was chosen. Returns `true` if the avoided nodes should
    /// be retried now.
    pub(super) fn stand_by(&mut self, now: Instant) -> bool {
        let Some(last_failure) = self.failed_at.values().max() else {
            return false;
        };
        let standby = self.standby.get_or_insert(Standby {
            delay: RETRY_DELAY_MIN,
            has_warned: false,
        });
        now.saturating_duration_since(*last_failure) >= standby.delay
    }

    /// Records that an attempt has failed on all chosen nodes. Returns `true` if it was a retry of
    /// a child that stands by, which is no new failure.
    pub(super) fn failed_everywhere(&mut self) -> bool {
        let Some(standby) = &mut self.standby else {
            return false;
        };
        standby.delay = standby.delay.saturating_mul(2).min(self.period);
        true
    }

    /// Returns `true`, unless there has been a warning since the child began to stand by.
    pub(super) const fn take_warning(&mut self) -> bool {
        match &mut self.standby {
            Some(standby) => !std::mem::replace(&mut standby.has_warned, true),
            None => true,
        }
    }

    pub(super) fn contains(&self, spawner: Pid) -> bool {
        self.failed_at.contains_key(&spawner)
    }

    /// Returns the last error, if any node is avoided.
    pub(super) fn last_error(&self) -> Option<&str> {
        if self.failed_at.is_empty() {
            None
        } else {
            Some(&self.last_error)
        }
    }
}
