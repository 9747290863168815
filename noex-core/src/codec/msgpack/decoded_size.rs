//! Pure: estimates the memory of a value from its encoding.

use super::token::{Reader, Token};

/// Returns a high estimate of the heap that these bytes take when they are decoded. It covers
/// `serde_json::Value`, whose smallest object is a tree node of more than 600 bytes.
#[must_use]
pub fn decoded_size(bytes: &[u8]) -> usize {
    let size_of_token = |token| match token {
        Token::Map(_) => 768,
        Token::Nil | Token::Text(_) | Token::Bytes(_) | Token::Array(_) => 128,
        _number => 64,
    };
    let sizes = Reader::new(bytes).tokens().map(size_of_token);
    sizes.fold(bytes.len(), usize::saturating_add)
}
