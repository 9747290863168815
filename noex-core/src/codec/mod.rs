//! The payload codec, which encodes messages for other nodes, and the states of servers.
//!
//! The format is MessagePack with named fields. Reply handles are sent next to the payload, in the
//! same frame. `docs/design/values.md` explains how values survive a round trip.

mod payload;
mod state;
mod erased;
#[doc(hidden)]
pub mod by_table;
mod node_local;
mod shared_bytes;
mod scope;
mod parts;
mod large;
mod limits;
mod form;
mod encoder;
mod only_byte;
mod token;
mod decoder;
mod decoded_size;
mod arguments;
mod dropped_arguments;
mod trial;
mod leads;
mod loss;
mod repair;
mod error;
mod path;
mod redaction;
mod untyped;
mod tree;
mod partners;
mod merge;
mod preserve;
mod collection;
mod digest;
mod canonical;
mod text;

pub use canonical::canonical;
#[doc(hidden)]
pub use decoded_size::decoded_size;
pub use digest::digest;
#[doc(hidden)]
pub use error::MISSING_FIELD_ADVICE;
pub use limits::DEPTH_MAX;
pub use node_local::NodeLocal;
pub use parts::Payload;
pub use payload::{Wire, decode_value, encode, encode_into, encode_value};
pub use preserve::{Preserved, preserve};
pub use shared_bytes::Bytes;
pub use state::{check_state, decode_state, encode_state};
#[doc(hidden)]
pub use text::text_of;
pub use tree::{Tree, with_field};
pub use untyped::{FromPart, Part, read_untyped};

pub(crate) use collection::Collection;
pub(crate) use payload::{announce_reply, decode};
pub(crate) use scope::{
    REPLY_HANDLE, destination, export, export_again, export_on_trial, import, is_trial,
    keep_dropped,
};
pub(crate) use token::MARK;
