//! Pure: `Pressure`, which tells a peak of memory from a shortage that active entities must end.
//!
//! Stopping an idle entity costs a load. Stopping an active one ends its timers, tasks and streams
//! until its next message, so that needs more evidence.
//!
//! The measurement can't tell whose memory has grown. Active entities are not spared for good,
//! because their own growth looks the same as any other.

use std::time::{Duration, Instant};

/// How long new keys wait for the end of a peak. A call with the default timeout outlasts this.
const SHORT_PEAK: Duration = Duration::from_secs(3);

/// How long the process may grow above its limit before that stops active entities.
const LONG_PEAK: Duration = Duration::from_secs(10);

/// From this part of its container or machine on, the process is about to be killed.
const CRITICAL_PERCENT: usize = 95;

/// What the memory may cost the active entities.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    /// None of them stops.
    #[default]
    Low,
    /// Those without clients stop for keys that could not start otherwise.
    Raised,
    /// They also stop if the process grows.
    High,
    /// Those with clients also use up the minimum of places.
    Critical,
}

#[derive(Debug, Default)]
pub(super) struct Pressure {
    above_since: Option<Instant>,
    stopped_at: Option<Instant>,
}

impl Pressure {
    /// Takes a measurement. `total` is the memory of the container or machine.
    pub(super) fn measured(
        &mut self,
        used: usize,
        limit: usize,
        total: usize,
        now: Instant,
    ) -> Level {
        let above = if used > limit {
            now - *self.above_since.get_or_insert(now)
        } else {
            self.above_since = None;
            Duration::ZERO
        };

        if used >= total / 100 * CRITICAL_PERCENT {
            Level::Critical
        } else if above >= LONG_PEAK || self.is_stopping(now) {
            Level::High
        } else if above >= SHORT_PEAK {
            Level::Raised
        } else {
            Level::Low
        }
    }

    /// Records that an active entity was asked to stop.
    pub(super) const fn stopped_active(&mut self, now: Instant) {
        self.stopped_at = Some(now);
    }

    /// Returns `true` while active entities are being stopped. That can take the process below its
    /// limit, and new keys must not wait for the end of a peak each time it is back.
    pub(super) fn is_stopping(&self, now: Instant) -> bool {
        self.stopped_at.is_some_and(|at| now < at + SHORT_PEAK)
    }
}
