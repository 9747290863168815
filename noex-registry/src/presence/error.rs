//! `PresenceError`: why `enter`, `set` or `watch` has failed.

use noex_core::CallError;
use thiserror::Error;

/// The error returned when entering a group, watching a group or setting a value fails. The failed
/// operation has no effect.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PresenceError {
    /// The group's name is empty or too long.
    #[error("invalid name: a name has 1 to 255 bytes")]
    InvalidName,
    /// There is no current node, as in [`CallError::NoNode`], or it has stopped.
    #[error(
        "no current node: start one first, with #[noex::main] or Node::start_local(); if there is \
         one, it has stopped, or this code needs node.set_default() or node.within(..)"
    )]
    NoNode,
    /// The encoded value is larger than 1 KiB.
    #[error("the value has at least {size} bytes, and the limit is {limit}")]
    TooLarge {
        /// The size in bytes, as far as the value was encoded.
        size: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// The value can't be encoded, or could not be decoded again.
    #[error(transparent)]
    Codec(CallError),
}

noex_core::exit_reason_from!(PresenceError);
