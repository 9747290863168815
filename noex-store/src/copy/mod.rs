//! Copies the states and the auxiliary rows of one store to another, for `noex store copy` and `noex store backup`.
//!
//! The target has a *mark* until it is compared with the source. Nodes refuse a store with a mark,
//! and a second run continues in it.

mod transfer;
mod error;
mod source;
mod target;
mod mark;
mod reader;
mod auxiliary_rows;
mod sole_lease;

pub use error::CopyError;
pub(crate) use mark::Mark;
pub(crate) use target::check_is_whole;
pub use transfer::{Progress, Step, backup, copy};
