//! `Payload`: an encoded value, which can share memory with the `Bytes` in it.

use std::cell::Cell;
use std::mem::take;

use bytes::Bytes;

use super::error::Error;
use super::large::{LARGE_SIZE, offer_tasks_if_large};
use super::msgpack::token::Reader;
use super::size_limit::{Excess, SizeLimit};

/// The minimum size at which [`Bytes`](super::Bytes) share their memory with the payload. Smaller
/// ones are copied, because that is faster.
pub(super) const SHARED_SIZE_MIN: usize = 32 << 10;

/// The default for the maximum size of a payload that is kept inline. Chosen so that `Payload`
/// has the size of four pointers.
const INLINE_SIZE: usize = 30;

/// The maximum capacity of the encoding buffer that a thread keeps for reuse.
const BUFFER_SIZE_MAX: usize = 16 << 10;

thread_local! {
    /// The large `Bytes` that this thread is serializing. The writer only receives a slice from the
    /// serializer, and uses this value to share the memory instead of copying it.
    pub(super) static SERIALIZING: Cell<Option<Bytes>> = const { Cell::new(None) };
    /// A reusable buffer for encoding, so that the payload of a small value needs at most one
    /// allocation.
    static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// An encoded message or reply. Each large [`Bytes`](super::Bytes) in it is kept as a separate
/// part, without being copied. Up to `INLINE` bytes are kept without an allocation.
#[derive(Debug, Clone)]
pub struct Payload<const INLINE: usize = INLINE_SIZE>(Parts<INLINE>);

#[derive(Debug, Clone)]
enum Parts<const INLINE: usize> {
    /// The length and the bytes of a small payload, kept without an allocation. Most calls and
    /// replies fit.
    Inline(u8, [u8; INLINE]),
    Copied(Box<[u8]>),
    Shared(Vec<Bytes>),
}

impl Payload {
    /// Creates a payload by copying `bytes`. Meant for small payloads.
    #[must_use]
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub fn copy_from_slice(bytes: &[u8]) -> Self {
        let mut payload = Self::EMPTY;
        payload.set(bytes);
        payload
    }
}

impl<const INLINE: usize> Payload<INLINE> {
    /// A payload without bytes.
    pub const EMPTY: Self = Self(Parts::Inline(0, [0; INLINE]));

    /// Converts to a payload with a different inline size.
    pub(crate) fn resize<const OTHER: usize>(self) -> Payload<OTHER> {
        let mut resized = Payload::EMPTY;
        match self.0 {
            Parts::Inline(size, bytes) => resized.set(&bytes[..usize::from(size)]),
            Parts::Copied(bytes) => resized.0 = Parts::Copied(bytes),
            Parts::Shared(parts) => resized.0 = Parts::Shared(parts),
        }
        resized
    }

    /// Replaces the content by a copy of `bytes`.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn set(&mut self, bytes: &[u8]) {
        const { assert!(INLINE <= u8::MAX as usize) };
        match &mut self.0 {
            Parts::Inline(size, inline) if bytes.len() <= INLINE => {
                inline[..bytes.len()].copy_from_slice(bytes);
                *size = bytes.len() as u8;
            }
            parts => *parts = Parts::Copied(bytes.into()),
        }
    }

    /// Makes one part of all parts, and returns it.
    pub(super) fn join(&mut self) -> &[u8] {
        if let Parts::Shared(parts) = &mut self.0
            && parts.len() > 1
        {
            *parts = vec![parts.concat().into()];
        }
        match self.parts() {
            (_, [only, ..]) => only,
            (copied, []) => copied,
        }
    }

    /// Returns the size in bytes.
    #[must_use]
    #[inline]
    pub fn size(&self) -> usize {
        let (copied, shared) = self.parts();
        copied.len() + shared.iter().map(Bytes::len).sum::<usize>()
    }

    /// Returns the content, either as one copied slice or as a list of shared parts. The other
    /// element of the pair is empty.
    #[must_use]
    #[inline]
    pub fn parts(&self) -> (&[u8], &[Bytes]) {
        match &self.0 {
            Parts::Inline(size, bytes) => (&bytes[..usize::from(*size)], &[]),
            Parts::Copied(bytes) => (bytes, &[]),
            Parts::Shared(parts) => (&[], parts),
        }
    }

    #[inline]
    pub(super) fn reader(&self) -> Reader<'_> {
        let (copied, shared) = self.parts();
        Reader::of_parts(copied, shared)
    }

    /// Returns all bytes. A large payload is only copied if it has several parts.
    #[must_use]
    pub fn into_bytes(self) -> Bytes {
        match self.0 {
            Parts::Inline(size, bytes) => Bytes::copy_from_slice(&bytes[..usize::from(size)]),
            Parts::Copied(bytes) => bytes.into(),
            Parts::Shared(mut parts) if parts.len() == 1 => parts.remove(0),
            Parts::Shared(parts) => parts.concat().into(),
        }
    }
}

impl From<Bytes> for Payload {
    fn from(bytes: Bytes) -> Self {
        Self(Parts::Shared(vec![bytes]))
    }
}

