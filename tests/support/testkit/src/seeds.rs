//! The seeds of random tests.

use std::ops::Range;

/// The variable that chooses the seeds: `17`, or `0..2000`.
pub const SEEDS: &str = "NOEX_TEST_SEEDS";

/// Returns the seeds that [`SEEDS`] chooses, or else `default`.
pub fn seeds(default: Range<u64>) -> Range<u64> {
    let Ok(text) = std::env::var(SEEDS) else {
        return default;
    };
    let parse = |number: &str| number.parse().unwrap();
    match text.split_once("..") {
        Some((start, end)) => parse(start)..parse(end),
        None => parse(&text)..parse(&text) + 1,
    }
}

/// The schedules from this seed on run with parallel batches in the simulated store.
const FIRST_PARALLEL: u64 = 1_000_001;

/// Like [`seeds`], with the first `count` seeds that have [`extra_connections`] as the default.
pub fn parallel_seeds(count: u64) -> Range<u64> {
    seeds(FIRST_PARALLEL..FIRST_PARALLEL + count)
}

/// Returns how many extra connections to the simulated store each node has in this schedule.
pub const fn extra_connections(seed: u64) -> usize {
    if seed < FIRST_PARALLEL {
        return 0;
    }
    [12, 3, 1][(seed - FIRST_PARALLEL) as usize % 3]
}
