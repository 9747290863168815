//! Pure: the time from which a node computes stored times, and the time by which it purges rows.
//! Both are counted from 1970.
//!
//! A file store only trusts its clock after 10 minutes, or a start with a wrong clock would remove
//! all receipts before NTP corrects it. Until then, it purges by the time at which an earlier run
//! wrote the most recently expired row. That time is stored in the row, because the expiry can come
//! from a caller's clock. A program that always exits within 10 minutes thus keeps its receipts
//! about twice as long as usual.

use std::collections::VecDeque;
use std::time::Duration;

/// How far a node's time may be from the clock of its store. Within this range the node uses its
/// wall clock, which does not jitter with the delays of the store's answers.
const TOLERANCE: Duration = Duration::from_millis(500);

/// A wall clock that is ahead for less than this purges nothing early.
const PROBATION: Duration = Duration::from_mins(10);

/// Returns the time of a node with this `wall` clock, if the clock of its `store` has this time.
pub(crate) fn stored_time(wall: Duration, store: Option<Duration>) -> Duration {
    match store {
        Some(store) => wall.clamp(store.saturating_sub(TOLERANCE), store + TOLERANCE),
        None => wall,
    }
}

/// The recent readings of a wall clock, for the purges of a store that has no clock of its own.
#[derive(Debug, Default)]
pub(crate) struct RecentReadings(VecDeque<Reading>);

#[derive(Debug)]
struct Reading {
    uptime: Duration,
    wall: Duration,
}

impl RecentReadings {
    /// Records that the clock shows `wall` at this `uptime`. Returns the earliest current time that
    /// a reading of the last [`PROBATION`] implies, or zero until the readings span that long.
    pub(crate) fn handle_reading(&mut self, uptime: Duration, wall: Duration) -> Duration {
        self.0.push_back(Reading { uptime, wall });
        let is_old = |reading: &Reading| reading.uptime + PROBATION <= uptime;
        while self.0.get(1).is_some_and(is_old) {
            self.0.pop_front();
        }
        if !self.0.front().is_some_and(is_old) {
            return Duration::ZERO;
        }
        let implied = |reading: &Reading| reading.wall + uptime.saturating_sub(reading.uptime);
        self.0.iter().map(implied).fold(wall, Duration::min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_hours(1_000);
    const DAYS: Duration = Duration::from_hours(48);

    #[test]
    fn a_wall_clock_only_counts_near_the_clock_of_the_store() {
        let near = NOW + TOLERANCE / 2;
        assert_eq!(stored_time(near, Some(NOW)), near);
        assert_eq!(stored_time(NOW + DAYS, Some(NOW)), NOW + TOLERANCE);
        assert_eq!(
            stored_time(NOW, Some(NOW + TOLERANCE * 3)),
            NOW + TOLERANCE * 2
        );
        assert_eq!(stored_time(NOW + DAYS, None), NOW + DAYS);
    }

    #[test]
    fn a_clock_that_is_ahead_only_purges_after_its_probation() {
        let mut readings = RecentReadings::default();
        for minute in 0..60 {
            let uptime = Duration::from_mins(minute);
            let right = NOW + uptime;
            // It is ahead at the start, then for a while, and then for good.
            let wall = match minute {
                0..5 | 20..29 | 40.. => right + DAYS,
                _ => right,
            };
            let expected = match minute {
                0..10 => Duration::ZERO,
                10..50 => right,
                _ => wall,
            };
            assert_eq!(readings.handle_reading(uptime, wall), expected, "{minute}");
        }
    }
}
