//! Pure: `Inbox`, which accepts each batch of one other node once, and joins the parts of values.

use std::mem;

use bytes::Bytes;

use super::message::{Answer, Batch, Behind};

#[derive(Debug, Default)]
pub(super) struct Inbox {
    last_batch: u64,
    last_probe: u64,
    owes_answer: bool,
    /// The first bytes of the next value.
    parts: Vec<u8>,
}

impl Inbox {
    /// Returns `false` for a repeated batch, and for one that follows a lost batch.
    pub(super) const fn accept(&mut self, batch: &Batch) -> bool {
        self.owes_answer = true;
        if batch.number <= self.last_batch || batch.after > self.last_batch {
            return false;
        }
        self.last_batch = batch.number;
        true
    }

    pub(super) const fn handle_probe(&mut self, number: u64) {
        self.owes_answer = true;
        self.last_probe = number;
    }

    /// Returns `false` if an earlier part is missing, or the value gets larger than `size_max`.
    pub(super) fn add_part(&mut self, offset: usize, bytes: &[u8], size_max: usize) -> bool {
        if offset == 0 {
            self.drop_parts();
        }
        if offset != self.parts.len() || offset + bytes.len() > size_max {
            self.drop_parts();
            return false;
        }
        self.parts.extend_from_slice(bytes);
        true
    }

    /// Returns all bytes of the value that ends with `last`, unless a part was dropped.
    pub(super) fn join(&mut self, offset: usize, last: Bytes, size_max: usize) -> Option<Bytes> {
        if offset == 0 {
            Some(last)
        } else if self.add_part(offset, &last, size_max) {
            Some(mem::take(&mut self.parts).into_boxed_slice().into())
        } else {
            None
        }
    }

    pub(super) fn drop_parts(&mut self) {
        self.parts = Vec::new();
    }

    pub(super) fn poll_answer(&mut self) -> Option<Answer> {
        if !mem::take(&mut self.owes_answer) {
            return None;
        }
        Some(Answer {
            batch: self.last_batch,
            probe: self.last_probe,
            behind: Behind::default(),
        })
    }
}
