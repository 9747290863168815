//! Pure: `KeyPattern`, the key of a receiver or a sender in a filter.

use std::fmt;

use bytes::Bytes;
use noex_core::id::EncodedKey;
use noex_core::key::KeyCodec;
use serde_json::Value;

use super::message_ref::bytes_of;

/// A key as a program or a person has given it. This is not part of the public API.
#[derive(Debug, Clone)]
pub struct KeyPattern {
    /// The stored keys that it stands for, the most likely one first.
    pub(super) readings: Vec<EncodedKey>,
    text: String,
    /// How a tool prints keys. A key such as a UUID can only be recognized by its printed form.
    print: Option<fn(&EncodedKey) -> String>,
}

impl KeyPattern {
    /// Matches the key that `text` is as JSON, the text itself, the bytes of a UUID, and the keys
    /// that `print` turns into it.
    #[must_use]
    pub fn written(text: &str, print: fn(&EncodedKey) -> String) -> Self {
        let mut values = Vec::from_iter(serde_json::from_str::<Value>(text));
        values.push(text.into());
        // A value that can't be a key matches nothing.
        let readings = values
            .iter()
            .flat_map(|value| KeyCodec::UNTYPED.encode(value));
        let bytes = bytes_in(text).and_then(|bytes| KeyCodec::UNTYPED.encode(&bytes).ok());
        Self {
            readings: readings.chain(bytes).collect(),
            text: text.into(),
            print: Some(print),
        }
    }

    /// Returns the stored keys that it can stand for.
    #[must_use]
    pub fn readings(&self) -> &[EncodedKey] {
        &self.readings
    }

    pub(super) fn exact(key: EncodedKey) -> Self {
        Self {
            text: format!("{key:?}"),
            readings: vec![key],
            print: None,
        }
    }

    pub(super) const fn is_exact(&self) -> bool {
        self.print.is_none()
    }

    pub(super) fn matches(&self, key: &EncodedKey) -> bool {
        self.readings.contains(key) || self.print.is_some_and(|print| print(key) == self.text)
    }
}

impl fmt::Display for KeyPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Reads a UUID, or bytes that are written like `0x01ff`.
fn bytes_in(text: &str) -> Option<Bytes> {
    let groups = Vec::from_iter(text.split('-').map(str::len));
    let hex = match text.strip_prefix("0x") {
        Some(hex) => hex.to_owned(),
        None if groups == [8, 4, 4, 4, 12] => text.replace('-', ""),
        None => return None,
    };
    bytes_of(&hex).map(Into::into)
}
