//! `StateKey`: the values that identify a stored state.

use noex_core::id::EncodedKey;
use noex_core::key::KeyCodec;
use noex_gen_server::moving::cause_of;
use serde::Serialize;

use crate::backend::{StateInfo, StoreError};
use crate::messages::ServerId;

/// Identifies a stored state: the key of an entity, the name of a server, a `&StateInfo` or a
/// `&ServerId`. A `&StateInfo` or `&ServerId` works even if the stored key can no longer be
/// decoded.
pub trait StateKey {
    /// Returns the stored bytes of the key.
    #[doc(hidden)]
    fn encoded(&self, codec: KeyCodec) -> Result<EncodedKey, StoreError>;
}

impl<K: Serialize> StateKey for K {
    fn encoded(&self, codec: KeyCodec) -> Result<EncodedKey, StoreError> {
        codec
            .encode(self)
            .map_err(|error| StoreError::Codec(cause_of(&error)))
    }
}

impl StateKey for &StateInfo {
    fn encoded(&self, _codec: KeyCodec) -> Result<EncodedKey, StoreError> {
        Ok(self.key.clone())
    }
}

impl StateKey for &ServerId {
    fn encoded(&self, _codec: KeyCodec) -> Result<EncodedKey, StoreError> {
        Ok(self.key.clone())
    }
}
