//! Pure: `PrefetchPolicy`, which decides whether the pages of the next batch are prefetched.
//!
//! The time of a batch does not show why it was slow. So the policy tries prefetching, and only
//! continues while that halves the time.
//!
//! A batch can also be slow because the database is overloaded, which affects all nodes at once. So
//! a run that does not help is followed by ever longer pauses. A run that helps ends too, because
//! the pages may be cached again. Its *credit* keeps one stall from ending it, and is limited so
//! that earlier gains can't hide an overload.

use std::time::Duration;

/// A smaller batch is neither prefetched nor measured.
pub(super) const KEYS_MIN: usize = 16;

/// A batch is slow if it takes both of these times.
const SLOW_BATCH: Duration = Duration::from_millis(20);
const SLOW_KEY: Duration = Duration::from_micros(250);

/// The numbers of batches in a run, and in a pause.
const RUN_MIN: u32 = 16;
const RUN_MAX: u32 = 256;
const PAUSE_MIN: u32 = 4;
const PAUSE_MAX: u32 = 256;

#[derive(Debug)]
pub(super) struct PrefetchPolicy {
    phase: Phase,
    next_run: u32,
    next_pause: u32,
}

/// | phase | event | next phase |
/// |---|---|---|
/// | `Watching` | two slow batches in a row | `Running` |
/// | `Running` | its last batch | `Watching` |
/// | `Running` | a failure, or no credit is left | `Paused` |
/// | `Paused` | its last batch | `Watching` |
#[derive(Debug, Clone, Copy)]
enum Phase {
    Watching { slow: Option<Batch> },
    Running(Run),
    Paused { batches_left: u32 },
}

#[derive(Debug, Clone, Copy)]
struct Run {
    /// The last batches without a prefetch.
    plain: [Batch; 2],
    /// How much the next batches may exceed their targets in total.
    credit: Duration,
    batches_left: u32,
}

/// A batch that has succeeded. Its time includes its prefetch, but no wait for earlier batches.
#[derive(Debug, Clone, Copy)]
pub(super) struct Batch {
    pub(super) keys: usize,
    pub(super) time: Duration,
}

impl Default for PrefetchPolicy {
    fn default() -> Self {
        Self {
            phase: Phase::Watching { slow: None },
            next_run: RUN_MIN,
            next_pause: PAUSE_MIN,
        }
    }
}

impl PrefetchPolicy {
    /// Records a batch that had no prefetch.
    pub(super) fn handle_plain(&mut self, batch: Batch) {
        self.phase = match self.phase {
            Phase::Watching { .. } if !batch.is_slow() => {
                self.next_run = RUN_MIN;
                self.next_pause = (self.next_pause - 1).max(PAUSE_MIN);
                Phase::Watching { slow: None }
            }
            Phase::Watching { slow: None } => Phase::Watching { slow: Some(batch) },
            Phase::Watching { slow: Some(first) } => Phase::Running(Run {
                plain: [first, batch],
                credit: first.time.max(batch.time) / 2,
                batches_left: self.next_run,
            }),
            // The batch was sent before the run began.
            Phase::Running(run) => Phase::Running(run),
            Phase::Paused { batches_left: 1 } => Phase::Watching { slow: None },
            Phase::Paused { batches_left } => Phase::Paused {
                batches_left: batches_left - 1,
            },
        };
    }

    pub(super) fn handle_prefetched(&mut self, batch: Batch) {
        let Phase::Running(run) = &mut self.phase else {
            return;
        };
        let [first, second] = run.plain;
        let expected = first.time_for(batch.keys).max(second.time_for(batch.keys));
        let Some(credit) = (run.credit + expected / 2).checked_sub(batch.time) else {
            self.handle_failure();
            return;
        };

        run.credit = credit.min(first.time.max(second.time));
        run.batches_left -= 1;
        if run.batches_left == 0 {
            self.phase = Phase::Watching { slow: None };
            self.next_run = (self.next_run * 4).min(RUN_MAX);
            self.next_pause = (self.next_pause / 2).max(PAUSE_MIN);
        }
    }

    /// Records that a prefetch, or the batch after it, has failed.
    pub(super) fn handle_failure(&mut self) {
        if self.is_on() {
            self.phase = Phase::Paused {
                batches_left: self.next_pause,
            };
            self.next_run = RUN_MIN;
            self.next_pause = (self.next_pause * 4).min(PAUSE_MAX);
        }
    }

