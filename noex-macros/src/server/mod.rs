//! `#[noex::server]`: turns an impl block with handlers into a server.
//!
//! ```text
//!   arguments ─┐
//!   impl block ┴► Server { Init, Handlers } ──► the block as it was, without the markers
//!                  (all errors are found here)   CounterCall, CounterCast     messages
//!                                                impl GenServer for Counter   dispatch
//!                                                trait CounterClient          client
//!                                                impl HasWaitingCasts         waiting_casts
//!                                                impl HasConnections          connections
//!                                                impl HasEvents for Counter   events
//!                                                impl Durable for Counter     casts
//!                                                impl HasJobs for Counter     jobs
//! ```

mod expand;
mod arguments;
pub(crate) mod block;
mod init;
pub(crate) mod migration;
pub(crate) mod history;
pub(crate) mod events;
pub(crate) mod handler;
pub(crate) mod serde_attributes;
pub(crate) mod outcome;
pub(crate) mod flow;
mod reserved_names;
pub(crate) mod owned_type;
pub(crate) mod messages;
pub(crate) mod message_serde;
pub(crate) mod dispatch;
mod client;
mod waiting_casts;
pub(crate) mod connections;
mod blocking;
mod casts;
mod parameters;
mod moving_timers;
mod local_messages;
mod entity;
mod jobs;
mod job_names;
mod job_options;
mod job_steps;
mod registration;
mod stub;

pub(crate) use expand::{expand, imports};
