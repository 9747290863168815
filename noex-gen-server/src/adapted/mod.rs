//! Adapted references: an address and a function that converts the sender's messages.
//!
//! The function runs in the sender, and its result takes the path of any other cast or call. So
//! order, backpressure and the held casts of a durable sender need no code here.
//!
//! The constructor is `Adapted::new`, because a method on addresses would hide a handler with the
//! same name. Errors don't contain the message, because that would need an inverse function.
//! `is_same_server` is a method and not `PartialEq`, because its result changes when a name gets
//! another holder.

mod cast;
mod call;
mod destination;

pub use call::{AdaptedCall, AdaptedCaller};
pub use cast::{Adapted, AdaptedCastWait};
