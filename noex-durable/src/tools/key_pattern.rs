//! Pure: `KeyPattern`, a key that a tool looks for.

use std::fmt;

use noex_core::id::EncodedKey;
use serde_json::Value;

use crate::backend::{Arrays, WrittenKey, json_of};

/// A key as a program or a person has given it. This is not part of the public API.
#[derive(Debug, Clone)]
pub struct KeyPattern {
    /// The stored keys that it stands for, the most likely one first.
    pub(super) readings: Vec<EncodedKey>,
    text: String,
    /// What the text says, unless a program has given the key.
    value: Option<Value>,
}

impl KeyPattern {
    /// Matches the keys that any tool prints as `text`. Text needs no quotes.
    #[must_use]
    pub fn written(text: &str) -> Self {
        Self {
            readings: readings(text, Arrays::Certain),
            text: text.into(),
            value: Some(serde_json::from_str(text).unwrap_or_else(|_not_json| text.into())),
        }
    }

    /// Like [`written`](Self::written), for the dashboard, which shows a key without a value as `None`.
    #[must_use]
    pub fn shown(text: &str) -> Self {
        let mut pattern = Self::written(text);
        if text == "None" {
            pattern.readings.extend(pattern.guesses());
        }
        pattern
    }

    /// Returns the stored keys that it can stand for.
    #[must_use]
    pub fn readings(&self) -> &[EncodedKey] {
        &self.readings
    }

    /// Returns the further keys that it can stand for, if it is a struct whose fields could be
    /// swapped. At most one of them is meant, so nothing may be changed for them.
    #[must_use]
    pub fn guesses(&self) -> Vec<EncodedKey> {
        let mut guesses = readings(&self.text, Arrays::Always);
        guesses.retain(|key| !self.readings.contains(key));
        guesses
    }

    /// Also recognizes the keys whose printed forms don't tell their bytes.
    #[must_use]
    pub fn matches(&self, key: &EncodedKey) -> bool {
        let is_debug = || self.text != "None" && format!("{key:?}") == self.text;
        let is_printed = |value: &Value| json_of(&key.0) == *value || is_debug();
        self.readings.contains(key) || self.value.as_ref().is_some_and(is_printed)
    }

    pub(super) fn exact(key: EncodedKey) -> Self {
        Self {
            text: format!("{key:?}"),
            readings: vec![key],
            value: None,
        }
    }

    pub(super) const fn is_exact(&self) -> bool {
        self.value.is_none()
    }
}

impl fmt::Display for KeyPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

fn readings(text: &str, arrays: Arrays) -> Vec<EncodedKey> {
    // An `Option<String>` can have the text `None`.
    let parsed = WrittenKey::parse(text).filter(|_| text != "None" || arrays == Arrays::Always);
    let forms = parsed.into_iter().chain([WrittenKey(text.into())]);
    let mut keys = Vec::new();
    for key in forms.flat_map(|form| form.readings(arrays)) {
        if !keys.contains(&key) {
            keys.push(key);
        }
    }
    keys
}
