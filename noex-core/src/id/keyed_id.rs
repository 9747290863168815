//! `KeyedId`: the protocol and the key of a keyed process.

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;
use smallvec::SmallVec;

use crate::call::CallError;
use crate::codec::decode_value;
use crate::key::{self, Tree};

/// Identifies a process that is addressed by a key, and started on first use.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[expect(
    clippy::exhaustive_structs,
    reason = "the wire format fixes the fields"
)]
pub struct KeyedId {
    /// The hash of the protocol name of the server type.
    pub protocol: u64,
    /// The group of keys to which the key belongs. The table of the protocol gives it its meaning.
    pub slot: u16,
    /// The key.
    pub key: EncodedKey,
}

impl KeyedId {
    /// The slot of the messages that are for a table itself, instead of one of its processes.
    #[doc(hidden)]
    pub const TABLE_SLOT: u16 = u16::MAX;

    /// The protocol of the one table that is not for a server type. Inspection does not list it.
    #[doc(hidden)]
    pub const UNLISTED_PROTOCOL: u64 = 0;
}

/// The key of a process in MessagePack. Short keys need no allocation.
#[derive(Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[expect(clippy::exhaustive_structs, reason = "a transparent wrapper")]
pub struct EncodedKey(pub SmallVec<[u8; 16]>);

impl EncodedKey {
    /// The maximum size of a key, in bytes.
    pub const SIZE_MAX: usize = 1_024;

    /// Returns the key as the `init` of its server gets it.
    ///
    /// # Errors
    /// [`CallError::Codec`] if the key is not a `K`.
    pub fn decode<K: Serialize + DeserializeOwned>(&self) -> Result<K, CallError> {
        key::decode(self)
    }
}

impl From<&[u8]> for EncodedKey {
    fn from(bytes: &[u8]) -> Self {
        Self(SmallVec::from_slice(bytes))
    }
}

/// Shows the key as a person would write it, such as `"ann"`, `["shop", 7]` or `Id(1)`. Text is
/// quoted and escaped.
impl fmt::Debug for EncodedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tree = decode_value(&self.0).unwrap_or_else(|_invalid| Tree::Bytes(self.0.to_vec()));
        write!(f, "{tree}")
    }
}
