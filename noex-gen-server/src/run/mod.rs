//! The message loop: how a server takes a message, and which of its handlers runs.

pub(crate) mod server_loop;
pub(crate) mod events;
pub(crate) mod storage;
pub(crate) mod request;
mod action;
pub(crate) mod admission;
mod intake;
pub(crate) mod traced;
pub mod warnings;
pub(crate) mod explorer_hooks;
