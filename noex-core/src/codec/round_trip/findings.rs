//! What the trial of a value that is to be stored has found, so that no decoding is repeated.

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};

use crate::codec::msgpack::form::Doubts;
use crate::codec::parts::Payload;

/// Hashes the states of one server to detect changes, and spares an unchanged state its trial.
///
/// Its key is random, so that an attacker can't craft two states with the same hash. All states
/// must have the same type.
#[derive(Debug, Default)]
pub struct StateHasher {
    key: RandomState,
    /// The hash of the bytes and the doubts of the last state that has passed the quick test. The
    /// result of that test depends on nothing else. The bytes alone are not enough, because
    /// `Some(None)` has those of `None`.
    passed: AtomicU64,
}

impl StateHasher {
    /// Returns the hash of an encoded state.
    #[must_use]
    pub fn hash(&self, bytes: &[u8]) -> u64 {
        self.key.hash_one(bytes)
    }
}

/// What is known about the bytes that were chosen for a value.
#[derive(Debug)]
pub(in crate::codec) struct Findings<'a> {
    hasher: Option<&'a StateHasher>,
    /// Set if the bytes have been hashed.
    pub(in crate::codec) hash: Option<u64>,
    /// Whether a whole copy has been decoded from the bytes.
    pub(in crate::codec) is_decoded: bool,
}

impl<'a> Findings<'a> {
    pub(in crate::codec) const fn new(hasher: Option<&'a StateHasher>) -> Self {
        Self {
            hasher,
            hash: None,
            is_decoded: false,
        }
    }

    /// Hashes the compact form. Returns `true` if it was the last one to pass the quick test.
    pub(super) fn has_passed(&mut self, compact: &mut Payload, doubts: Doubts) -> bool {
        let Some(hasher) = self.hasher else {
            return false;
        };
        let hash = hasher.hash(compact.join());
        self.hash = Some(hash);
        hasher.passed.load(Ordering::Relaxed) == hasher.key.hash_one((hash, doubts))
    }

    /// Records that the compact form has passed the quick test.
    pub(super) fn handle_passed(&mut self, doubts: Doubts, is_decoded: bool) {
        self.is_decoded = is_decoded;
        if let Some(hasher) = self.hasher
            && let Some(hash) = self.hash
        {
            let passed = hasher.key.hash_one((hash, doubts));
            hasher.passed.store(passed, Ordering::Relaxed);
        }
    }
}
