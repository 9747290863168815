//! Pure: how the dashboard refers to a stored key.

use noex_core::id::EncodedKey;
use serde_json::{Value, json};

/// Returns what a link to the page of a server needs.
pub(crate) fn address(kind: &str, key: &EncodedKey) -> Value {
    json!({ "kind": kind, "id": id_of(key), "key": format!("{key:?}") })
}

pub(crate) fn id_of(key: &EncodedKey) -> String {
    Vec::from_iter(key.0.iter().map(u8::to_string)).join("-")
}

/// Converts the id of a row to its key. An id is the bytes of the encoded key, in decimal and
/// separated by `-`.
pub(crate) fn key_of(id: &str) -> EncodedKey {
    EncodedKey(id.split('-').flat_map(str::parse::<u8>).collect())
}
