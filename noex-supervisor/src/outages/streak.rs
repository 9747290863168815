//! Pure: `Streak`, the consecutive failures of one child on one node.
//!
//! A good run is measured from the end of `init`. An `init` that fails slowly would otherwise reset
//! the count.

use std::time::{Duration, Instant};

/// A run of this length ends a streak.
pub(crate) const GOOD_RUN: Duration = Duration::from_secs(5);

/// A shorter run does not interrupt an outage.
pub(crate) const USEFUL_RUN: Duration = Duration::from_secs(1);

/// A child counts as down once its outage has lasted this long.
const GRACE: Duration = Duration::from_secs(5);

/// How long a node remembers the failures of a child that has moved away.
pub const STREAK_MEMORY: Duration = Duration::from_mins(10);

/// How a child has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "complete by nature")]
pub enum Failure {
    /// It did not start.
    Start,
    /// It started, and exited with an error or a panic.
    Crash,
}

#[derive(Debug)]
pub(super) struct Streak {
    pub(super) count: u32,
    pub(super) last: Failure,
    /// Whether the last failure is a start that the supervisor has delayed.
    pub(super) is_delayed: bool,
    pub(super) error: String,
    pub(super) failed_at: Instant,
    /// The start of the outage.
    since: Instant,
    /// Whether a start or a restart has failed in this outage. A single crash is an ordinary
    /// restart, however long its delay and the next `init` take.
    is_persistent: bool,
    phase: Phase,
}

/// ```text
/// Running ⇄ Failed ──► Left ──► Returned ──► Running or Failed
/// ```
#[derive(Debug, Clone, Copy)]
enum Phase {
    /// The child waits for its restart, or is starting.
    Failed,
    Running(Instant),
    /// The child has moved to another node.
    Left {
        at: Instant,
        was_down: bool,
    },
    /// The child is back on this node, and is starting.
    Returned(Instant),
}

impl Streak {
    /// Returns the streak that `before` has become with one more failure.
    pub(super) fn after(before: Option<Self>, last: Failure, error: String, now: Instant) -> Self {
        let mut streak = Self {
            count: 1,
            last,
            is_delayed: false,
            error,
            failed_at: now,
            since: now,
            is_persistent: last == Failure::Start,
            phase: Phase::Failed,
        };
        if let Some(before) = before
            && !before.is_over(now)
        {
            streak.count = before.count.saturating_add(1);
            if !matches!(before.phase, Phase::Running(at) if at + USEFUL_RUN <= now) {
                streak.since = before.since;
                streak.is_persistent = true;
            }
        }
        streak
    }

    pub(super) const fn started(&mut self, now: Instant) {
        self.phase = Phase::Running(now);
    }

    /// Restarts the outage, because the child has done some work before it crashed.
    pub(super) const fn progressed(&mut self, now: Instant) {
        self.since = now;
        self.is_persistent = false;
    }

    pub(super) fn left(&mut self, now: Instant) {
        let was_down = self.is_down(now);
        self.phase = Phase::Left { at: now, was_down };
    }

    pub(super) const fn starting(&mut self, now: Instant) {
        if self.has_left() {
            self.phase = Phase::Returned(now);
        }
    }

    pub(super) const fn has_left(&self) -> bool {
        matches!(self.phase, Phase::Left { .. })
    }

    pub(super) fn is_over(&self, now: Instant) -> bool {
        match self.phase {
            Phase::Running(at) => at + GOOD_RUN <= now,
            Phase::Left { at, .. } => at + STREAK_MEMORY <= now,
            Phase::Failed | Phase::Returned(_) => false,
        }
    }

    pub(super) fn is_down(&self, now: Instant) -> bool {
        match self.phase {
            Phase::Failed => self.is_persistent && self.since + GRACE <= now,
            Phase::Running(_) => false,
            // The last node reports a child that fails everywhere until the next node does.
            Phase::Left { at, was_down } => was_down && now < at + GRACE,
            Phase::Returned(at) => self.is_persistent && at + GRACE <= now,
        }
    }
}
