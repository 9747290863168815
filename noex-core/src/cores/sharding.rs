//! `Sharding`: into how many shards a node splits the state that its threads share.

use std::hash::{BuildHasher, Hash};

use dashmap::DashMap;
use tokio::runtime::{Handle, RuntimeFlavor};

/// The numbers of shards for one runtime. Each is a power of two.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Sharding {
    /// For a current-thread runtime, such as that of a seeded test. No result depends on which
    /// thread runs it, or on the machine.
    Off,
    /// For a multi-thread runtime with this many workers.
    Workers(usize),
}

impl Sharding {
    pub(crate) fn of(runtime: &Handle) -> Self {
        if runtime.runtime_flavor() == RuntimeFlavor::CurrentThread {
            Self::Off
        } else {
            Self::Workers(runtime.metrics().num_workers())
        }
    }

    /// Creates a map in which two busy keys rarely share a lock. That also matters for a map that is
    /// only read, because a reader writes to the lock.
    #[must_use]
    pub fn map<K: Eq + Hash, V, S: BuildHasher + Clone + Default>(self) -> DashMap<K, V, S> {
        // `DashMap` needs at least two shards.
        DashMap::with_hasher_and_shard_amount(S::default(), self.shards(256, 1_024).max(2))
    }

    /// A shard grows in one step. With at least 64 of them, that takes about a millisecond at a
    /// million processes.
    pub(crate) fn process_table<V, S: BuildHasher + Clone + Default>(self) -> DashMap<u64, V, S> {
        DashMap::with_hasher_and_shard_amount(S::default(), self.shards(4, 1_024).max(64))
    }

    pub(crate) fn timer_shards(self) -> usize {
        self.shards(64, 1_024)
    }

    /// There are more shards than workers, because other threads use a node too.
    pub(super) fn thread_shards(self) -> usize {
        self.shards(4, 256)
    }

    fn shards(self, per_worker: usize, max: usize) -> usize {
        match self {
            Self::Off => 1,
            Self::Workers(workers) => (workers * per_worker).next_power_of_two().min(max),
        }
    }
}
