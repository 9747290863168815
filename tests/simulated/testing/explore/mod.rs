//! `testing::explore`: the mistakes that it finds, and what it says about them.

mod world;
mod programs;
mod mistakes;
mod plain;
mod plain_mistakes;
mod blind_spots;
mod reach;
mod stories;
mod previous;
mod advice;
mod endless;
mod failures;
mod repeating;
mod transactions;
pub(crate) mod examples;
