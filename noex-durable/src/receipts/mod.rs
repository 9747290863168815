//! Receipts, which let a call with an id run once. `receipt` and `read_ahead` decide, and `calls` is
//! their shell.

mod receipt;
mod read_ahead;
mod calls;

pub(crate) use calls::{Calls, look_up};
pub(crate) use read_ahead::ReadAhead;
pub(crate) use receipt::answer_of;
