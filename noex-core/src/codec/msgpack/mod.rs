//! Writes and reads serde's data model as MessagePack.

pub(super) mod limits;
pub(super) mod form;
pub(super) mod token;
pub(super) mod encoder;
mod only_byte;
pub(super) mod decoder;
pub(super) mod decoded_size;
