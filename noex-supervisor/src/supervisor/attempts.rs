//! Pure: `Attempts`, the recent runs of one child, and when it may start again.

use std::time::{Duration, Instant};

use crate::RestartDelay;
use crate::outages::{GOOD_RUN, USEFUL_RUN};

/// The backoff of a supervisor without a limit of its own, from the second failure in a row.
const BACKOFF: RestartDelay = RestartDelay {
    first: Duration::from_millis(100),
    max: Duration::from_secs(5),
};

/// How long each attempt may fail quickly before a supervisor gives up.
const PATIENCE: Duration = Duration::from_mins(1);

/// A child that crashes on a message this soon after each start may have caused that message, for
/// example by subscribing to it. After [`RUSHED_MAX`] such crashes in a row, it waits as long.
const RUSHED_RUN: Duration = Duration::from_millis(10);
const RUSHED_MAX: u32 = 100;

#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// When the supervisor has begun the current restart.
    began: Option<Instant>,
    /// When the last process has got through its `init`.
    started: Option<Instant>,
    is_running: bool,
    /// The failures since the last good run, each of which doubles the delay.
    failures: u32,
    /// The same for a delay that the program has set, which has its own idea of a good run.
    delays: u32,
    /// Since when each attempt has failed quickly.
    failing_since: Option<Instant>,
    /// The runs in a row that a new message has ended within [`RUSHED_RUN`].
    rushed: u32,
    is_hopeless: bool,
    is_established: bool,
}

impl Attempts {
    /// Records that a restart begins. A process that still runs is stopped for it.
    pub(super) fn begin(&mut self, now: Instant) {
        if self.is_running {
            self.end(now);
        }
        self.began = Some(now);
    }

    pub(super) const fn started(&mut self, now: Instant) {
        self.started = Some(now);
        self.is_running = true;
    }

    /// Records that the child has once been ready for messages.
    pub(super) const fn establish(&mut self) {
        self.is_established = true;
    }

    /// Whether the child is known to work with this release and these settings, as of `now`.
    pub(super) fn is_established(&self, now: Instant) -> bool {
        self.is_established || self.is_good_run(now)
    }

    /// Whether each attempt has failed quickly for too long.
    pub(super) const fn is_hopeless(&self) -> bool {
        self.is_hopeless
    }

    /// Records an exit that is not the fault of the child.
    pub(super) fn excuse(&mut self, now: Instant) {
        self.end(now);
        self.failing_since = None;
    }

    /// Records a crash on a message that has arrived since the last one. Returns the delay of the
    /// restart, which only keeps a loop from using a whole core.
    pub(super) fn excuse_new_message(&mut self, now: Instant) -> Duration {
        if self.has_started_before(RUSHED_RUN, now) {
            self.rushed = 0;
        }
        self.excuse(now);
        if count(&mut self.rushed) < RUSHED_MAX {
            Duration::ZERO
        } else {
            RUSHED_RUN
        }
    }

    /// Records a failure, and returns the default delay of the restart.
    pub(super) fn back_off(&mut self, now: Instant) -> Duration {
        let is_quick = self.end(now);
        let earlier = count(&mut self.failures);
        if !is_quick {
            return Duration::ZERO;
        }
        let since = *self.failing_since.get_or_insert(now);
        self.is_hopeless = now.duration_since(since) >= PATIENCE;
        let doublings = earlier.checked_sub(1);
        doublings.map_or(Duration::ZERO, |doublings| BACKOFF.after(doublings))
    }

    /// Records a failure, and returns the delay of the restart that the program has chosen.
    pub(super) fn delay(&mut self, delay: RestartDelay, now: Instant) -> Duration {
        if self.has_started_before(delay.max, now) {
            self.delays = 0;
        }
        self.is_established = self.is_established(now);
        self.began = None;
        self.started = None;
        self.is_running = false;
        delay.after(count(&mut self.delays))
    }

    /// Forgets the failures of a child that is not restarted.
    pub(super) fn reset(&mut self) {
        *self = Self {
            is_established: self.is_established,
            ..Self::default()
        };
    }

    /// Ends the current attempt. Returns `true` if it was too short to be of use.
    fn end(&mut self, now: Instant) -> bool {
        if self.is_good_run(now) {
            self.is_established = true;
            self.failures = 0;
        }
        let began = self.began.take().or(self.started);
        self.is_running = false;
        let is_quick = began.is_none_or(|began| now.duration_since(began) < USEFUL_RUN);
        if !is_quick {
            self.failing_since = None;
        }
        is_quick
    }

    fn is_good_run(&self, now: Instant) -> bool {
        self.is_running && self.has_started_before(GOOD_RUN, now)
    }

    fn has_started_before(&self, time: Duration, now: Instant) -> bool {
        self.started
            .is_some_and(|started| now.duration_since(started) >= time)
    }
}

/// Adds one to `counter`, and returns its earlier value.
const fn count(counter: &mut u32) -> u32 {
    let earlier = *counter;
    *counter = earlier.saturating_add(1);
    earlier
}
