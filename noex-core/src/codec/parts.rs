//! `Payload`: an encoded value, which can share memory with the `Bytes` in it.

use std::cell::Cell;
use std::io::{self, Write};

use bytes::Bytes;

/// Smaller [`Bytes`](super::Bytes) are copied into the payload, because that is faster.
pub(super) const SHARED_SIZE_MIN: usize = 32 << 10;

thread_local! {
    /// The large `Bytes` that this thread is serializing. A serializer only sees a slice.
    pub(super) static SERIALIZING: Cell<Option<Bytes>> = const { Cell::new(None) };
}

/// An encoded message or reply. Each large [`Bytes`](super::Bytes) in it is a part of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Payload(Parts);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Parts {
    One(Bytes),
    Many(Vec<Bytes>),
}

impl Payload {
    /// Returns the size in bytes.
    #[must_use]
    #[inline]
    pub fn size(&self) -> usize {
        self.parts().iter().map(Bytes::len).sum()
    }

    /// Returns the parts in their order.
    #[must_use]
    #[inline]
    pub fn parts(&self) -> &[Bytes] {
        match &self.0 {
            Parts::One(part) => std::slice::from_ref(part),
            Parts::Many(parts) => parts,
        }
    }

    /// Returns all bytes. They are only copied if there are several parts.
    #[must_use]
    #[inline]
    pub fn into_bytes(self) -> Bytes {
        match self.0 {
            Parts::One(part) => part,
            Parts::Many(parts) => parts.concat().into(),
        }
    }
}

impl From<Bytes> for Payload {
    #[inline]
    fn from(bytes: Bytes) -> Self {
        Self(Parts::One(bytes))
    }
}

/// Collects the output of the serializer.
pub(super) struct PayloadWriter {
    earlier: Vec<Bytes>,
    last: Vec<u8>,
}

impl PayloadWriter {
    #[inline]
    pub(super) fn new() -> Self {
        Self {
            earlier: Vec::new(),
            last: Vec::with_capacity(64),
        }
    }

    #[inline]
    pub(super) fn finish(mut self) -> Payload {
        if self.earlier.is_empty() {
            return Payload(Parts::One(self.last.into()));
        }
        self.earlier.push(self.last.into());
        Payload(Parts::Many(self.earlier))
    }

    #[cold]
    fn write_large(&mut self, bytes: &[u8]) {
        match SERIALIZING.take().filter(|it| std::ptr::eq(&**it, bytes)) {
            Some(shared) => self
                .earlier
                .extend([std::mem::take(&mut self.last).into(), shared]),
            None => self.last.extend_from_slice(bytes),
        }
    }
}

impl Write for PayloadWriter {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if bytes.len() < SHARED_SIZE_MIN {
            self.last.extend_from_slice(bytes);
        } else {
            self.write_large(bytes);
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
