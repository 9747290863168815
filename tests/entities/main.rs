//! Entities, movable children and durable servers, on several nodes within one test.

#![expect(
    clippy::panic,
    clippy::unwrap_used,
    reason = "test helpers may panic, like tests"
)]

mod support;

mod calls;
mod life;
mod moving;
mod versions;

mod history;
mod load;
mod checker;
mod checker_tests;
mod simulation;

mod durable;
mod durable_cluster;
mod durable_simulation;
