//! Adapted references: an address and a function that converts the sender's messages.
//!
//! The function runs in the sender, and its result takes the path of any other cast or call. So
//! order, backpressure and the held casts of a durable sender need no code here.

mod cast;
mod call;
mod destination;

pub use call::{AdaptedCall, AdaptedCaller};
pub use cast::{Adapted, AdaptedCastWait};
