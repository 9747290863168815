//! `SizeLimit`: how large a value can be, so that its encoding can stop early.

use bytes::Bytes;

use super::large::LARGE_SIZE;
use super::parts::Payload;
use super::scope;
use crate::call::CallError;

/// How far the output can exceed its limit before the encoding stops. The output of a legal value
/// can be longer for a while: a header shrinks when its length is known, and a value that is not
/// large can be written again with shorter lists.
pub(crate) const SIZE_MARGIN: usize = LARGE_SIZE;

/// The maximum size of an encoded value.
#[derive(Debug, Clone, Copy)]
pub(super) enum SizeLimit {
    Bytes(usize),
    /// That of a message from the node of the current scope to another one. Small values never look
    /// it up.
    OfMessage,
}

/// A value whose encoding has stopped after `size` bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Excess {
    pub(super) size: usize,
    pub(super) limit: usize,
}

impl SizeLimit {
    pub(super) const NONE: Self = Self::Bytes(usize::MAX);

    /// Checks an output that is about to have `size` bytes. Returns the size at which it must be
    /// checked again at the latest.
    pub(super) fn check(self, size: usize) -> Result<usize, Excess> {
        if size <= SIZE_MARGIN {
            return Ok(SIZE_MARGIN);
        }
        let limit = match self {
            Self::Bytes(limit) => limit,
            Self::OfMessage => scope::message_size_max(),
        };
        let end = limit.saturating_add(SIZE_MARGIN);
        if size > end {
            return Err(Excess { size, limit });
        }
        Ok(end)
    }
}

impl From<Excess> for CallError {
    fn from(Excess { size, limit }: Excess) -> Self {
        Self::TooLarge { size, limit }
    }
}

/// Returns the bytes of a complete `payload`, unless there are more than `limit`.
pub(super) fn bytes_within(payload: Payload, limit: usize) -> Result<Bytes, CallError> {
    let size = payload.size();
    if size > limit {
        return Err(CallError::TooLarge { size, limit });
    }
    Ok(payload.into_bytes())
}
