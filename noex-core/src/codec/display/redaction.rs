//! Pure: keeps values out of the texts of errors, which reach logs and callers.

use serde::de::Unexpected;

use crate::codec::msgpack::token::{Position, Reader, Token};

/// A longer message is left out, because each token of the value is searched in it.
const MESSAGE_SIZE_MAX: usize = 4_096;

/// A shorter value is only hidden where it is a word of its own.
const DISTINCT_SIZE_MIN: usize = 4;

/// Returns what kind of value was found, without the value.
pub(in crate::codec) fn kind_of(found: Unexpected<'_>) -> Unexpected<'_> {
    Unexpected::Other(match found {
        Unexpected::Bool(_) => "boolean",
        Unexpected::Signed(..0) => "negative integer",
        Unexpected::Signed(_) | Unexpected::Unsigned(_) => "integer",
        Unexpected::Float(_) => "floating point",
        Unexpected::Char(_) => "character",
        Unexpected::Str(_) => "string",
        // serde quotes a number of 128 bits in this way.
        Unexpected::Other(text) if let Some((kind, _value)) = text.split_once(" `") => kind,
        without_value => return without_value,
    })
}

/// Whether a key is more likely the name of a field than data, such as an id or an address.
pub(in crate::codec) fn looks_like_field(key: &str) -> bool {
    key.chars()
        .all(|letter| letter.is_ascii_alphabetic() || "-_".contains(letter))
}

/// Replaces each text and number of the value at `start` with `…`, wherever `message` quotes it.
pub(in crate::codec) fn redact(message: &str, mut input: Reader<'_>, start: Position) -> String {
    if message.len() > MESSAGE_SIZE_MAX {
        return "refused by its type, with a message that is too long to show".to_owned();
    }
    while input.position() != start && input.token().is_ok() {}

    // One value can contain another, so nothing is replaced before all are found.
    let mut hidden = vec![false; message.len()];
    let mut left = 1_u64;
    while left > 0
        && let Ok(token) = input.token()
    {
        left = (left - 1).saturating_add(token.children());
        for value in spellings(token) {
            mark(message, &value, &mut hidden);
        }
    }

    let mut redacted = String::new();
    for (index, letter) in message.char_indices() {
        if !hidden[index] {
            redacted.push(letter);
        } else if !redacted.ends_with('…') {
            redacted.push('…');
        }
    }
    redacted
}

/// Returns how `Display` and `Debug` write the token.
fn spellings(token: Token<'_>) -> Vec<String> {
    match token {
        Token::Text(bytes) | Token::Bytes(bytes)
            if (1..=MESSAGE_SIZE_MAX).contains(&bytes.len()) =>
        {
            let text = String::from_utf8_lossy(bytes);
            vec![format!("{bytes:?}"), format!("{text:?}"), text.into_owned()]
        }
        Token::F32(number) => vec![number.to_string()],
        Token::F64(number) => vec![number.to_string()],
        _ if let Some(number) = token.integer() => vec![number.to_string()],
        _ => Vec::new(),
    }
}

fn mark(message: &str, value: &str, hidden: &mut [bool]) {
    for (start, _) in message.match_indices(value) {
        let end = start + value.len();
        let is_within_word = message[..start].ends_with(char::is_alphanumeric)
            || message[end..].starts_with(char::is_alphanumeric);
        if value.len() >= DISTINCT_SIZE_MIN || !is_within_word {
            hidden[start..end].fill(true);
        }
    }
}
