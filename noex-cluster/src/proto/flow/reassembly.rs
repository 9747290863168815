//! Pure: `Reassembly`, puts the chunks of large signals together.

use bytes::BytesMut;
use noex_core::sorted::SortedMap;
use noex_core::{Signal, Target};

use super::rules::{CHUNK_SIZE, FlowError, UNFINISHED_MAX};
use crate::proto::wire::{Chunk, Frame, FrameReader, SessionEnds, put_large};

/// The large signals of which only some chunks have arrived.
#[derive(Debug)]
pub(crate) struct Reassembly {
    ends: SessionEnds,
    frame_size_max: usize,
    /// For each unfinished transfer (the chunks of one signal), the bytes received so far and the
    /// full size.
    transfers: SortedMap<u64, (BytesMut, usize)>,
    /// The sum of the full sizes of all unfinished transfers.
    unfinished: usize,
}

impl Reassembly {
    pub(crate) const fn new(ends: SessionEnds, frame_size_max: usize) -> Self {
        Self {
            ends,
            frame_size_max,
            transfers: SortedMap::new(),
            unfinished: 0,
        }
    }

    /// Adds a chunk. If it is the last chunk of a signal, returns the decoded signal.
    pub(crate) fn add(&mut self, chunk: &Chunk) -> Result<Option<(Target, Signal)>, FlowError> {
        let missing = chunk.bytes.len().saturating_add(chunk.rest);
        let (mut bytes, size) = match self.transfers.remove(&chunk.transfer) {
            Some((bytes, size)) if size - bytes.len() == missing => (bytes, size),
            None if self.unfinished < UNFINISHED_MAX
                && (CHUNK_SIZE..=self.frame_size_max).contains(&missing) =>
            {
                self.unfinished += missing;
                (BytesMut::with_capacity(missing), missing)
            }
            Some(_) | None => return Err(FlowError::Chunk),
        };
        put_large(&mut bytes, &*chunk.bytes);
        if chunk.rest > 0 {
            self.transfers.insert(chunk.transfer, (bytes, size));
            return Ok(None);
        }
        self.unfinished -= size;
        match FrameReader::new(size, self.ends).next(&mut bytes)? {
            Some(Frame::Signal { to, signal }) if bytes.is_empty() => Ok(Some((to, signal))),
            _ => Err(FlowError::Chunk),
        }
    }
}
