//! `LogSource` and `LogFeed`: the log of one server, with encoded entries.
#![expect(
    clippy::exhaustive_structs,
    clippy::exhaustive_enums,
    reason = "a store creates or handles each part"
)]

use std::fmt::Display;
use std::sync::Arc;
use std::task::{Poll, Waker};

use bytes::Bytes;

use super::LogError;
use crate::durable::{BoxFuture, StoreError};

/// What a [`Log`](super::Log) reads from. It is displayed as the type and the key of its server.
pub trait LogSource: Display + Send + Sync {
    /// Reads a page with at most `limit` entries. It may have fewer, although the log has more.
    fn page(&self, from: LogPosition, limit: usize) -> BoxFuture<'_, Result<LogPage, StoreError>>;

    /// Returns the feed of this log. Unlike the source, it does not keep the store open.
    fn feed(&self) -> Arc<dyn LogFeed>;
}

/// What a [`Follow`](super::Follow) reads from. It is displayed like its [`LogSource`].
pub trait LogFeed: Display + Send + Sync {
    /// Adds a follower of the entries after `number`, and returns its id.
    fn add_follower(&self, number: u64) -> u64;

    /// Returns the next entry for a follower, or `None` at the end of its stream.
    fn poll_follower(&self, id: u64, waker: &Waker)
    -> Poll<Option<Result<(u64, Bytes), LogError>>>;

    /// Removes a follower.
    fn remove_follower(&self, id: u64);
}

/// The number next to which a page of a log begins. A store gets at most `i64::MAX`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogPosition {
    /// The page has higher numbers, the lowest one first.
    After(u64),
    /// The page has lower numbers, the highest one first.
    Before(u64),
}

/// A page of a log, and the bounds of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogPage {
    /// The number of the oldest entry that is not trimmed, or `next` if there is none.
    pub first: u64,
    /// The number of the next entry: at least 1, above all entries, and not below the trim.
    pub next: u64,
    /// The entries with their numbers. None is below `first`.
    pub entries: Vec<(u64, Bytes)>,
}
