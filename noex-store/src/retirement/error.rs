//! `RetirementError`: why a type was not deleted.

use noex_durable::backend::{BackendError, StoreError};
use thiserror::Error;

use crate::OpenError;

/// Why a type was not deleted. After an error of [`delete`](super::Retirement::delete), some of its
/// rows may be gone.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RetirementError {
    /// The node with this name hosts the type.
    #[error("the node {0} hosts this type; first deploy a program without it to all nodes")]
    Hosted(String),
    /// A node has hosted the type since the store was opened.
    #[error("a node has started to host this type; first deploy a program without it to all nodes")]
    HostedMeanwhile,
    /// A durable server with this name runs, and the type has rows under that name.
    #[error(
        "a node runs the durable server {0:?}, and this type has rows under that name; stop \
             that server first"
    )]
    Named(String),
    /// A client has a lease, but is not in the roster.
    #[error(
        "a node without a network, or another tool, uses the store, and may host this type; \
             stop it first"
    )]
    UnknownClient,
    /// Another process has locked the file.
    #[error("a node has this file open; stop it first")]
    FileInUse,
    /// The store can't be opened, or does not answer.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl From<BackendError> for RetirementError {
    fn from(error: BackendError) -> Self {
        Self::Store(error.into())
    }
}

impl From<OpenError> for RetirementError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::InUse(_) => Self::FileInUse,
            OpenError::Other(error) => Self::Store(error),
        }
    }
}
