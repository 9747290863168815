//! The servers and helpers that several test targets share, or that tests share with the programs
//! that they start.
//!
//! Durable servers belong in `test_stores`: a program lists every durable type that is linked into
//! it.

#![expect(
    missing_docs,
    missing_debug_implementations,
    clippy::exhaustive_enums,
    clippy::exhaustive_structs,
    clippy::missing_errors_doc,
    clippy::missing_panics_doc,
    reason = "only tests use this crate"
)]
#![expect(
    clippy::panic,
    clippy::unwrap_used,
    reason = "test helpers may panic, like tests"
)]

pub mod lists;
pub mod log;

pub mod ledger_history;
pub mod ledger_load;
pub mod ledger_checker;

pub mod probe;
pub mod puppet;
pub mod fragile;
pub mod part;
pub mod worker;
pub mod counter;
