//! Pure: `Pace`, how much work a request of one kind may have, so that it ends within its time-out.
//!
//! There is no limit until a request has timed out, or callers have waited in vain. After that, the
//! limit follows the measured times, until it no longer limits anything.
//!
//! A request then aims at 500 ms, so that a call doesn't wait long for the commits of others. Only
//! its duration shows that a request has timed out, because behind a pooler, a timeout is just a
//! missing answer. Other failures change no size, and neither does a request that is only slow:
//! each further one costs a round trip, so a burst that fits its timeout could fail.

use std::time::Duration;

/// A request that fails after this time has timed out. A statement has 5 s. A connection that is
/// refused or lost fails sooner.
const TIMED_OUT: Duration = Duration::from_secs(4);

/// The limits of the time that a limited request should take.
const TARGET_MIN: Duration = Duration::from_millis(500);
const TARGET_MAX: Duration = Duration::from_millis(4_500);

/// A request should take this many times as long as the smallest one. So a store that is distant
/// instead of slow keeps its large requests.
const TARGET_FACTOR: u32 = 4;

/// The lowest limit that [`Pace::handle_late_callers`] sets.
const CAUTIOUS_WORK: usize = 128;

/// The size of the requests of one kind. Work is counted in rows.
#[derive(Debug, Clone)]
pub struct Pace {
    work_max: usize,
    limit: usize,
    /// The time that a request takes however small it is.
    least_time: Duration,
    last: Answered,
    /// Whether the next request is a single item, which measures `least_time`.
    is_probing: bool,
}

/// A request that has succeeded.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::exhaustive_structs, reason = "only noex-store uses it")]
pub struct Answered {
    /// Its size.
    pub work: usize,
    /// Whether it had one item, and so could not have been smaller.
    pub is_single: bool,
    /// How long it took.
    pub time: Duration,
}

impl Answered {
    /// Describes a request with `count` items of the same size.
    #[must_use]
    pub const fn items(count: usize, time: Duration) -> Self {
        Self {
            work: count,
            is_single: count <= 1,
            time,
        }
    }
}

impl Pace {
    /// Returns the pace of requests that have at most `work_max`.
    #[must_use]
    pub const fn new(work_max: usize) -> Self {
        Self {
            work_max,
            limit: work_max,
            least_time: Duration::ZERO,
            last: Answered::items(0, Duration::ZERO),
            is_probing: false,
        }
    }

    /// Returns `true` if a request that has failed after this `time` has timed out.
    #[must_use]
    pub fn is_timeout(time: Duration) -> bool {
        time >= TIMED_OUT
    }

    /// Records that a request has failed after this `time`.
    pub fn handle_failure(&mut self, time: Duration) {
        // Each halving could cost another time-out. One item shows at once what the store can do.
        if Self::is_timeout(time) {
            self.limit = 1;
            self.is_probing = false;
        }
    }

    /// Records a success. Returns `true` if the limit has held back a slow store's work.
    pub fn handle_answer(&mut self, answered: Answered) -> bool {
        let Answered { work, time, .. } = answered;
        // The store has changed, or the last single item has met a stall.
        let needs_least_time = time > self.time_max() || time < self.least_time / 2;
        if answered.is_single || time < self.least_time {
            self.least_time = time;
        }
        let before = std::mem::replace(&mut self.last, answered);
        if !self.is_limited() {
            return false;
        }

        let was_full = 2 * work > self.limit;
        let fitting = self.fitting(answered);
        if std::mem::take(&mut self.is_probing) {
            self.limit = self.fitting(before);
        } else if needs_least_time && !answered.is_single {
            self.limit = 1;
            self.is_probing = true;
        } else {
            self.limit = self.limit.max(fitting);
        }
        was_full && time >= self.target() / 2 && time > 2 * self.least_time
    }

