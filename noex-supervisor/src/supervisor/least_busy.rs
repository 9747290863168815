//! Pure: which worker of a pool is the least busy.
//!
//! A search visits the workers in turn, and ends at the first idle one. If none is idle, the pool is
//! *saturated*. For the next `SAMPLING_TIME`, a large pool compares only a sample: the next worker in
//! round-robin order and three random workers ("the power of random choices"). The sample is random
//! because adjacent workers get consecutive messages, and so tend to be slow at the same time.

use std::time::Duration;

/// How long samples replace the complete search. If most workers hang, a sample seldom includes one
/// that has become idle.
pub(super) const SAMPLING_TIME: Duration = Duration::from_millis(1);

/// How many running workers of a saturated pool are compared.
const SAMPLE_SIZE: usize = 4;

/// A pool of up to this many workers is always searched completely.
const SMALL_POOL_MAX: usize = 8;

/// The worker that gets a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Choice {
    pub(super) worker: usize,
    /// How many workers lose their turn.
    pub(super) skipped: usize,
    pub(super) sampling: Sampling,
}

/// Whether the following choices only compare samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sampling {
    Off,
    Begins,
    Continues,
}

/// Chooses one of `count` workers. `load_of` returns the number of messages that a worker has, or
/// `None` if it takes no messages. Returns `None` if that is true of all workers.
pub(super) fn choose(
    turn: usize,
    is_sampling: bool,
    count: usize,
    load_of: impl Fn(usize) -> Option<usize>,
) -> Option<Choice> {
    let first = turn % count;
    let after = |skipped: usize| (first + skipped) % count;
    let with_load = |skipped| Some((skipped, load_of(after(skipped))?));

    if is_sampling && count > SMALL_POOL_MAX {
        let distances = (0..count).map(|draw| distance(turn, draw, count));
        if let Some((distance, load)) = least(distances.filter_map(with_load).take(SAMPLE_SIZE)) {
            return Some(Choice {
                worker: after(distance),
                skipped: 0,
                sampling: if load > 0 {
                    Sampling::Continues
                } else {
                    Sampling::Off
                },
            });
        }
    }

    let (skipped, load) = least((0..count).filter_map(with_load))?;
    Some(Choice {
        worker: after(skipped),
        skipped,
        sampling: if load > 0 && count > SMALL_POOL_MAX {
            Sampling::Begins
        } else {
            Sampling::Off
        },
    })
}

/// Returns how far a sampled worker is from the one whose turn it is, which is drawn first.
fn distance(turn: usize, draw: usize, count: usize) -> usize {
    if draw == 0 {
        return 0;
    }
    let random = mix((turn as u64).rotate_left(32) ^ draw as u64);
    1 + (random % (count as u64 - 1)) as usize
}

/// Returns the first of the workers with the least load. Reads no further than an idle one.
fn least(workers: impl Iterator<Item = (usize, usize)>) -> Option<(usize, usize)> {
    let mut least = None;
    for (worker, load) in workers {
        if load == 0 {
            return Some((worker, load));
        }
        if least.is_none_or(|(_, least_load)| load < least_load) {
            least = Some((worker, load));
        }
    }
    least
}

/// The finalizer of SplitMix64, in which each input bit affects all output bits. It must never
/// change, because it is part of the hash that assigns keys to partitions.
pub(super) const fn mix(bits: u64) -> u64 {
    let bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    struct Pool {
        loads: Vec<Option<usize>>,
        turn: usize,
        is_sampling: bool,
        looks: Cell<usize>,
    }

    impl Pool {
        fn new(loads: impl Into<Vec<Option<usize>>>) -> Self {
            Self {
                loads: loads.into(),
                turn: 0,
                is_sampling: false,
                looks: Cell::new(0),
            }
        }

        fn send(&mut self) -> Option<usize> {
            let choice = choose(self.turn, self.is_sampling, self.loads.len(), |worker| {
                self.looks.set(self.looks.get() + 1);
                self.loads[worker]
            })?;
            self.turn += 1 + choice.skipped;
            self.is_sampling = choice.sampling != Sampling::Off;
            *self.loads[choice.worker].as_mut().unwrap() += 1;
            Some(choice.worker)
        }
    }

    #[test]
    fn the_search_ends_at_an_idle_worker() {
        let mut pool = Pool::new([Some(2), None, Some(0), Some(0), Some(1)]);
        assert_eq!(pool.send(), Some(2));
        assert_eq!(pool.looks.get(), 3);
    }

    #[test]
    fn without_an_idle_worker_the_first_of_the_least_busy_is_chosen() {
        let mut pool = Pool::new([Some(2), None, Some(1), Some(1)]);
        assert_eq!([pool.send(), pool.send()], [Some(2), Some(3)]);
        assert_eq!(Pool::new([None, None]).send(), None);
    }

    #[test]
    fn a_saturated_pool_compares_four_workers_and_stays_balanced() {
        let mut pool = Pool::new([Some(1); 256]);
        pool.send();
        assert_eq!(pool.looks.take(), 256);
        for _ in 0..25_600 {
            pool.send();
        }
        assert_eq!(pool.looks.get(), 4 * 25_600);
        let loads = pool.loads.iter().flatten();
        assert!(loads.clone().max().unwrap() - loads.min().unwrap() <= 5);
    }

    #[test]
    fn neighbours_that_hang_get_nothing_while_the_others_keep_up() {
        let mut pool = Pool::new([Some(1); 256]);
        pool.loads[100..108].fill(Some(2));
        for _ in 0..10_000 {
            let worker = pool.send().unwrap();
            assert!(!(100..108).contains(&worker), "{worker}");
            pool.loads[worker] = Some(1);
        }
    }

    #[test]
    fn a_saturated_pool_finds_its_only_running_worker() {
        let mut pool = Pool::new([None; 64]);
        pool.loads[40] = Some(1);
        for _ in 0..200 {
            assert_eq!(pool.send(), Some(40));
        }
    }

    #[test]
    fn only_a_complete_search_of_a_large_pool_begins_the_sampling_time() {
        let after = |is_sampling, count| choose(0, is_sampling, count, |_| Some(1)).unwrap();
        assert_eq!(after(false, 256).sampling, Sampling::Begins);
        assert_eq!(after(true, 256).sampling, Sampling::Continues);
        assert_eq!(after(false, SMALL_POOL_MAX).sampling, Sampling::Off);
    }

    #[test]
    fn after_one_idle_worker_was_found_no_other_is_missed() {
        let mut pool = Pool::new([Some(1); 256]);
        pool.send();
        pool.loads[1] = Some(0);
        assert_eq!(pool.send(), Some(1));
        for idle in [200, 7, 130] {
            pool.loads[idle] = Some(0);
            assert_eq!(pool.send(), Some(idle));
        }
    }
}