    /// Returns `true` if the next batch should be prefetched.
    pub(super) const fn is_on(&self) -> bool {
        matches!(self.phase, Phase::Running(_))
    }
}

impl Batch {
    fn is_slow(self) -> bool {
        self.time >= SLOW_BATCH && self.time >= SLOW_KEY * self.keys as u32
    }

    /// Returns the least time that a batch of another size would have taken. A larger one may take
    /// no longer, because the time can be that of a round trip.
    fn time_for(self, keys: usize) -> Duration {
        self.time * keys.min(self.keys) as u32 / self.keys as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(keys: usize, millis: u64) -> Batch {
        let time = Duration::from_millis(millis);
        Batch { keys, time }
    }

    /// Sends `count` batches, which take either of two times. Returns how many were prefetched.
    fn send(policy: &mut PrefetchPolicy, count: usize, plain: Batch, prefetched: Batch) -> usize {
        let mut prefetches = 0;
        for _ in 0..count {
            if policy.is_on() {
                policy.handle_prefetched(prefetched);
                prefetches += 1;
            } else {
                policy.handle_plain(plain);
            }
        }
        prefetches
    }

    fn after(plain: &[Batch]) -> PrefetchPolicy {
        let mut policy = PrefetchPolicy::default();
        for batch in plain {
            policy.handle_plain(*batch);
        }
        policy
    }

    /// Returns a policy at the start of its longest run.
    fn on_slow_disk() -> PrefetchPolicy {
        let mut policy = PrefetchPolicy::default();
        assert_eq!(send(&mut policy, 86, batch(100, 100), batch(100, 20)), 80);
        policy
    }

    #[test]
    fn only_two_slow_batches_in_a_row_start_a_run() {
        let slow = batch(100, 100);
        assert!(after(&[slow, slow]).is_on());
        for fast in [batch(16, 19), batch(1_000, 240)] {
            assert!(!after(&[fast, fast, slow, fast, slow]).is_on());
        }
    }

    #[test]
    fn a_slow_disk_gets_a_prefetch_for_nearly_all_batches() {
        let prefetches = send(&mut on_slow_disk(), 2_580, batch(100, 100), batch(100, 20));
        assert_eq!(prefetches, 2_560);
    }

    #[test]
    fn a_database_that_gains_nothing_gets_one_trial_in_259_batches() {
        let mut policy = PrefetchPolicy::default();
        let plain = batch(100, 100);
        let prefetched = batch(100, 101);
        assert_eq!(send(&mut policy, 93, plain, prefetched), 3);
        assert_eq!(send(&mut policy, 2_590, plain, prefetched), 10);
    }

    #[test]
    fn fast_batches_make_up_for_earlier_trials() {
        let mut policy = PrefetchPolicy::default();
        send(&mut policy, 1_000, batch(100, 100), batch(100, 101));
        assert_eq!(send(&mut policy, 512, batch(100, 4), batch(100, 5)), 0);
        assert_eq!(send(&mut policy, 10, batch(100, 100), batch(100, 101)), 2);
    }

    #[test]
    fn a_run_ends_with_the_first_batch_of_an_overload() {
        let mut policy = on_slow_disk();
        assert_eq!(send(&mut policy, 100, batch(100, 100), batch(100, 1)), 100);
        policy.handle_prefetched(batch(100, 151));
        assert!(!policy.is_on());
    }

    #[test]
    fn a_run_outlasts_a_short_stall() {
        let mut policy = on_slow_disk();
        for millis in [20, 20, 150, 20, 20, 100] {
            policy.handle_prefetched(batch(100, millis));
        }
        assert!(policy.is_on());
    }

    #[test]
    fn the_round_trip_of_small_batches_is_not_taken_for_a_slow_disk() {
        let mut policy = after(&[batch(16, 50), batch(16, 50)]);
        policy.handle_prefetched(batch(1_000, 100));
        assert!(!policy.is_on());
    }

    #[test]
    fn no_further_run_starts_once_the_pages_are_cached() {
        let prefetches = send(&mut on_slow_disk(), 9_000, batch(100, 4), batch(100, 5));
        assert_eq!(prefetches, 256);
    }

    #[test]
    fn concurrent_batches_that_fail_start_one_pause() {
        let mut policy = on_slow_disk();
        policy.handle_failure();
        policy.handle_failure();
        policy.handle_prefetched(batch(100, 20));
        assert_eq!(send(&mut policy, 6, batch(100, 100), batch(100, 20)), 0);
        assert!(policy.is_on());
    }
}
