//! Pure: the wire format of the decrypted stream: frames, and the signals in them.
//!
//! A frame consists of its length in four bytes, its kind in one byte, and a body. The length
//! covers kind and body. Kinds from 128 on are optional: a reader skips those that it does not
//! know. Signals have a hand-written binary layout, in which a common call takes 32 bytes plus its
//! payload. Numbers are LEB128 unless stated otherwise.
//!
//! A signal always comes from a process on the node that writes the frame, so the frame omits the
//! `Creation` part of the sender's pid. A frame can't claim to come from a process on another node.

mod limits;
mod varint;
mod header;
mod body;
mod address;
mod msgpack;
mod encode;
mod message_head;
mod decode;
mod verdict;
mod flow;
mod frame;
mod batch;
mod error;
#[cfg(test)]
mod tests;

pub(crate) use address::SessionEnds;
pub(crate) use batch::{Batch, put_large};
pub(crate) use encode::{encode_head, payload_of};
pub(crate) use error::{EncodeError, WireError};
pub(crate) use flow::{Chunk, FlowFrame, Returned, Size, put_chunk_head, put_flow};
pub(crate) use frame::{Frame, FrameReader, encode_frame};
pub(crate) use limits::{frame_size_max, message_size};
pub(crate) use message_head::MessageHead;
pub(crate) use verdict::AcceptVerdict;
pub use verdict::Refusal;
