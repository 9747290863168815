//! Encodes the keys of keyed processes. This module is not part of the public API.
//!
//! Keys are compared by their bytes everywhere. So a key only gets bytes that `decode` turns into
//! an equal key, which rules out that two keys share them.
//!
//! A key gets the first of these forms that decodes to an equal key, and is refused if there is
//! none:
//!
//! 1. The compact form, which is MessagePack with structs as arrays. With the names of fields in
//!    all keys, stored states would not be found. `readings.rs` handles structs that have left out
//!    a field.
//! 2. The structs are written as maps, with the names of their fields.
//! 3. The key is written in the codec's marked form, as it would be for JSON.
//!
//! Equal keys must also get the same bytes, so noex normalizes a key as far as its `Eq` allows. It
//! replaces a zero or a NaN with the usual one, and sorts a collection, provided that the key stays
//! equal. Sorting is skipped if 64 decoded copies have the same order, as those of a `BTreeSet` do,
//! because stores already contain such keys.
//!
//! `Store::read` takes any value that serializes like the key. It decodes the value as the key's
//! type, which `#[noex::server]` supplies, and then follows the same steps.

mod encoding;
mod tree;
mod recorder;
mod readings;
mod key_codec;

pub use encoding::Compact;
pub use key_codec::KeyCodec;

pub(crate) use encoding::decode;
pub(crate) use tree::Tree;
