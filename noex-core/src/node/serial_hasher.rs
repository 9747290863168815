//! Pure: `SerialHasher`, the hash of the process table.

use std::hash::{BuildHasherDefault, Hasher};

pub(super) type BySerial = BuildHasherDefault<SerialHasher>;

/// The number of low bits of a serial number that only choose the place within a run.
const RUN_BITS: u32 = 2;

/// Where the 16 bits begin that precede the highest 7. `DashMap` takes the shard from their top.
const SHARD_SHIFT: u32 = 64 - 7 - 16;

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
        skew_shards(run << RUN_BITS | place) ^ (place << (64 - RUN_BITS))
    }
}

/// Makes the last shard twice as likely as the first. Shards that fill evenly would all double
/// within a few milliseconds.
#[inline]
const fn skew_shards(hash: u64) -> u64 {
    const MAX: u64 = u16::MAX as u64;
    let bits = hash >> SHARD_SHIFT & MAX;
    let increase = bits * (MAX - bits) / (3 * MAX);
    hash + (increase << SHARD_SHIFT)
}

#[cfg(test)]
mod tests {
    use std::hash::BuildHasher;

    use super::*;
    use crate::sorted::SortedSet;

    #[test]
    fn serial_numbers_with_any_step_spread_over_the_buckets_and_the_shards() {
        for step in [1, 2, 3, 4, 64, 1_000, 1 << 20] {
            let hashes = (0..4_096_u64).map(|index| BySerial::default().hash_one(index * step));
            let groups = SortedSet::from_iter(hashes.clone().map(|hash| hash % 4_096 / 16));
            let shards = SortedSet::from_iter(hashes.map(|hash| hash << 7 >> 60));
            assert!(groups.len() > 240, "{step}: {}", groups.len());
            assert_eq!(shards.len(), 16, "{step}");
        }
    }

    #[test]
    fn the_shards_fill_at_different_rates() {
        let mut sizes = [0_u32; 8];
        for serial in 0..100_000_u64 {
            sizes[(BySerial::default().hash_one(serial) << 7 >> 61) as usize] += 1;
        }
        assert!(sizes.is_sorted(), "{sizes:?}");
        assert_eq!(2 * sizes[7] / sizes[0], 3, "{sizes:?}");
    }
}
