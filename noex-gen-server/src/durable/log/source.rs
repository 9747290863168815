//! `LogSource`: the log of one server, with encoded entries.

use std::fmt::Display;
use std::ops::Range;
use std::task::{Poll, Waker};

use bytes::Bytes;

use super::LogError;
use crate::durable::{BoxFuture, StoreError};

/// What [`Log`](super::Log) and [`Follow`](super::Follow) read from. It is displayed as the type and
/// the key of its server.
pub trait LogSource: Display + Send + Sync {
    /// See [`Log::before`](super::Log::before).
    fn before(
        &self,
        number: u64,
        count: usize,
    ) -> BoxFuture<'_, Result<Vec<(u64, Bytes)>, StoreError>>;

    /// See [`Log::after`](super::Log::after).
    fn after(
        &self,
        number: u64,
        count: usize,
    ) -> BoxFuture<'_, Result<Vec<(u64, Bytes)>, StoreError>>;

    /// See [`Log::numbers`](super::Log::numbers).
    fn numbers(&self) -> BoxFuture<'_, Result<Range<u64>, StoreError>>;

    /// Adds a follower of the entries after `number`, and returns its id.
    fn add_follower(&self, number: u64) -> u64;

    /// Returns the next entry for a follower, or `None` at the end of its stream.
    fn poll_follower(&self, id: u64, waker: &Waker)
    -> Poll<Option<Result<(u64, Bytes), LogError>>>;

    /// Removes a follower.
    fn remove_follower(&self, id: u64);
}
