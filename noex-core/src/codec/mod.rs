//! The payload codec, which encodes messages for other nodes.
//!
//! The format is MessagePack with named fields. Reply handles are sent next to the payload, in the
//! same frame.

mod node_local;
mod large;
mod parts;
mod payload;
mod shared_bytes;

pub use node_local::NodeLocal;
pub use parts::Payload;
pub use payload::{Wire, decode_value, encode, encode_into, encode_value};
pub use shared_bytes::Bytes;

pub(crate) use payload::{decode, destination, export, export_again, import, keep_dropped};
