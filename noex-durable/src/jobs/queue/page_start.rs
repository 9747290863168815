//! Pure: `PageStart`, the time from which a queue reads its first page.
//!
//! While another client has an old transaction open, PostgreSQL keeps the rows of ended jobs, and a
//! *whole* read, from the earliest time on, passes them all. If that gets slow, most reads begin
//! where the last one has found its first job. A row that appears before that waits for a whole
//! read.

use std::time::Duration;

use crate::backend::StoredTime;
use crate::backend::auxiliary::NextAttempt;

/// How long after its time a new job usually is visible.
const MARGIN: Duration = Duration::from_secs(1);

/// A whole read is slow if it takes this much longer than the fastest read.
const SLOW: Duration = Duration::from_millis(5);

/// A slow one is followed by a pause that is this many times as long, up to the maximum.
const PAUSE_FACTOR: u32 = 100;
const PAUSE_MAX: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct PageStart {
    /// No row is known to be due earlier.
    first: NextAttempt,
    /// How long the last two whole reads took. An outage of the store makes only one of them slow.
    whole_times: [Duration; 2],
    fastest: Duration,
    whole_at: StoredTime,
    is_whole: bool,
}

impl PageStart {
    pub(super) const NEW: Self = Self {
        first: NextAttempt::EARLIEST,
        whole_times: [Duration::ZERO; 2],
        fastest: Duration::MAX,
        whole_at: StoredTime::ZERO,
        is_whole: true,
    };

    /// Returns the start of a read that begins `now`.
    pub(super) fn begin(&mut self, now: StoredTime) -> NextAttempt {
        let [last, before] = self.whole_times;
        let excess = last.min(before).saturating_sub(self.fastest);
        let pause = excess.saturating_mul(PAUSE_FACTOR).min(PAUSE_MAX);
        self.is_whole = excess < SLOW || now.abs_diff(self.whole_at) >= pause;
        if self.is_whole {
            NextAttempt::EARLIEST
        } else {
            self.first
        }
    }

    /// Takes the `first` time in the page of the read that `began` then.
    pub(super) fn end(&mut self, first: NextAttempt, began: StoredTime, now: StoredTime) {
        let took = now.duration_since(began);
        self.fastest = self.fastest.min(took);
        if self.is_whole {
            self.whole_times = [took, self.whole_times[0]];
            self.whole_at = now;
        }
        let visible = NextAttempt::at(StoredTime::floor(
            began.to_duration().saturating_sub(MARGIN),
        ));
        self.first = visible.min(first);
    }

    /// Records that the queue stores a row with this `due`.
    pub(super) fn expect(&mut self, due: NextAttempt) {
        self.first = self.first.min(due);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads at the time `began`, finds nothing, and returns the start. All are in milliseconds.
    fn read(start: &mut PageStart, began: u64, took: u64) -> u64 {
        let [began, now] = [began, began + took].map(StoredTime::from_millis);
        let from = start.begin(began);
        start.end(NextAttempt::LATEST, began, now);
        from.to_stored()
    }

    #[test]
    fn only_two_slow_reads_in_a_row_let_the_next_ones_begin_later() {
        let mut start = PageStart::NEW;
        for (began, took) in [
            (5_000, 20),
            (5_100, 900),
            (6_000, 21),
            (6_100, 30),
            (6_200, 30),
        ] {
            assert_eq!(read(&mut start, began, took), 1);
        }
        assert_eq!(read(&mut start, 6_300, 20), 5_200);

        start.expect(NextAttempt::from_stored(77));
        assert_eq!(read(&mut start, 6_400, 20), 77);
        assert_eq!(read(&mut start, 7_200, 20), 5_400);
        assert_eq!(read(&mut start, 7_230, 20), 1);
    }
}
