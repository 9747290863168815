//! Nothing is lost without a crash: entities and distributed children while nodes join and stop, on
//! the simulated nodes of `noex::testing`.
//!
//! The tests record each message and each life of a server, and `checker.rs` compares this history
//! with the promise. The random schedules have slow handlers and links, backlogs, panics, `init`s
//! that fail or hang, frozen nodes, and hosts that can't decode states. They run on one thread;
//! `tests/real/placement/handover.rs` stops real processes.
//!
//! ```sh
//! NOEX_TEST_SEEDS=0..10000 cargo test --release --workspace --test handover random_schedules \
//!     -- --include-ignored
//! ```

#![expect(
    clippy::panic,
    clippy::unwrap_used,
    reason = "test helpers may panic, like tests"
)]

mod history;
mod world;
mod counter;
mod checker;
mod checker_tests;
mod cluster;

mod stopping;
mod deadline;
mod joining;
mod failing;
mod waiting;
mod deploying;

mod schedules;