    /// Records that callers have run out of time. A backlog may wait, so the next request is not
    /// much larger than what the store has shown that it can do.
    pub fn handle_late_callers(&mut self) {
        if !self.is_limited() {
            let known = self.fitting(self.last).max(CAUTIOUS_WORK);
            self.limit = known.min(self.work_max);
        }
    }

    /// Returns how much work the next request may have. It has at least one item.
    #[must_use]
    pub const fn limit(&self) -> usize {
        self.limit
    }

    /// Returns `true` if requests are smaller than usual.
    #[must_use]
    pub const fn is_limited(&self) -> bool {
        self.limit < self.work_max
    }

    /// Returns how long the next request is likely to take, if it is full.
    #[must_use]
    pub fn expected_time(&self) -> Duration {
        // A request that has met a stall says nothing about the next one.
        let last = self.last.time.min(self.time_max());
        if self.last.is_single && self.is_limited() {
            last.max(self.target())
        } else {
            last
        }
    }

    fn target(&self) -> Duration {
        (TARGET_FACTOR * self.least_time).clamp(TARGET_MIN, TARGET_MAX)
    }

    /// Returns the time above which a limited request is too slow.
    fn time_max(&self) -> Duration {
        self.target() * 3 / 2
    }

    /// Returns the work that takes the target time, at the speed of `answered`.
    fn fitting(&self, answered: Answered) -> usize {
        let work = answered.work.max(1) as u128 * self.target().as_micros();
        let work = work.div_ceil(answered.time.as_micros().max(1));
        work.min(self.work_max as u128) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(5);

    /// Sends full requests to a store with these times in milliseconds. Returns their sizes.
    fn sizes<const N: usize>(pace: &mut Pace, fixed: u64, row: u64) -> [usize; N] {
        std::array::from_fn(|_| {
            let work = pace.limit();
            let time = Duration::from_millis(fixed + row * work as u64);
            if time < TIMEOUT {
                pace.handle_answer(Answered::items(work, time));
            } else {
                pace.handle_failure(TIMEOUT);
            }
            work
        })
    }

    #[test]
    fn one_time_out_is_enough_however_slow_the_rows_are() {
        assert_eq!(sizes(&mut Pace::new(1_024), 0, 10), [1_024, 1, 50, 50]);
        assert_eq!(sizes(&mut Pace::new(1_024), 0, 200), [1_024, 1, 4, 4]);
    }

    #[test]
    fn a_fast_failure_and_a_slow_success_change_nothing() {
        let mut pace = Pace::new(1_024);
        pace.handle_failure(Duration::from_millis(2_500));
        assert_eq!(sizes(&mut pace, 0, 4), [1_024; 3]);
    }

    #[test]
    fn requests_grow_back_while_they_are_fast() {
        let mut pace = Pace::new(1_024);
        pace.handle_failure(TIMEOUT);
        assert_eq!(sizes(&mut pace, 20, 0), [1, 25, 625, 1_024]);
        assert!(!pace.is_limited());
    }

    #[test]
    fn a_store_that_gets_slower_gets_less_before_a_time_out() {
        let mut pace = Pace::new(1_024);
        pace.handle_failure(TIMEOUT);
        assert_eq!(sizes(&mut pace, 0, 10), [1, 50]);
        assert_eq!(sizes(&mut pace, 0, 40), [50, 1, 13, 13]);
    }

    #[test]
    fn a_single_item_that_has_met_a_stall_is_measured_again() {
        let mut pace = Pace::new(1_024);
        pace.handle_failure(TIMEOUT);
        assert_eq!(sizes(&mut pace, 2_000, 100), [1]);
        assert_eq!(sizes(&mut pace, 0, 100), [3, 1, 5, 5]);
    }

    #[test]
    fn requests_stay_large_if_their_size_is_not_why_they_are_slow() {
        let mut pace = Pace::new(1_024);
        pace.handle_answer(Answered::items(1, Duration::from_millis(50)));
        pace.handle_late_callers();
        assert_eq!(sizes(&mut pace, 2_000, 0), [128, 1, 288, 648]);
    }
}
