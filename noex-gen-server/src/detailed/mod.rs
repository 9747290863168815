//! Errors that name the call: its message, its server, and the node of that server.
//!
//! A [`Detailed`] call has `Notes`, in which its exchange records what the call has reached. If the
//! call fails, they and the [`Addressee`] of its address make a [`CallFailure`].
//!
//! `CallError` travels between nodes, and programs match on its variants, so it can't gain fields
//! for the node or the message.
//!
//! A call's address doesn't reliably identify the node where the call failed: a courier may send
//! the call to the slot's next holder, and after a crash, a name has another holder. So the
//! caller's node stores the node that has the reply handle in the reply cell, with the error. The
//! address is only resolved if the call never left the caller's node.

mod call;
mod call_failure;
mod addressee;
mod notes;

pub use addressee::Addressee;
pub use call::{Detailed, Explain};
pub use call_failure::CallFailure;

pub(crate) use notes::Notes;
