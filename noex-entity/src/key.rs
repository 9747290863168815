//! Encodes keys, and finds their slots.

use std::cell::RefCell;
use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use noex_core::CallError;
use noex_core::id::{EncodedKey, EntityId};
use serde::Serialize;

/// The number of slots of each entity type.
pub(crate) const SLOTS: u16 = 1_024;

/// The number of entries in each thread's cache of keys and their slots.
const CACHE_SIZE: usize = 256;

/// A value that is encoded like a key of type `K`: the key, a reference to it, or a `&str` for a
/// `String`.
#[diagnostic::on_unimplemented(message = "the key of this entity is a `{K}`, not a `{Self}`")]
pub trait AsKey<K>: Serialize {}

impl<K: Serialize> AsKey<K> for K {}
impl<K: Serialize> AsKey<K> for &K {}
impl AsKey<String> for &str {}

/// Encodes a key. Structs are encoded without the names of their fields, so that a renamed field
/// does not change the key.
#[inline]
pub(crate) fn encode(key: &impl Serialize) -> Result<EncodedKey, CallError> {
    let mut encoded = EncodedKey::default();
    match rmp_serde::encode::write(&mut encoded.0, key) {
        Ok(()) => Ok(encoded),
        Err(error) => Err(CallError::Codec(error.to_string().into())),
    }
}

/// Returns the id of the entity with this key.
#[inline]
pub(crate) fn id_of(protocol: u64, key: EncodedKey) -> Result<EntityId, CallError> {
    let (size, limit) = (key.0.len(), EncodedKey::SIZE_MAX);
    if size > limit {
        return Err(CallError::TooLarge { size, limit });
    }
    let slot = cached_slot_of(&key.0);
    Ok(EntityId {
        protocol,
        slot,
        key,
    })
}

/// Returns the BLAKE3 hash of a key, as a little-endian number, modulo [`SLOTS`].
fn slot_of(key: &[u8]) -> u16 {
    let [low, high, ..] = *blake3::hash(key).as_bytes();
    u16::from_le_bytes([low, high]) % SLOTS
}

/// Like [`slot_of`], but caches the slots of recently used keys. Computing the BLAKE3 hash every
/// time would make a call to a busy entity take a third longer.
#[inline]
fn cached_slot_of(key: &[u8]) -> u16 {
    thread_local! {
        // An encoded key is never empty, so no key matches an unused entry.
        static CACHE: RefCell<Vec<(Vec<u8>, u16)>> = vec![(Vec::new(), 0); CACHE_SIZE].into();
    }
    let index = FixedState::default().hash_one(key) as usize % CACHE_SIZE;
    let slot = CACHE.try_with(|cache| {
        let (cached, slot) = &mut cache.borrow_mut()[index];
        if cached != key {
            key.clone_into(cached);
            *slot = slot_of(key);
        }
        *slot
    });
    slot.unwrap_or_else(|_thread_exits| slot_of(key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slot_of_a_key_never_changes() {
        // The number 0 is encoded as one zero byte. According to the published BLAKE3 test vectors,
        // the hash of this input starts with 2d3a.
        assert_eq!(
            id_of(1, encode(&0_u64).unwrap()).unwrap().slot,
            0x3a2d % 1_024
        );
    }

    #[test]
    fn the_log_shows_strings_and_numbers_as_they_are() {
        assert_eq!(format!("{:?}", encode(&"a\n").unwrap()), r#""a\n""#);
        assert_eq!(format!("{:?}", encode(&-300).unwrap()), "-300");
        assert_eq!(format!("{:?}", encode(&("a", 1)).unwrap()), r#"["a", 1]"#);
    }
}
