//! The backends of `noex::store`: a file, and PostgreSQL with the feature `postgres`.
//!
//! This crate is a part of `noex`. Programs depend on `noex`, not on this crate.
//!
//! A backend only executes requests. Batches, retries, leases and claims are in
//! `noex-gen-server/src/store/`.

mod open;
mod file;
#[cfg(feature = "postgres")]
mod postgres;

pub use open::open;
