//! Tests that need sockets or other programs: nodes that are OS processes, the examples, the program
//! `noex`, PostgreSQL, and earlier releases.
//!
//! All subjects are in one target, because they share their helpers. A filter selects one, as in
//! `cargo test --workspace --test real cli::`, after `cargo build --workspace --examples --bins`.
//! Only `examples/auction.rs` is a target of its own.

#![expect(
    clippy::disallowed_methods,
    reason = "separate processes run in real time"
)]
#![expect(
    clippy::panic,
    clippy::unwrap_used,
    reason = "test helpers may panic, like tests"
)]

mod nodes;

mod membership;
mod network;
mod security;
mod servers;
mod placement;
mod lifecycle;
mod observe;
mod deploy;
mod stores;
mod cli;
mod shares;
mod builds;
mod releases;
mod examples;
