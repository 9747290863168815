//! Encodes the keys of keyed processes. This module is not part of the public API.
//!
//! Keys are compared by their bytes everywhere. So a key only gets bytes that `decode` turns
//! into an equal key, which rules out that two keys share them. `docs/design/entities.md` has the
//! reasons for the forms.

mod encoding;
mod tree;
mod recorder;
mod readings;
mod key_codec;

pub use encoding::Compact;
pub use key_codec::KeyCodec;

pub(crate) use encoding::decode;
pub(crate) use tree::Tree;
