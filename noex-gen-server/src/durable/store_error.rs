//! `StoreError`, which [`LogError`](super::LogError) contains.

use thiserror::Error;

/// An error that occurred while opening a store, reading from it, or storing a message in it.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The node has no store.
    #[error(
        "this node has no store: set NOEX_STORE=file:data.redb, or call Node::open_store; both \
         need the feature `store` or `postgres` of noex"
    )]
    NoStore,
    /// The store can't be used as configured, for one of these reasons:
    ///
    /// - Its address is not valid.
    /// - Its schema is from a newer release of noex.
    /// - Another cluster uses it to run the same servers.
    /// - It lacks tables that this node is not allowed to create.
    /// - The node already has a store.
    /// - `prepare` was called on a store that is not SQL-based.
    #[error("invalid store: {0}")]
    Invalid(String),
    /// The store can't be used at the moment.
    #[error("store unavailable: {0}")]
    Unavailable(String),
    /// The file is corrupt, or is not a noex store. The file was left unchanged.
    #[error("store damaged: {0}")]
    Damaged(String),
    /// A key or a message can't be encoded, or a state can't be decoded.
    #[error("{0}")]
    Codec(String),
    /// A message exceeds the size limit, and was not stored.
    #[error("a message of at least {size} bytes is over the limit of {limit}")]
    TooLarge {
        /// The size in bytes, as far as the message was encoded.
        size: usize,
        /// The maximum size.
        limit: usize,
    },
    /// It is unknown whether a message was stored.
    #[error("the store has not confirmed the message: {0}")]
    Unconfirmed(String),
    /// A change to the job settings is not valid for the job function. Nothing was changed.
    #[error("{0}")]
    Refused(String),
}

noex_core::exit_reason_from!(StoreError);
