//! `Payload`: an encoded value, which can share memory with the `Bytes` in it.

use std::cell::Cell;
use std::io::{self, Write};

use bytes::Bytes;

use super::large::{LARGE_SIZE, is_worker};

/// Smaller [`Bytes`](super::Bytes) are copied into the payload, because that is faster.
pub(super) const SHARED_SIZE_MIN: usize = 32 << 10;

/// The largest buffer that a thread keeps.
const BUFFER_SIZE_MAX: usize = 16 << 10;

thread_local! {
    /// The large `Bytes` that this thread is serializing. A serializer only sees a slice.
    pub(super) static SERIALIZING: Cell<Option<Bytes>> = const { Cell::new(None) };
    /// Small values are encoded here, so that their payloads need one allocation of the right size.
    static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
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
        match &self.0 {
            Parts::One(part) => part.len(),
            Parts::Many(parts) => parts.iter().map(Bytes::len).sum(),
        }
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
    #[inline(always)]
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

/// Collects the output of the serializer. On a worker thread, it stops at [`LARGE_SIZE`].
pub(super) struct PayloadWriter {
    earlier: Vec<Bytes>,
    last: Vec<u8>,
    /// The maximum size of `last`. Shared parts don't count, because they take no time.
    limit: usize,
    pub(super) has_stopped: bool,
}

impl PayloadWriter {
    #[inline]
    pub(super) fn new() -> Self {
        Self {
            earlier: Vec::new(),
            last: BUFFER.try_with(Cell::take).unwrap_or_default(),
            limit: LARGE_SIZE,
            has_stopped: false,
        }
    }

    /// Discards the output, and removes the limit.
    pub(super) fn restart(&mut self) {
        self.earlier.clear();
        self.last.clear();
        self.limit = usize::MAX;
    }

    #[inline(always)]
    pub(super) fn finish(mut self) -> Payload {
        let last = if self.last.capacity() > BUFFER_SIZE_MAX {
            self.last.into()
        } else {
            let copy = Bytes::copy_from_slice(&self.last);
            self.last.clear();
            let _thread_exits = BUFFER.try_with(|buffer| buffer.set(self.last));
            copy
        };
        if self.earlier.is_empty() {
            return Payload(Parts::One(last));
        }
        self.earlier.push(last);
        Payload(Parts::Many(self.earlier))
    }

    /// Writes bytes that may be shared, or for which the buffer has to grow.
    #[cold]
    fn write_large(&mut self, bytes: &[u8]) -> io::Result<()> {
        if bytes.len() >= SHARED_SIZE_MIN
            && let Some(shared) = SERIALIZING.take().filter(|it| std::ptr::eq(&**it, bytes))
        {
            self.limit = self.limit.saturating_sub(self.last.len());
            self.earlier
                .extend([Bytes::copy_from_slice(&self.last), shared]);
            self.last.clear();
            return Ok(());
        }
        let size = self.last.len() + bytes.len();
        if size > self.limit && is_worker() {
            self.has_stopped = true;
            return Err(io::ErrorKind::WouldBlock.into());
        }
        // The limit is a power of two as well, so the buffer is full when it is reached.
        self.last
            .reserve_exact(size.next_power_of_two() - self.last.len());
        self.last.extend_from_slice(bytes);
        Ok(())
    }
}

impl Write for PayloadWriter {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if bytes.len() >= SHARED_SIZE_MIN || bytes.len() > self.last.capacity() - self.last.len() {
            return self.write_large(bytes);
        }
        self.last.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
