//! Encodes keys, and finds their slots.

use std::any::{Any, TypeId};
use std::cell::RefCell;
use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use noex_core::id::{EncodedKey, KeyedId};
use noex_core::key::{Compact, KeyCodec};
use noex_core::process::Contained;
use noex_core::{CallError, Wire};
use serde::Serialize;

use crate::key_slot::slot_of;

/// The number of entries in each of a thread's caches of keys.
const CACHE_SIZE: usize = 256;

/// A value that has the same encoding as a key of type `K`: the key itself, a reference to the key,
/// or a `&str` if `K` is `String`.
#[diagnostic::on_unimplemented(message = "the key of this entity is a `{K}`, not a `{Self}`")]
pub trait AsKey<K>: Serialize {
    /// Returns the key, if `value` is one or refers to one.
    #[doc(hidden)]
    fn key_in(_value: &Self) -> Option<&K> {
        None
    }
}

impl<K: Serialize> AsKey<K> for K {
    fn key_in(value: &K) -> Option<&K> {
        Some(value)
    }
}

impl<K: Serialize> AsKey<K> for &K {
    fn key_in(value: &Self) -> Option<&K> {
        Some(*value)
    }
}

impl AsKey<String> for &str {}

/// Returns the id of the entity with this key.
#[inline]
pub(crate) fn id_of<K, A>(protocol: u64, value: &A) -> Result<KeyedId, CallError>
where
    K: Wire + Eq,
    A: AsKey<K>,
{
    if is_scalar::<K>() {
        return Ok(id_of_encoded(protocol, Compact::of_scalar(value)?));
    }
    let compact = Compact::of(value)?;
    let (key, slot) = match A::key_in(value) {
        Some(key) => settle(key, compact)?,
        None if compact.is_plain => return Ok(id_of_encoded(protocol, compact.bytes)),
        None => return Ok(id_of_encoded(protocol, KeyCodec::of::<K>().encode(value)?)),
    };
    Ok(KeyedId {
        protocol,
        slot,
        key,
    })
}

/// Returns the id of the entity whose key has these bytes.
#[inline]
pub(crate) fn id_of_encoded(protocol: u64, key: EncodedKey) -> KeyedId {
    let slot = cached_slot_of(&key.0);
    KeyedId {
        protocol,
        slot,
        key,
    }
}

/// Whether each `K` is known to come back equal. The compiler reduces this to a constant.
#[cfg_attr(not(debug_assertions), inline(always))]
fn is_scalar<K: 'static>() -> bool {
    macro_rules! is_any_of {
        ($($type:ty)*) => { $(TypeId::of::<K>() == TypeId::of::<$type>())||* };
    }
    is_any_of!(String u8 u16 u32 u64 u128 usize i8 i16 i32 i64 i128 isize)
}

/// A key that is known to come back equal.
struct Settled {
    compact: Vec<u8>,
    copy: Contained<Box<dyn Any>>,
    /// The final bytes, if they are not the compact ones.
    other: Option<EncodedKey>,
    slot: u16,
}

/// Returns the final bytes and the slot of a key. Recently used keys are compared with their copies
/// instead of being decoded again.
#[inline]
fn settle<K: Wire + Eq>(key: &K, compact: Compact) -> Result<(EncodedKey, u16), CallError> {
    thread_local! {
        static CACHE: Box<[RefCell<Option<Settled>>]> =
            (0..CACHE_SIZE).map(|_| RefCell::new(None)).collect();
    }

    let index = cache_index(&compact.bytes.0);
    // The cache is skipped while the thread exits, or if the code of the key itself uses it.
    let cached = CACHE.try_with(|cache| {
        let entry = cache[index].try_borrow().ok()?;
        let entry = entry.as_ref()?;
        let is_same = entry.compact == *compact.bytes.0 && entry.copy.downcast_ref() == Some(key);
        if is_same {
            Some((entry.other.clone(), entry.slot))
        } else {
            None
        }
    });
    if let Ok(Some((other, slot))) = cached {
        return Ok((other.unwrap_or(compact.bytes), slot));
    }

    let (bytes, copy) = compact.settle(key)?;
    let slot = slot_of(&bytes.0);
    let _skipped = CACHE.try_with(|cache| {
        if let Ok(mut entry) = cache[index].try_borrow_mut() {
            let mut buffer = match entry.take() {
                Some(old) => old.compact,
                None => Vec::new(),
            };
            compact.bytes.0[..].clone_into(&mut buffer);
            let other = if bytes == compact.bytes {
                None
            } else {
                Some(bytes.clone())
            };
            *entry = Some(Settled {
                compact: buffer,
                copy: Contained::new(Box::new(copy)),
                other,
                slot,
            });
        }
    });
    Ok((bytes, slot))
}

/// Like [`slot_of`], but caches the slots of recently used keys. Computing the BLAKE3 hash every
/// time would be a large part of the cost of a call to a busy entity.
#[inline]
fn cached_slot_of(key: &[u8]) -> u16 {
    thread_local! {
        // An encoded key is never empty, so no key matches an unused entry.
        static CACHE: RefCell<Vec<(Vec<u8>, u16)>> = vec![(Vec::new(), 0); CACHE_SIZE].into();
    }
    let index = cache_index(key);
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

#[inline]
fn cache_index(key: &[u8]) -> usize {
    FixedState::default().hash_one(key) as usize % CACHE_SIZE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slot_of_a_key_never_changes() {
        // The number 0 is encoded as one zero byte. According to the published BLAKE3 test vectors,
        // the hash of this input starts with 2d3a.
        assert_eq!(id_of::<u64, _>(1, &0).unwrap().slot, 0x3a2d % 1_024);
        for _cached in 0..2 {
            let id = id_of::<Option<u64>, _>(1, &Some(0));
            assert_eq!(id.unwrap().slot, 0x3a2d % 1_024);
        }
    }
}
