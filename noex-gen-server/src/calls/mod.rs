//! Calls: messages with a reply.
//!
//! A program has many types of calls, so the layers that know these types are thin:
//!
//! | layer | compiled for | knows |
//! |---|---|---|
//! | [`Call`], [`Parts`] | each call | how the request is built, and the type of the reply |
//! | [`ToServer`](to_server::ToServer) | each server type | how the request is queued or encoded |
//! | [`Sending`](sending::Sending), [`Exchange`] | once | every step and decision |
//!
//! In a debug build, the layers reach each other through trait objects. In an optimized build, the
//! steps of a call that is answered at once get the real types, because trait objects would make a
//! local call a third slower.
//!
//! A [`QueuedCall`] shares the first layer. It is sent by [`enqueue`], which never waits or retries.

mod call;
mod call_many;
mod parts;
mod to_server;
mod sending;
mod exchange;
mod handover_retry;
mod unqueued;
mod options;
mod queued_call;
mod enqueued;
mod detached;
pub mod open_calls;
pub(crate) mod enqueue;
pub(crate) mod any_dest;
pub(crate) mod enveloped;
pub mod stats;

pub use call::Call;
pub use call_many::{CallMany, CallManyOutcome};
pub use queued_call::QueuedCall;

pub(crate) use enqueued::{Enqueued, Unsent};
pub(crate) use exchange::{CallType, Exchange};
pub(crate) use handover_retry::{HELD_MARGIN, is_move};
pub(crate) use options::{CallOptions, Opening};
pub(crate) use parts::{AnyReply, Build, Parts};
pub(crate) use queued_call::SentCall;
pub(crate) use unqueued::{AnyUnqueued, Unqueued, push};
