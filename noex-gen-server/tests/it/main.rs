//! Tests of the public API, on one node and on several.

#![expect(clippy::unwrap_used, clippy::panic, reason = "test helpers may panic")]

mod agents;
mod blocking;
mod busy;
mod call_many;
mod contract;
mod deadlines;
mod deadlocks;
mod handles;
mod inspect;
mod life;
mod order;
mod ports;
mod protocols;
mod refusals;
mod moving;
mod room;
mod server;
mod skipped;
mod state_machine;
mod tasks;
mod timers;
mod via;
