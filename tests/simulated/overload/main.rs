//! More work than a server, a store or a node can do.

#![expect(clippy::unwrap_used, reason = "test helpers may panic, like tests")]

mod hot_key;

mod slow_store;

mod memory;

mod operator;
