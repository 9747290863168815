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
#[cfg(feature = "postgres")]
mod billing;
mod chat;
#[cfg(feature = "postgres")]
mod cluster;
#[cfg(feature = "postgres")]
mod import;
mod load;
#[cfg(all(feature = "cron", feature = "store"))]
mod orders;
#[cfg(all(feature = "cron", feature = "store"))]
mod scheduler;
mod spans;
#[cfg(feature = "store")]
mod task_queue;
#[cfg(feature = "store")]
mod traces;
mod web_server;
