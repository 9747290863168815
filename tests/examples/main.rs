//! Runs the examples as OS processes, which are stopped and killed while clients use them.

#![expect(
    clippy::disallowed_methods,
    reason = "separate processes run in real time"
)]

mod support;

mod agents;
mod auction;
mod chat;
mod load;
mod scheduler;
mod task_queue;
mod web_server;
