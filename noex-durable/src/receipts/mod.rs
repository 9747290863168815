//! Receipts, which let a call with an id run once. This module decides, and `records/calls.rs` acts.

mod receipt;
mod read_ahead;

pub(crate) use read_ahead::ReadAhead;
pub(crate) use receipt::{Handling, answer_of};
