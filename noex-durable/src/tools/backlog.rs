//! `Backlog`: how many durable messages wait in the store.

use std::time::Duration;

use crate::backend::{BackendError, StoreError, StoredTime};
use crate::store::Store;

/// The durable messages and timers that are waiting to be handled by one kind of server, across all
/// nodes. A timer only counts once it is due.
///
/// For [jobs](crate::MessageFilter::jobs), the kind is `noex.job:OWNER.FUNCTION`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Backlog {
    /// The protocol name of the receivers.
    pub kind: String,
    /// The number of messages and timers that are not parked. This includes those that have failed
    /// and will be retried, and those that are waiting behind an earlier message from the same
    /// sender.
    pub waiting: u64,
    /// The number of running jobs. These are included in `waiting`.
    pub running: u64,
    /// The number of failed messages that are waiting for a retry. These are included in `waiting`.
    pub retried: u64,
    /// The age of the oldest `waiting` message, or zero if there is none.
    pub oldest: Duration,
    /// The number of [parked](Store::parked) messages and timers.
    pub parked: u64,
}

impl Backlog {
    /// Returns the number of the `waiting` ones that are neither running nor retried.
    #[doc(hidden)]
    #[must_use]
    pub const fn queued(&self) -> u64 {
        self.waiting.saturating_sub(self.running + self.retried)
    }
}

impl Store {
    /// Returns the backlog of each kind of server or job, sorted by kind. Kinds without a backlog
    /// are omitted. The store has to count the messages, so this method is slower when the backlog
    /// is large.
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer, or if this node has no
    /// lease.
    pub async fn backlog(&self) -> Result<Vec<Backlog>, StoreError> {
        let now = match self.leases.lease() {
            Some(lease) => StoredTime::ceil(lease.now()),
            None => return Err(BackendError::LeaseLost.into()),
        };
        let kinds = self.backend().auxiliary().backlog(now).await?;
        let kinds = kinds.into_iter().map(|stored| Backlog {
            kind: (*stored.kind).into(),
            waiting: stored.waiting,
            running: stored.running,
            retried: stored.retried,
            oldest: now.duration_since(stored.oldest.unwrap_or(now)),
            parked: stored.parked,
        });
        Ok(kinds.collect())
    }
}
