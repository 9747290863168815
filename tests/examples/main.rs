//! Runs the examples as OS processes, which are stopped and killed while clients use them.

#![expect(
    clippy::disallowed_methods,
    reason = "separate processes run in real time"
)]

mod support;

#[cfg(feature = "store")]
mod agents;
mod auction;
#[cfg(feature = "store")]
mod bank;
mod chat;
#[cfg(feature = "postgres")]
mod cluster;
mod load;
mod scheduler;
mod spans;
mod task_queue;
#[cfg(feature = "store")]
mod traces;
mod web_server;
