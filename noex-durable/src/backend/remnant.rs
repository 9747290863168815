//! Pure: the key of a *remnant*, which is all that a store keeps of a deleted log for good. This is
//! a stored format.
//!
//! A remnant is a trim under a hash of the server's key. A commit that deletes a state and trims its
//! log also raises its remnant to that number. No purge removes it.
//!
//! # Rejected alternatives
//!
//! - A minimum entry number for each type, or for each bucket of keys. A new key's log would start
//!   at a number that depends on other keys, and its followers would get an error.
//! - Numbers from a clock, or with the entity's incarnation in their high bits. No log would start
//!   at 1, and browsers round numbers above 2⁵³.
//! - Keeping the trim row. The key of an erased person would stay in the store.
//! - Remnants that expire. The same entries would be skipped, only later.

use super::interface::Key;
use super::layouts::{byte, remnant_layout};

/// Nil in MessagePack. The key of a server is one value, so it has no bytes after this one.
const PREFIX: u8 = byte(remnant_layout!(hex_prefix));

const HASH_BYTES: usize = remnant_layout!(size) - 1;

impl Key {
    /// Returns the key of the remnant of this server's log. It has the same kind.
    #[must_use]
    pub fn remnant(&self) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(self.kind.as_bytes()).update(&[0xff]);
        let hash = hasher.update(&self.key.0).finalize();
        let mut bytes = [PREFIX; 1 + HASH_BYTES];
        bytes[1..].copy_from_slice(&hash.as_bytes()[..HASH_BYTES]);
        Self::new(self.kind.clone(), bytes[..].into())
    }

    /// Returns `true` if this is the key of a remnant.
    #[must_use]
    pub fn is_remnant(&self) -> bool {
        self.key.0.len() == 1 + HASH_BYTES && self.key.0[0] == PREFIX
    }
}
