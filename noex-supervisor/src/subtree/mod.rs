//! The supervisors and workers below a distributed child, whose global names and mailboxes move
//! with it. The rules are in `docs/design/nested-workers.md`.

mod names;
mod branch;
mod worker;

pub use branch::Root;
pub use names::Subtree;

pub(crate) use branch::Branch;
pub(crate) use worker::{NestedStart, Worker};
