//! Deadlocks: cycles of calls that wait for each other.

mod cycles;
mod detector;
mod probes;
mod probe_queue;
mod waiting_call;
mod watcher;
mod deadlocks;
mod blockers;

pub use blockers::Blockers;
pub use deadlocks::{Deadlock, DeadlockedProcess, Deadlocks};

pub(crate) use deadlocks::DeadlockReports;
pub(super) use watcher::DeadlockWatcher;
