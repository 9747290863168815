//! Which children keep failing. Supervisors record the failures, and the observer reads them without
//! a call, so that it also works while a supervisor waits for a start.

mod streak;
mod table;

pub use streak::{Failure, STREAK_MEMORY};
pub use table::{DownChild, Outages, down_children};
