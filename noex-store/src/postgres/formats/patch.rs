//! Pure: the *patch* that turns a *base*, an earlier state, into the current one.
//!
//! ```text
//! patch = MARK, size of the state: u32, digest of the state: u64, digest of the base: u64, piece…
//! piece = count: u32, that many new bytes, offset in the base: u32, bytes to take from there: u32
//! ```
//!
//! Numbers are big-endian. SQL finds the first four fields with `patch_layout!`.
//!
//! The search is that of rsync (Tridgell and Mackerras, 1996), so it needs only hashes of the base.
//! Unlike rsync, it follows a match through the next blocks before it searches again.
//!
//! Most crates for deltas need the bytes of the base. Those for rsync identify a block by a hash
//! without a key.

use std::hash::{BuildHasher, RandomState};

use bytes::{Buf, BufMut};
use noex_durable::backend::layouts::from_hex;
use twox_hash::XxHash3_128;

use super::layouts::patch_layout;

/// No release can decode a value that begins like this: it announces a text of almost 4 GiB.
const MARK: [u8; patch_layout!(mark_size)] = from_hex(patch_layout!(hex_mark));

/// PostgreSQL keeps a smaller state in its row, where a write is cheap.
const LARGE: usize = 2_048;

/// A state becomes the new base if its patch would be more than this fraction of it.
const FRACTION_MAX: usize = 8;

const BLOCK_SIZE_MIN: usize = 64;

/// The factor of the rolling sum.
const FACTOR: u32 = 0x0100_0193;

/// A search gives up after this many blocks with the right sum and other bytes, so that no crafted
/// state makes it slow.
const MISSES_MAX: usize = 8;

/// What is needed of a base to make patches for it.
#[derive(Debug)]
pub(crate) struct Base {
    digest: u64,
    block_size: usize,
    /// Its key is random, so that an attacker can't craft two blocks with the same hash.
    hasher: RandomState,
    /// The hash of each block. The last block can be shorter.
    hashes: Vec<u64>,
    /// The rolling sum and the index of each block, sorted.
    sums: Vec<(u32, u32)>,
}

impl Base {
    /// Makes `state` a base. Also returns the patch that changes nothing.
    pub(crate) fn new(state: &[u8], hasher: RandomState) -> (Self, Vec<u8>) {
        let block_size = state.len().isqrt().max(BLOCK_SIZE_MIN);
        let blocks = state.chunks(block_size);
        let hashes = blocks.clone().map(|block| hasher.hash_one(block)).collect();
        let mut sums = Vec::with_capacity(blocks.len());
        sums.extend(blocks.map(sum_of).zip(0..));
        sums.sort_unstable();
        let base = Self {
            digest: digest_of(state),
            block_size,
            hasher,
            hashes,
            sums,
        };
        let mut patch = head_of(state);
        patch.put_u64(base.digest);
        put_piece(&mut patch, &[], 0, state.len());
        (base, patch)
    }

    /// Returns the patch that leads to `state`, unless it would be too large.
    pub(crate) fn patch(&self, state: &[u8]) -> Option<Vec<u8>> {
        let mut patch = head_of(state);
        patch.put_u64(self.digest);
        let mut rest = state;
        while !rest.is_empty() {
            let room = (state.len() / FRACTION_MAX).checked_sub(patch.len())?;
            let (position, block) = self.find(rest, room).unwrap_or((rest.len(), 0));
            if position > room {
                return None;
            }
            let (new, known) = rest.split_at(position);
            let length = self.common_length(block, known);
            debug_assert!(
                position + length > 0,
                "each piece covers a part of the state"
            );
            put_piece(&mut patch, new, block * self.block_size, length);
            rest = &known[length..];
        }
        Some(patch)
    }

    /// Returns the bytes of memory that this takes.
    pub(crate) const fn size(&self) -> usize {
        size_of::<Self>() + self.hashes.len() * size_of::<(u64, u32, u32)>()
    }

    /// Returns the first position in `bytes`, up to `last`, at which a block begins, and the index
    /// of that block.
    fn find(&self, bytes: &[u8], last: usize) -> Option<(usize, usize)> {
        let size = self.block_size;
        let weight_of_first = FACTOR.wrapping_pow(size as u32 - 1);
        let mut sum = sum_of(bytes.get(..size)?);
        let mut misses = 0;
        for position in 0..=last {
            let candidate = self.sums.partition_point(|(other, _)| *other < sum);
            if let Some(&(other, block)) = self.sums.get(candidate)
                && other == sum
            {
                if self.is_block(block as usize, &bytes[position..position + size]) {
                    return Some((position, block as usize));
                }
                misses += 1;
                if misses == MISSES_MAX {
                    return None;
                }
            }
            let first = u32::from(bytes[position]).wrapping_mul(weight_of_first);
            sum = add(sum.wrapping_sub(first), *bytes.get(position + size)?);
        }
        None
    }

