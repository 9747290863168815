//! Reads the pages of a slow batch concurrently, before the batch needs them.

mod policy;
pub(super) mod prefetcher;
