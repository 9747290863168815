//! Tests with real files, a real PostgreSQL server, and nodes that are OS processes.
//!
//! The tests that need PostgreSQL start a server of their own, and only run with `-- --ignored`.
//! `NOEX_LONG_TESTS=1` runs the auction and the transfers with PostgreSQL for ten minutes each, and
//! the transfers with a file for a hundred kills. It also places 10,000 orders instead of 1,000.
#![expect(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "tests, in real time"
)]

mod conformance;
mod auxiliary;
mod file;
mod postgres;
mod postgres_auxiliary;
mod patches;
mod address;
mod urls;
mod settings;
mod pooler;
mod failover;
mod neighbours;
mod cluster;
mod joining;
mod transfers;
mod orders;
mod outside;
mod handover;
mod healthy;
mod aborting;
mod crashed_jobs;
mod versions;
mod leases;
mod clocks;
mod mixed_stores;
mod releases;
mod copy;
mod compaction;
mod listing;
mod parked;
mod parked_tools;
mod bad_message_tools;
mod job_tools;
mod job_settings;
mod on_call;
mod checking;
mod refreshing;
mod repairing;

mod bank;
mod checker;
mod cli;
#[path = "node/counter.rs"]
mod counter;
#[path = "node/courier.rs"]
mod courier;
mod host;
#[path = "node/inbox.rs"]
mod inbox;
#[path = "node/ledger.rs"]
mod ledger;
mod nodes;
mod note;
#[path = "node/protocol.rs"]
mod protocol;
#[path = "node/purchase.rs"]
mod purchase;
mod support;
mod waiting;
#[path = "node/wallet.rs"]
mod wallet;
mod stored_wallets;
