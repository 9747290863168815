//! The payload codec, which encodes messages for other nodes, and the states of servers.
//!
//! The format is MessagePack with named fields. Reply handles are sent next to the payload, in the
//! same frame. `docs/design/values.md` explains how values survive a round trip.
//!
//! Only two files know about calls and nodes. `payload.rs` encodes messages, and no other file here
//! imports it. `scope.rs` is what a value can ask about the message that contains it.

mod value;
mod payload;
mod state;
mod erased;
#[doc(hidden)]
pub mod by_table;
mod node_local;
mod shared_bytes;
mod scope;
mod parts;
mod size_limit;
mod large;
mod error;
mod msgpack;
mod round_trip;
mod untyped;
mod tree;
mod preserve;
mod evolution;
#[doc(hidden)]
pub mod shape;
mod collection;
mod digest;
mod canonical;
mod display;

pub use canonical::canonical;
pub use digest::digest;
#[doc(hidden)]
pub use display::text::text_of;
#[doc(hidden)]
pub use error::MISSING_FIELD_ADVICE;
#[doc(hidden)]
pub use evolution::arguments::{StoredArgument, arguments_of};
#[doc(hidden)]
pub use evolution::carried::{Carried, FieldFate, Places, Unloaded};
#[doc(hidden)]
pub use msgpack::decoded_size::decoded_size;
pub use msgpack::limits::DEPTH_MAX;
pub use node_local::NodeLocal;
pub use parts::Payload;
pub use payload::{encode, encode_into, encode_within};
pub use preserve::{Preserved, preserve};
pub use round_trip::findings::StateHasher;
pub use shared_bytes::Bytes;
pub use state::{
    Unchecked, check_state, decode_state, encode_state, encode_state_within, encode_to_store,
};
pub use tree::{Tree, with_field};
pub use untyped::{FromPart, Part, read_untyped};
pub use value::{Wire, decode_value, encode_value, encode_value_within};

pub(crate) use collection::Collection;
pub(crate) use msgpack::token::MARK;
pub(crate) use payload::{announce_reply, decode};
pub(crate) use scope::{
    REPLY_HANDLE, destination, export, export_again, export_on_trial, import, is_trial,
    keep_dropped,
};
pub(crate) use size_limit::SIZE_MARGIN;
