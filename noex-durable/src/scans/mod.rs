//! Finds the work that no wake-up has announced: alarms, timers that were far ahead, rows that an
//! operator has retried, and messages and jobs whose wake-ups were lost.
//!
//! ```text
//!   each second: Scanner ── which kinds have alarms? which have messages? ──► store
//!                   ├── wakes the queues of jobs that have some
//!                   └── gives each other kind a DueScan, which lists its servers at its own pace
//! ```
//!
//! A pass over a backlog can take minutes. Meanwhile, *sweeps* find what falls due behind it.

mod scanner;
mod due_scan;
mod sweeps;

pub use due_scan::{DueScan, DueServer};
pub use scanner::{Scanner, Sought};
