//! Receipts, which let a call with an id run once. `receipt` decides, and `calls` is its shell.

mod receipt;
mod calls;

pub(crate) use calls::Calls;
pub(crate) use receipt::answer_of;
