//! More work than a server, a store or a node can do.

#![expect(clippy::unwrap_used, reason = "test helpers may panic, like tests")]

mod tills;
mod traffic;
mod hot_key;
mod spared;
mod estimates;
mod mixed;
mod full_mailbox;
mod schedules;

mod web_server;

mod slow_store;

mod memory;
mod other_memory;
mod default_memory;
mod failing_starts;
