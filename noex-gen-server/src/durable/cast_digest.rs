//! Pure: `CastDigest`, which tells whether two casts, or the arguments of two jobs, mean the same.

use noex_core::codec::canonical;
use serde::Serialize;

/// Unlike the stored bytes, this depends neither on the trace nor on the order in maps and sets.
pub type CastDigest = [u8; 32];

pub(super) fn digest_of(cast: &impl Serialize) -> CastDigest {
    // A value that can't be serialized fails its commit.
    let form = canonical(cast).unwrap_or_default();
    blake3::hash(&form).into()
}
