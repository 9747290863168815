//! `ExtraConnections`: lets a backend work on several batches in parallel. This is not part of the
//! public API. `docs/design/postgresql.md` has the rules.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use super::{Answer, Commit, Key, LeaseId, StartRead, StartRows, StoredRow};

/// The wait for an extra connection.
pub type Acquiring<'a> = Pin<Box<dyn Future<Output = Box<dyn ExtraConnection + 'a>> + Send + 'a>>;

/// The connections that a backend can open under load. Their requests have no order.
pub trait ExtraConnections: Send + Sync {
    /// Returns how long a batch must take to be worth a request of its own.
    fn batch_time_min(&self) -> Duration;

    /// Returns how many connections are idle, or can be expected soon.
    fn available(&self) -> usize;

    /// Waits for an idle connection, which may never come. Callers are served in order.
    fn acquire(&self) -> Acquiring<'_>;
}

/// The exclusive use of an extra connection, until this is dropped.
pub trait ExtraConnection: Send + Sync {
    /// See [`Backend::try_write`](super::Backend::try_write).
    fn try_write(&self, lease: LeaseId, commits: Arc<[Commit]>) -> Answer<'_, Vec<Key>>;

    /// See [`Backend::locked`](super::Backend::locked).
    fn locked<'a>(&'a self, lease: LeaseId, commits: &'a [Commit]) -> Answer<'a, BTreeSet<Key>>;

    /// See [`Backend::read_for_starts`](super::Backend::read_for_starts).
    fn read_for_starts<'a>(
        &'a self,
        keys: &'a [Key],
        starts: &'a [StartRead],
    ) -> Answer<'a, (Vec<Option<StoredRow>>, Vec<StartRows>)>;
}
