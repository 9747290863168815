//! The program `noex`, with real stores and nodes.

pub(crate) mod program;
pub(crate) mod copy;
mod migrate;
mod listing;
pub(crate) mod parked_tools;
mod bad_message_tools;
mod job_tools;
mod job_settings;
mod keys;
mod children;
mod shapes;
mod on_call;
pub(crate) mod terminal;
