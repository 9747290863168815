//! The supervisors and workers below a distributed child, whose global names, mailboxes and states
//! move with it. The rules are in `docs/design/handover.md`.

mod names;
mod branch;
mod worker;
mod blocking_calls;

pub use branch::Root;
pub use names::{Subtree, WorkerKey};

pub(crate) use branch::Branch;
pub(crate) use worker::{NestedStart, Worker};
