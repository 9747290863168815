//! `Counter`: a sum that many threads change, like `percpu_counter` in Linux.

use std::sync::atomic::{AtomicI64, Ordering};

use noex_core::cores::{Padded, PerThread, Sharding, ThreadIndex};

/// A sum with a part for each thread, and an estimate that is cheap to read. A thread only updates
/// the estimate when its part has changed by more than a batch.
#[derive(Debug)]
pub(super) struct Counter {
    parts: PerThread<Padded<Part>>,
    batch: u64,
    /// The sum of [`Part::reported`].
    estimate: Padded<AtomicI64>,
}

#[derive(Debug, Default)]
struct Part {
    /// Negative if the thread has subtracted what others have added.
    value: AtomicI64,
    reported: AtomicI64,
}

impl Counter {
    /// Creates a counter with an estimate that is off by at most `error_max`. Without sharding, the
    /// estimate is exact.
    pub(super) fn new(sharding: Sharding, error_max: u64) -> Self {
        let parts = PerThread::new(sharding, Padded::default);
        let batch = if sharding == Sharding::Off {
            0
        } else {
            error_max / parts.all().len() as u64
        };
        Self {
            parts,
            batch,
            estimate: Padded::default(),
        }
    }

    /// Adds to the part of `thread`.
    pub(super) fn add(&self, thread: ThreadIndex, amount: usize) {
        self.change(thread, amount as i64);
    }

    /// Subtracts from the part of `thread`.
    pub(super) fn subtract(&self, thread: ThreadIndex, amount: usize) {
        self.change(thread, -(amount as i64));
    }

    /// Returns `true` if the part of `thread` is zero.
    pub(super) fn is_zero_for(&self, thread: ThreadIndex) -> bool {
        self.parts.of(thread).value.load(Ordering::Relaxed) == 0
    }

    /// Returns the sum, give or take [`error_max`](Self::error_max).
    pub(super) fn estimate(&self) -> u64 {
        u64::try_from(self.estimate.load(Ordering::Relaxed)).unwrap_or(0)
    }

    /// Returns how far the estimate can be off, apart from changes that are in progress.
    pub(super) fn error_max(&self) -> u64 {
        self.batch * self.parts.all().len() as u64
    }

    /// Returns the exact sum. This reads a cache line of each thread.
    pub(super) fn sum(&self) -> u64 {
        let parts = self.parts.all().iter();
        let sum: i64 = parts.map(|part| part.value.load(Ordering::Relaxed)).sum();
        u64::try_from(sum).unwrap_or(0)
    }

    /// Returns `true` if the exact sum is above `limit`. This is cheap while it is far below.
    pub(super) fn exceeds(&self, limit: usize) -> bool {
        let limit = limit as u64;
        self.estimate() + self.error_max() > limit && self.sum() > limit
    }

    fn change(&self, thread: ThreadIndex, amount: i64) {
        let part = self.parts.of(thread);
        let mut value = part.value.fetch_add(amount, Ordering::SeqCst) + amount;
        while value.abs_diff(part.reported.load(Ordering::SeqCst)) > self.batch {
            let before = part.reported.swap(value, Ordering::SeqCst);
            self.estimate.fetch_add(value - before, Ordering::Relaxed);
            // Another thread may have changed the part, and compared it with the earlier report.
            value = part.value.load(Ordering::SeqCst);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_sharding_the_estimate_is_exact() {
        let counter = Counter::new(Sharding::Off, 1_000);
        counter.add(ThreadIndex::current(), 3);
        counter.subtract(ThreadIndex::current(), 1);
        assert_eq!((counter.estimate(), counter.error_max()), (2, 0));
    }

    #[test]
    fn a_limit_is_exact_although_small_changes_do_not_reach_the_estimate() {
        let counter = Counter::new(Sharding::Workers(2), 1_000);
        counter.add(ThreadIndex::current(), 10);
        assert_eq!(counter.estimate(), 0);
        assert!(counter.exceeds(9));
        assert!(!counter.exceeds(10));
    }

    #[test]
    fn the_estimate_stays_close_when_threads_change_the_same_part() {
        let counter = Counter::new(Sharding::Workers(1), 100);
        let shared = ThreadIndex::current();
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    for amount in 0..10_000 {
                        counter.add(shared, amount);
                        counter.add(ThreadIndex::current(), 1);
                        counter.subtract(shared, amount);
                    }
                });
            }
        });
        assert_eq!(counter.sum(), 80_000);
        assert!(counter.estimate().abs_diff(80_000) <= 100);
    }
}
