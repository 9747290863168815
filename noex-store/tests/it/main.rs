//! Tests with real files, a real PostgreSQL server, and nodes that are OS processes.
//!
//! If PostgreSQL is not installed, the tests that need it print `NOT RUN`, or fail if
//! `NOEX_REQUIRE_POSTGRES=1` is set. `NOEX_LONG_TESTS=1` runs the auction test for ten minutes.
#![expect(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "tests, in real time"
)]

mod conformance;
mod file;
mod postgres;
mod cluster;

mod checker;
mod nodes;
mod note;
mod postgres_server;
#[path = "node/protocol.rs"]
mod protocol;
mod proxy;
mod support;
