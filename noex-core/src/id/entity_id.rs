//! `EntityId`: the type and the key of an entity.

use std::fmt;

use serde::Deserialize;
use smallvec::SmallVec;

/// Identifies an entity: a server that is addressed by a key, and started on first use.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[expect(
    clippy::exhaustive_structs,
    reason = "the wire format fixes the fields"
)]
pub struct EntityId {
    /// The hash of the protocol name of the server type.
    pub protocol: u64,
    /// The slot (shard) to which the key belongs. All entities of a slot run on the same node.
    pub slot: u16,
    /// The key.
    pub key: EncodedKey,
}

/// The key of an entity in MessagePack. Short keys need no allocation.
#[derive(Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[expect(clippy::exhaustive_structs, reason = "a transparent wrapper")]
pub struct EncodedKey(pub SmallVec<[u8; 16]>);

impl EncodedKey {
    /// The maximum size of a key, in bytes.
    pub const SIZE_MAX: usize = 1_024;
}

impl From<&[u8]> for EncodedKey {
    fn from(bytes: &[u8]) -> Self {
        Self(SmallVec::from_slice(bytes))
    }
}

/// Shows strings and integers by their value, and structs as lists. Other keys are shown as escaped
/// bytes.
impl fmt::Debug for EncodedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match crate::codec::decode_value::<Shown>(&self.0) {
            Ok(shown) => shown.fmt(f),
            Err(_other) => write!(f, "{}", self.0.escape_ascii()),
        }
    }
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Shown {
    Text(String),
    Unsigned(u64),
    Signed(i64),
    List(Vec<Self>),
}

impl fmt::Debug for Shown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => text.fmt(f),
            Self::Unsigned(number) => number.fmt(f),
            Self::Signed(number) => number.fmt(f),
            Self::List(parts) => parts.fmt(f),
        }
    }
}
