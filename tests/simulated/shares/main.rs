//! Nodes with a share, on the simulated nodes of `noex::testing`.
//!
//! ```sh
//! export NOEX_THOROUGH_TESTS=1 NOEX_TEST_SEEDS=0..1000
//! cargo test --release --workspace --test shares schedules
//! ```

#![expect(clippy::unwrap_used, reason = "test helpers may panic, like tests")]

mod servers;
mod room;
mod shop;

mod input;
mod slots;
mod formats;
mod draining;
mod partitions;
mod bad_release;
mod schedules;
