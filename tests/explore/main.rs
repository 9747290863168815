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
mod examples;

// The files of the examples name each other by these paths.
use examples::{bids as auction, http, mail, order, product, sales};
