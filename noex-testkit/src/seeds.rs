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
