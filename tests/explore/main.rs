//! `testing::explore`: the mistakes that it finds, and what it says about them.

#![expect(
    clippy::panic,
    clippy::unwrap_used,
    reason = "test helpers may panic, like tests"
)]

#[path = "../entities/seeds.rs"]
mod seeds;
mod world;
mod programs;
mod mistakes;
mod failures;
mod repeating;
mod transactions;
