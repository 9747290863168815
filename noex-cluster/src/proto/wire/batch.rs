//! Pure: `Batch`, the frames for one write.

use bytes::{Buf, Bytes, BytesMut};

/// The frames for one write. Large parts of them stay in their buffers until they are encrypted.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    /// One pair for each large part: the small frames that precede it, and the part itself.
    pieces: Vec<(Bytes, Bytes)>,
    pieces_size: usize,
    /// The end of the batch, to which small frames are appended.
    pub(crate) tail: BytesMut,
}

impl Batch {
    /// Appends bytes without a copy.
    pub(crate) fn put_shared(&mut self, bytes: Bytes) {
        self.pieces_size += self.tail.len() + bytes.len();
        self.pieces.push((self.tail.split().freeze(), bytes));
    }

    /// Moves `frames` to the end of the batch.
    pub(crate) fn append(&mut self, frames: &mut BytesMut) {
        if frames.len() > 8 << 10 {
            self.put_shared(frames.split().freeze());
        } else {
            self.tail.extend_from_slice(frames);
            frames.clear();
        }
    }

    /// Empties the batch, and returns its bytes in pieces that usually end at a frame boundary.
    /// Encrypting each piece separately saves the reader from joining records.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = impl Buf> {
        self.pieces_size = 0;
        let last = (self.tail.split().freeze(), Bytes::new());
        self.pieces
            .drain(..)
            .chain([last])
            .map(|(frames, shared)| frames.chain(shared))
    }

    pub(crate) fn size(&self) -> usize {
        self.pieces_size + self.tail.len()
    }
}

/// Appends bytes in steps of 2 KiB. For larger copies, glibc uses `rep movsb`, which is much
/// slower on some AMD processors if the alignments of source and destination differ by only a few
/// bytes, such as the size of a header.
pub(crate) fn put_large(out: &mut BytesMut, mut bytes: impl Buf) {
    while bytes.has_remaining() {
        let size = bytes.chunk().len().min(2 << 10);
        out.extend_from_slice(&bytes.chunk()[..size]);
        bytes.advance(size);
    }
}
