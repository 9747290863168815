//! Pure: `Pace`, which spaces the beginnings of attempts evenly.
//!
//! There is no token bucket, because its burst is what a provider refuses.

use std::time::Duration;

/// How much time a late queue makes up for. Without that, a commit would begin one attempt at most.
const LATE_MAX: Duration = Duration::from_millis(50);

/// When the last attempt was due to begin, as a time since 1970. The interval is not a part of it,
/// so a new rate counts at once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pace(pub(crate) Duration);

impl Pace {
    /// Returns when the next attempt may begin.
    pub(crate) fn next(self, interval: Duration) -> Duration {
        self.0 + interval
    }

    /// Returns how many attempts may begin `now`, at most.
    pub(crate) fn allowed(self, interval: Duration, now: Duration) -> usize {
        if interval.is_zero() {
            usize::MAX
        } else if self.next(interval) > now {
            0
        } else {
            1 + (self.credit(interval, now).as_micros() / interval.as_micros()) as usize
        }
    }

    pub(crate) fn begin(&mut self, interval: Duration, now: Duration) {
        self.0 = now.saturating_sub(self.credit(interval, now));
    }

    /// Records that the attempt runs only `now`, because its commit has taken time.
    pub(crate) fn settle(&mut self, now: Duration) {
        self.0 = self.0.max(now.saturating_sub(LATE_MAX));
    }

    /// Handles a clock that has gone back.
    pub(crate) fn rewind(&mut self, now: Duration) {
        self.0 = self.0.min(now);
    }

    fn credit(self, interval: Duration, now: Duration) -> Duration {
        match now.saturating_sub(self.next(interval)) {
            _ if interval.is_zero() => Duration::ZERO,
            late if late <= LATE_MAX => late,
            // After a pause, a slow rate gets no head start.
            _ => LATE_MAX.saturating_sub(interval),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the times in milliseconds at which attempts begin, if the queue looks at `rounds`.
    fn beginnings(interval: u64, rounds: impl IntoIterator<Item = u64>) -> Vec<u64> {
        let interval = Duration::from_millis(interval);
        let mut pace = Pace::default();
        let mut times = Vec::new();
        for round in rounds {
            let now = Duration::from_hours(1) + Duration::from_millis(round);
            while pace.allowed(interval, now) > 0 {
                pace.begin(interval, now);
                times.push(round);
            }
        }
        times
    }

    #[test]
    fn a_late_timer_does_not_lower_the_rate_and_a_pause_is_not_made_up_for() {
        let rounds = [0, 99, 103, 199, 200, 5_000, 5_099, 5_100];
        assert_eq!(beginnings(100, rounds), [0, 103, 200, 5_000, 5_100]);
    }

    #[test]
    fn a_fast_rate_is_reached_with_slow_commits() {
        let rounds = (0..=1_000).step_by(20);
        assert_eq!(beginnings(1, rounds).len(), 50 + 1_000);
    }
}
