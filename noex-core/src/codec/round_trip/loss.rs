//! Pure: measures how much of a value is missing in a copy of it.

use std::hash::{BuildHasher, Hash, Hasher};
use std::mem::discriminant;

use foldhash::fast::FixedState;

use crate::codec::msgpack::token::{Reader, Token};

/// How much of a string is compared. A wrong reading changes the kind of a string, not its content.
const COMPARED_SIZE_MAX: usize = 64;

/// Returns the number of tokens of `original` that `copy` does not have.
pub(in crate::codec) fn lost_tokens(original: Reader<'_>, copy: Reader<'_>) -> usize {
    let (lost, _added) = compare(original, copy);
    lost
}

/// Returns the number of tokens that only one of the two has.
pub(super) fn changed_tokens(original: Reader<'_>, copy: Reader<'_>) -> usize {
    let (lost, added) = compare(original, copy);
    lost + added
}

/// Counts the lost and the added tokens. Their order does not matter, because that of a hash map
/// changes.
fn compare(original: Reader<'_>, copy: Reader<'_>) -> (usize, usize) {
    if original.has_same_bytes(&copy) || original.tokens().eq(copy.tokens()) {
        return (0, 0);
    }
    let original = sorted_hashes(original);
    let copy = sorted_hashes(copy);
    let original_len = original.len();
    let copy_len = copy.len();
    let mut copy = copy.iter().peekable();
    let is_lost = |hash: &u64| {
        while copy.next_if(|other| *other < hash).is_some() {}
        copy.next_if_eq(&hash).is_none()
    };
    let lost = original.into_iter().filter(is_lost).count();
    (lost, copy_len + lost - original_len)
}

/// Leaves out the sizes of maps, so that a field that only the copy has does not count as a loss.
fn sorted_hashes(input: Reader<'_>) -> Vec<u64> {
    let mut hashes: Vec<u64> = input
        .tokens()
        .filter(|token| !matches!(token, Token::Map(1..)))
        .map(hash)
        .collect();
    hashes.sort_unstable();
    hashes
}

#[inline]
fn hash(token: Token<'_>) -> u64 {
    let mut hasher = FixedState::default().build_hasher();
    discriminant(&token).hash(&mut hasher);
    match token {
        Token::Bool(value) => value.hash(&mut hasher),
        Token::F32(value) => value.to_bits().hash(&mut hasher),
        Token::F64(value) => value.to_bits().hash(&mut hasher),
        Token::Text(bytes) | Token::Bytes(bytes) | Token::Extension(_, bytes) => {
            (bytes.len(), &bytes[..bytes.len().min(COMPARED_SIZE_MAX)]).hash(&mut hasher);
        }
        _ => (token.integer(), token.children()).hash(&mut hasher),
    }
    hasher.finish()
}
