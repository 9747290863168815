//! Which children keep failing, or are slow to start. Supervisors record that, and the observer
//! reads it without a call, so that it also works while a supervisor waits for a start.

mod streak;
mod table;
mod slow_starts;

pub use slow_starts::{SlowStart, slow_starts, watch_start};
pub use streak::{Failure, STREAK_MEMORY};
pub use table::{DownChild, Outages, down_children, last_error};

pub(crate) use slow_starts::SLOW_START;
pub(crate) use streak::{GOOD_RUN, USEFUL_RUN};
