//! Pure: `SerialHasher`, the hash of the process table.

use std::hash::{BuildHasherDefault, Hasher};

pub(super) type BySerial = BuildHasherDefault<SerialHasher>;

/// The number of low bits of a serial number that only choose the place within a run.
const RUN_BITS: u32 = 2;

/// Puts each run of four serial numbers into adjacent buckets. Processes that start together often
/// end together, and in a large table each other bucket is a cache miss. Longer runs would make the
/// probes longer. Only this node chooses the numbers that are inserted, so there is no random seed.
#[derive(Default)]
pub(super) struct SerialHasher(u64);

impl Hasher for SerialHasher {
    fn write(&mut self, _bytes: &[u8]) {
        unreachable!("a serial number is a `u64`")
    }

    #[inline]
    fn write_u64(&mut self, serial: u64) {
        self.0 = serial;
    }

    #[inline]
    fn finish(&self) -> u64 {
        let place = self.0 % (1 << RUN_BITS);
        let product = u128::from(self.0 >> RUN_BITS) * 0x9e37_79b9_7f4a_7c15;
        let mixed = (product as u64) ^ (product >> 64) as u64;
        let run = mixed ^ (mixed >> 32);
        // The table takes the bucket from the lowest bits, and compares the highest ones first.
        (run << RUN_BITS | place) ^ (place << (64 - RUN_BITS))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::hash::BuildHasher;

    use super::*;

    #[test]
    fn serial_numbers_with_any_step_spread_over_the_buckets_and_the_shards() {
        for step in [1, 2, 3, 4, 64, 1_000, 1 << 20] {
            let hashes = (0..4_096_u64).map(|index| BySerial::default().hash_one(index * step));
            let groups = BTreeSet::from_iter(hashes.clone().map(|hash| hash % 4_096 / 16));
            let shards = BTreeSet::from_iter(hashes.map(|hash| hash << 7 >> 60));
            assert!(groups.len() > 240, "{step}: {}", groups.len());
            assert_eq!(shards.len(), 16, "{step}");
        }
    }
}
