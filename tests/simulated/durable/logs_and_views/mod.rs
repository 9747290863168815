//! The logs and the views of durable servers.

mod chat;
mod spy;
mod logs;
mod followers;
mod deletions;
mod views;
mod tools;
mod round_trips;
mod scans;
