//! Pure: `Body`, a reader for the body of a frame that checks all bounds.

use bytes::{Buf, Bytes};
use noex_core::codec::Payload;

use super::error::WireError;
use super::varint::read_varint;

/// The unread part of a frame's body.
#[derive(Debug)]
pub(super) struct Body<'a> {
    unread: &'a [u8],
    /// The buffer with the whole body, if the payload should be a slice of it instead of a copy.
    shared: Option<&'a Bytes>,
}

impl<'a> Body<'a> {
    pub(super) const fn new(unread: &'a [u8]) -> Self {
        Self {
            unread,
            shared: None,
        }
    }

    pub(super) fn shared(bytes: &'a Bytes) -> Self {
        Self {
            unread: bytes,
            shared: Some(bytes),
        }
    }

    pub(super) fn take_u8(&mut self) -> Result<u8, WireError> {
        self.unread
            .try_get_u8()
            .map_err(|_ended| WireError::Truncated)
    }

    /// Reads a big-endian number of eight bytes.
    pub(super) fn take_u64(&mut self) -> Result<u64, WireError> {
        self.unread
            .try_get_u64()
            .map_err(|_ended| WireError::Truncated)
    }

    #[inline(always)]
    pub(super) fn take_varint(&mut self) -> Result<u64, WireError> {
        if let [byte @ ..0x80, rest @ ..] = self.unread {
            self.unread = rest;
            return Ok((*byte).into());
        }
        read_varint(|| self.take_u8())
    }

    /// Reads a count or length. If it is over `max`, the error refers to it as `what`.
    pub(super) fn take_count(
        &mut self,
        max: usize,
        what: &'static str,
    ) -> Result<usize, WireError> {
        match usize::try_from(self.take_varint()?) {
            Ok(count) if count <= max => Ok(count),
            Ok(_) | Err(_) => Err(WireError::TooLong(what)),
        }
    }

    /// Reads `size` bytes without copying them.
    pub(super) fn take_bytes(&mut self, size: usize) -> Result<&'a [u8], WireError> {
        self.unread.split_off(..size).ok_or(WireError::Truncated)
    }

    /// The number of unread bytes.
    pub(super) fn len(&self) -> usize {
        self.unread.len()
    }

    /// Returns the unread bytes. They are copied unless the body is shared.
    pub(super) fn into_rest(self) -> Bytes {
        match self.shared {
            Some(bytes) => bytes.slice_ref(self.unread),
            None => Bytes::copy_from_slice(self.unread),
        }
    }

    /// Like [`into_rest`](Self::into_rest), for a message or a reply.
    #[inline(always)]
    pub(super) fn into_payload(self) -> Payload {
        match self.shared {
            Some(_) => self.into_rest().into(),
            None => Payload::copy_from_slice(self.unread),
        }
    }

    /// Checks that all bytes were read.
    pub(super) fn finish(self) -> Result<(), WireError> {
        match self.unread.len() {
            0 => Ok(()),
            size => Err(WireError::Trailing(size)),
        }
    }
}
