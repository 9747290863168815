//! `PerThread`: a fixed number of values, among which the threads are spread.

use std::sync::atomic::{AtomicU8, Ordering};

use super::Sharding;

/// Selects a value of a [`PerThread`]. Threads take the indices in turn, so an index is not unique.
#[derive(Debug, Clone, Copy)]
pub struct ThreadIndex(u8);

impl ThreadIndex {
    /// Returns the index of the calling thread.
    #[inline]
    #[must_use]
    pub fn current() -> Self {
        static NEXT: AtomicU8 = AtomicU8::new(0);
        thread_local! {
            static OWN: u8 = NEXT.fetch_add(1, Ordering::Relaxed);
        }
        // Access can fail while the thread exits.
        Self(OWN.try_with(|own| *own).unwrap_or(0))
    }
}

/// A value for each thread. Two threads can get the same one, which must only cost speed.
#[derive(Debug)]
pub struct PerThread<T>(Box<[T]>);

impl<T> PerThread<T> {
    /// Creates all values with `make`.
    pub fn new(sharding: Sharding, make: impl FnMut() -> T) -> Self {
        let values = std::iter::repeat_with(make).take(sharding.thread_shards());
        Self(values.collect())
    }

    /// Returns the value of the calling thread.
    #[inline]
    #[must_use]
    pub fn own(&self) -> &T {
        self.of(ThreadIndex::current())
    }

    /// Returns the value of `thread`.
    #[inline]
    #[must_use]
    pub fn of(&self, thread: ThreadIndex) -> &T {
        // The length is a power of two.
        &self.0[usize::from(thread.0) & (self.0.len() - 1)]
    }

    /// Returns the values of all threads.
    #[must_use]
    pub fn all(&self) -> &[T] {
        &self.0
    }
}
