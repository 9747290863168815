//! Casts: messages without a reply.
//!
//! Only a cast to a process of this node takes a path of its own for each server type.
//! All other steps are compiled once, and see the cast as an [`AnyCast`].

mod send;
mod cast_wait;
mod queueing;
mod any_cast;

pub use cast_wait::CastWait;

pub(crate) use any_cast::{AnyCast, Place, into_cast};
pub(crate) use queueing::{Mode, Queueing, TIMEOUT_DEFAULT};
pub(crate) use send::{push, send, send_routed, try_push};
