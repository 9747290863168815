//! Tests with real files, a real PostgreSQL server, and nodes that are OS processes.
//!
//! The tests that need PostgreSQL start a server of their own, and only run with `-- --ignored`.
//! `NOEX_LONG_TESTS=1` runs the auction and the transfers with PostgreSQL for ten minutes each, and
//! the transfers with a file for a hundred kills. It also places 10,000 orders instead of 1,000.

pub(crate) mod conformance;
pub(crate) mod auxiliary;
mod file;
mod file_readers;
mod postgres;
mod postgres_auxiliary;
pub(crate) mod patches;
mod address;
mod urls;
mod settings;
mod pooler;
mod prepared;
mod connections;
mod failover;
mod neighbours;
mod growth;
mod prefetching;
mod cluster;
mod joining;
mod transfers;
mod orders;
mod outside;
mod lists;
mod other_runtimes;
mod handover;
mod slow;
mod ticking;
mod two_primaries;
mod promotions;
mod holds;
mod halls;
mod memory_limit;
mod large_values;
mod healthy;
mod aborting;
mod crashed_jobs;
mod versions;
mod leases;
mod expiring_claims;
mod clocks;
mod mixed_stores;
pub(crate) mod copies;
mod lockout;
mod backup_recipes;
mod compaction;
mod parked;
pub(crate) mod checking;
mod refreshing;
mod repairing;

mod bank;
pub(crate) mod checker;
pub(crate) mod host;
pub(crate) mod note;
mod small_disk;
pub(crate) mod waiting;
pub(crate) mod stored_wallets;
