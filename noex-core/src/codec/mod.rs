//! The payload codec, which encodes messages for other nodes.

mod node_local;
mod payload;

pub use node_local::NodeLocal;
pub use payload::{Wire, decode_value, encode, encode_value};

pub(crate) use payload::{decode, destination, export, import, keep_dropped};