    /// Returns the length of the blocks, from `first` on, with which `bytes` begin.
    fn common_length(&self, first: usize, bytes: &[u8]) -> usize {
        let mut length = 0;
        for (block, chunk) in (first..).zip(bytes.chunks(self.block_size)) {
            if !self.is_block(block, chunk) {
                break;
            }
            length += chunk.len();
        }
        length
    }

    fn is_block(&self, block: usize, bytes: &[u8]) -> bool {
        self.hashes.get(block) == Some(&self.hasher.hash_one(bytes))
    }
}

/// Returns `true` if patches are worth it for this state.
pub(crate) const fn is_large(state: &[u8]) -> bool {
    state.len() >= LARGE
}

/// Returns the bytes with which each patch begins that leads to `state`.
pub(crate) fn head_of(state: &[u8]) -> Vec<u8> {
    let mut head = MARK.to_vec();
    head.put_u32(state.len() as u32);
    head.put_u64(digest_of(state));
    head
}

/// Returns the state, or `None` if `patch` is damaged or was made for another base.
pub(crate) fn apply(patch: &[u8], base: &[u8]) -> Option<Vec<u8>> {
    let number = |bytes: &mut &[u8]| bytes.try_get_u32().ok().map(|number| number as usize);
    let mut rest = patch.strip_prefix(&MARK)?;
    let size = number(&mut rest)?;
    let _digests = rest.split_off(..2 * patch_layout!(digest_size))?;
    let mut state = Vec::with_capacity(size.min(base.len() + patch.len()));
    while !rest.is_empty() && state.len() < size {
        let count = number(&mut rest)?;
        state.extend_from_slice(rest.split_off(..count)?);
        let offset = number(&mut rest)?;
        let length = number(&mut rest)?;
        state.extend_from_slice(base.get(offset..)?.get(..length)?);
    }
    if patch.starts_with(&head_of(&state)) {
        Some(state)
    } else {
        None
    }
}

fn put_piece(patch: &mut Vec<u8>, new: &[u8], offset: usize, length: usize) {
    patch.put_u32(new.len() as u32);
    patch.put_slice(new);
    patch.put_u32(offset as u32);
    patch.put_u32(length as u32);
}

fn digest_of(bytes: &[u8]) -> u64 {
    XxHash3_128::oneshot(bytes) as u64
}

fn sum_of(block: &[u8]) -> u32 {
    block.iter().copied().fold(0, add)
}

fn add(sum: u32, byte: u8) -> u32 {
    sum.wrapping_mul(FACTOR).wrapping_add(byte.into())
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn a_patch_leads_to_its_state_or_is_refused() {
        let seed = rand::random();
        println!("seed {seed}");
        let mut rng = StdRng::seed_from_u64(seed);
        let mut patches = 0;
        for _ in 0..100 {
            // With few values, many blocks are equal.
            let highest = [0, 1, 255][rng.random_range(0..3)];
            let size = rng.random_range(3_000..9_000);
            let old = Vec::from_iter((0..size).map(|_| rng.random_range(0..=highest)));
            let (base, unchanged) = Base::new(&old, RandomState::new());
            assert_eq!(apply(&unchanged, &old).as_ref(), Some(&old));
            let mut state = old.clone();
            for _ in 0..6 {
                let anywhere = rng.random_range(0..state.len());
                let start = [0, anywhere, anywhere, state.len()][rng.random_range(0..4)];
                let end = state.len().min(start + rng.random_range(0..100));
                let new = Vec::from_iter((0..rng.random_range(0..40)).map(|_| rng.random::<u8>()));
                state.splice(start..end, new);
                let Some(mut patch) = base.patch(&state) else {
                    break;
                };
                patches += 1;
                assert_eq!(apply(&patch, &old).as_ref(), Some(&state));
                let other_base = Vec::from_iter(old.iter().map(|byte| !byte));
                assert_eq!(apply(&patch, &other_base), None);
                let damaged = rng.random_range(0..patch.len());
                patch[damaged] = rng.random();
                assert!(apply(&patch, &old).is_none_or(|found| found == state));
            }
        }
        assert!(patches > 300, "{patches}");
    }
}