impl PartialEq for Payload {
    fn eq(&self, other: &Self) -> bool {
        self.clone().into_bytes() == other.clone().into_bytes()
    }
}

impl Eq for Payload {}

/// Collects the output of the serializer. Writing fails once the output is well over its limit,
/// which is only checked when the buffer grows or a part is shared.
pub(super) struct PayloadWriter {
    earlier: Vec<Bytes>,
    earlier_size: usize,
    last: Vec<u8>,
    limit: SizeLimit,
    /// Set if a write has failed. A `Serialize` can hide or replace the error itself.
    pub(super) excess: Option<Excess>,
}

impl PayloadWriter {
    #[inline]
    pub(super) fn new(limit: SizeLimit) -> Self {
        let mut last = BUFFER.try_with(Cell::take).unwrap_or_default();
        last.clear();
        Self {
            earlier: Vec::new(),
            earlier_size: 0,
            last,
            limit,
            excess: None,
        }
    }

    /// Replaces `payload` by the output.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn finish(&mut self, payload: &mut Payload) {
        if !self.earlier.is_empty() || self.last.capacity() > BUFFER_SIZE_MAX {
            self.earlier.push(take(&mut self.last).into());
            payload.0 = Parts::Shared(take(&mut self.earlier));
            return;
        }
        payload.set(&self.last);
        let _thread_exits = BUFFER.try_with(|buffer| buffer.set(take(&mut self.last)));
    }

    #[inline]
    pub(super) fn put(&mut self, bytes: &[u8]) -> Result<(), Error> {
        if bytes.len() >= SHARED_SIZE_MIN || bytes.len() > self.last.capacity() - self.last.len() {
            return self.put_large(bytes);
        }
        self.last.extend_from_slice(bytes);
        Ok(())
    }

    /// Like [`put`](Self::put). The bytes stay in registers, because no function takes their address.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn put_array<const N: usize>(&mut self, bytes: [u8; N]) -> Result<(), Error> {
        if N > self.last.capacity() - self.last.len() {
            self.grow(N)?;
        }
        self.last.extend_from_slice(&bytes);
        Ok(())
    }

    /// Appends about `len` bytes.
    #[inline]
    pub(super) fn extend(
        &mut self,
        len: usize,
        bytes: impl Iterator<Item = u8>,
    ) -> Result<(), Error> {
        if len > self.last.capacity() - self.last.len() {
            self.grow(len)?;
        }
        self.last.extend(bytes);
        Ok(())
    }

    /// Returns the output from `position` on. Shared parts in it are copied first.
    pub(super) fn since(&mut self, position: usize) -> &mut [u8] {
        if position < self.earlier_size {
            self.earlier.push(take(&mut self.last).into());
            self.last = take(&mut self.earlier).concat();
            self.earlier_size = 0;
        }
        &mut self.last[position - self.earlier_size..]
    }

    /// Discards the output from `position` on.
    pub(super) fn truncate(&mut self, position: usize) {
        let discarded = self.since(position).len();
        self.last.truncate(self.last.len() - discarded);
    }

    /// Returns the size of the output.
    #[inline]
    pub(super) const fn position(&self) -> usize {
        self.earlier_size + self.last.len()
    }

    /// Returns the output from `position` on, or nothing if that has a shared part.
    #[inline]
    pub(super) fn copied_since(&self, position: usize) -> &[u8] {
        let start = position.wrapping_sub(self.earlier_size);
        self.last.get(start..).unwrap_or_default()
    }

    /// The slow path of `put`, for bytes that are large enough to be shared or don't fit into the
    /// buffer.
    #[cold]
    fn put_large(&mut self, bytes: &[u8]) -> Result<(), Error> {
        if bytes.len() >= SHARED_SIZE_MIN
            && let Some(shared) = SERIALIZING.take()
            && std::ptr::eq(&*shared, bytes)
        {
            self.check_size(shared.len())?;
            self.earlier_size += self.last.len() + shared.len();
            self.earlier
                .extend([Bytes::copy_from_slice(&self.last), shared]);
            self.last.clear();
            return Ok(());
        }
        self.grow(bytes.len())?;
        self.last.extend_from_slice(bytes);
        Ok(())
    }

    #[cold]
    fn grow(&mut self, added: usize) -> Result<(), Error> {
        let capacity_max = self.check_size(added)? - self.earlier_size;
        // Shared parts don't count, because they are not copied and so cost no time.
        let copied = self.last.len() + added;
        if self.last.capacity() <= LARGE_SIZE {
            offer_tasks_if_large(copied);
        }
        // A write that crosses `LARGE_SIZE` or the limit must not fit into the buffer, so that it
        // gets here. `LARGE_SIZE` is a power of two.
        let capacity = copied.next_power_of_two().min(capacity_max);
        self.last.reserve_exact(capacity - self.last.len());
        Ok(())
    }

    /// See [`SizeLimit::check`].
    fn check_size(&mut self, added: usize) -> Result<usize, Error> {
        match self.limit.check(self.position().saturating_add(added)) {
            Ok(end) => Ok(end),
            Err(excess) => {
                self.excess = Some(excess);
                Err(Error::STOP)
            }
        }
    }
}
