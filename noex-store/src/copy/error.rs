//! `CopyError`.

use noex_durable::backend::{BackendError, StoreError};

/// Why a copy was not finished. No state of the source was changed. If the target has some of the
/// states, nodes refuse it. Messages never contain a password.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CopyError {
    /// The source can't be opened or read.
    #[error("source: {0}")]
    Source(StoreError),
    /// The target can't be opened, read or written.
    #[error("target: {0}")]
    Target(StoreError),
    /// A node uses the source.
    #[error(
        "a running node uses the source, and its later changes would be missing: stop all nodes \
         first; for a backup of a file, use `noex store backup`"
    )]
    SourceInUse,
    /// The node of the source does not let other processes read its file.
    #[error(
        "the node does not share its file: it is still starting, or does not run on Linux; try \
         again, or stop it for the backup"
    )]
    SourceNotShared,
    /// A node or another copy uses the target.
    #[error("a running node or another copy uses the target: stop it first")]
    TargetInUse,
    /// The source or the target of a backup is not a file.
    #[error("a backup goes from `file:…` to `file:…`; for PostgreSQL, use `pg_dump`")]
    NotAFile,
    /// The source and the target are the same store.
    #[error("the source and the target are the same store")]
    SameStore,
    /// The target has states or auxiliary rows, and they are not those of the source.
    #[error("the target has other states, and they were not changed: choose a new file or schema")]
    TargetHasStates,
    /// The target has a part of the states of another store.
    #[error("the target is an unfinished copy of another store: finish that copy, or remove it")]
    OtherSource,
    /// The disk of the target is nearly full. A node may need the rest.
    #[error(
        "target: gave up before its disk is full: free some space and run the command again, or \
         choose another disk"
    )]
    NoRoom,
    /// The final comparison has failed.
    #[error("the stores differ after the copy: check that no node runs, and run the command again")]
    Different,
}

impl CopyError {
    pub(super) fn of_source(error: BackendError) -> Self {
        Self::Source(error.into())
    }

    pub(super) fn of_target(error: BackendError) -> Self {
        Self::Target(error.into())
    }
}
