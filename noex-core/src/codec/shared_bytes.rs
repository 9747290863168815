//! `Bytes`: bytes that are not copied when their message is encoded or decoded.

use std::fmt;
use std::ops::{Deref, DerefMut, RangeBounds};

use serde::de::value::SeqAccessDeserializer;
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::parts::{SERIALIZING, SHARED_SIZE_MIN};
use super::scope::slice_of_source;

/// A byte buffer for large messages. Cheap to clone.
///
/// Values of 32 KiB or more are not copied when their message is encoded for another node. The
/// receiver gets a slice of the received message. If the value is less than a quarter of that
/// message, it is copied instead, because a small slice would keep a large buffer alive.
///
/// This type wraps [`bytes::Bytes`]. It is encoded in the same way as `bytes::Bytes` and `Vec<u8>`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[expect(clippy::exhaustive_structs, reason = "a transparent wrapper")]
pub struct Bytes(pub bytes::Bytes);

impl Bytes {
    /// Creates an empty `Bytes`.
    #[must_use]
    pub const fn new() -> Self {
        Self::from_static(&[])
    }

    /// Creates a `Bytes` from a static slice, without copying it.
    #[must_use]
    pub const fn from_static(bytes: &'static [u8]) -> Self {
        Self(bytes::Bytes::from_static(bytes))
    }

    /// Returns a subslice, without copying.
    #[must_use]
    pub fn slice(&self, range: impl RangeBounds<usize>) -> Self {
        Self(self.0.slice(range))
    }

    /// Creates a `Bytes` by copying a slice.
    #[must_use]
    pub fn copy_from_slice(bytes: &[u8]) -> Self {
        Self(bytes::Bytes::copy_from_slice(bytes))
    }
}

impl<T> From<T> for Bytes
where
    bytes::Bytes: From<T>,
{
    fn from(bytes: T) -> Self {
        Self(bytes.into())
    }
}

impl Deref for Bytes {
    type Target = bytes::Bytes;

    fn deref(&self) -> &bytes::Bytes {
        &self.0
    }
}

impl DerefMut for Bytes {
    fn deref_mut(&mut self) -> &mut bytes::Bytes {
        &mut self.0
    }
}

impl AsRef<[u8]> for Bytes {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.len() < SHARED_SIZE_MIN {
            return serializer.serialize_bytes(self);
        }
        SERIALIZING.set(Some(self.0.clone()));
        let serialized = serializer.serialize_bytes(self);
        SERIALIZING.set(None);
        serialized
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_bytes(BytesVisitor)
    }
}

struct BytesVisitor;

impl<'de> Visitor<'de> for BytesVisitor {
    type Value = Bytes;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bytes")
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Bytes, E> {
        if bytes.len() >= SHARED_SIZE_MIN
            && let Some(slice) = slice_of_source(bytes)
        {
            return Ok(Bytes(slice));
        }
        Ok(Bytes::copy_from_slice(bytes))
    }

    fn visit_str<E>(self, text: &str) -> Result<Bytes, E> {
        Ok(Bytes::copy_from_slice(text.as_bytes()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, bytes: A) -> Result<Bytes, A::Error> {
        Vec::<u8>::deserialize(SeqAccessDeserializer::new(bytes)).map(Bytes::from)
    }
}

#[cfg(all(test, not(noex_loom)))]
mod tests {
    use super::*;
    use crate::LocalNode;
    use crate::codec::{Payload, decode, encode, encode_value};

    #[tokio::test]
    async fn large_bytes_share_memory_with_their_payload_unless_they_are_a_small_part_of_it() {
        let node = LocalNode::start("a@localhost:1".parse().unwrap());
        let value =
            [(1, 10), (2, 1 << 20), (3, 40_000)].map(|(byte, size)| Bytes::from(vec![byte; size]));
        let (payload, _) = encode(&node, node.creation(), &value).unwrap();
        let (_, parts) = payload.parts();
        let is_part = |bytes: &Bytes| parts.iter().any(|part| part.as_ptr() == bytes.as_ptr());
        assert_eq!(value.each_ref().map(is_part), [false, true, true]);
        let received = payload.into_bytes();
        assert!(received == encode_value(&value.each_ref().map(|bytes| bytes.to_vec())).unwrap());
        let decoded: [Bytes; 3] = decode(&Payload::from(received.clone()), &mut []).unwrap();
        assert!(decoded == value);
        let is_slice = |bytes: Bytes| received.as_ptr_range().contains(&bytes.as_ptr());
        assert_eq!(decoded.map(is_slice), [false, true, false]);
    }
}
