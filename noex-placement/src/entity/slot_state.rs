//! Pure: `SlotState`, the states of the entities of a slot that moves to another host.

use bytes::Bytes;
use noex_core::codec::{decode_value, encode_value};
use noex_core::id::EncodedKey;
use noex_core::process::Contained;
use noex_core::{CallError, Pid};
use noex_gen_server::moving::decode_state;
use serde::{Deserialize, Serialize};

use super::Entity;
use super::life::Origin;
use crate::host::Decoded;

/// The state that is sent when a slot moves to another host: the key and state of each entity.
pub(super) type SlotState = Vec<(Bytes, EntityState)>;

#[derive(Serialize, Deserialize)]
pub(super) enum EntityState {
    Encoded(Bytes),
    /// The entity is still busy. Contains the pid of the keeper, the process from which the state
    /// can be fetched later.
    Late(Pid),
}

/// Returns no bytes if the slot has no states.
pub(super) fn encode(states: &SlotState) -> Bytes {
    if states.is_empty() {
        return Bytes::new();
    }
    encode_value(states).expect("plain data can be encoded")
}

/// Decodes as many states as possible, into a list of keys with their [`Origin`].
pub(super) fn decode<E: Entity>(state: &[u8]) -> Decoded {
    let mut errors = Vec::new();
    let entities = decode_value::<SlotState>(state).map_err(|error| errors.push(error));
    let decode = |(key, state): (Bytes, EntityState)| {
        let origin = match state {
            EntityState::Encoded(bytes) => decode_state::<E>(&bytes)
                .map(Contained::new)
                .map(Origin::Moved),
            EntityState::Late(keeper) => Ok(Origin::Late(keeper)),
        };
        let key = EncodedKey::from(&*key);
        let with_key = |error| match error {
            CallError::Codec(text) => CallError::Codec(format!("key {key:?}: {text}").into()),
            other => other,
        };
        let origin = origin.map_err(|error| errors.push(with_key(error))).ok()?;
        Some((key, origin))
    };
    let moved: Vec<_> = entities.into_iter().flatten().filter_map(decode).collect();
    Decoded {
        state: Some(Box::new(moved)),
        errors,
    }
}

/// Returns the keepers of the states that are late.
pub(super) fn keepers(state: &[u8]) -> impl Iterator<Item = Pid> {
    let states = decode_value::<SlotState>(state).into_iter().flatten();
    states.filter_map(|(_, state)| match state {
        EntityState::Encoded(_) => None,
        EntityState::Late(keeper) => Some(keeper),
    })
}
