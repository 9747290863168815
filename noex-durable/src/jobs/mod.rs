//! Jobs: work that an entity stores in its commit, and that runs outside of it.
//!
//! ```text
//!   owner's commit ── inserts ──► row ◄── reads, counts, adds steps, deletes ── Queue ──► Attempt
//!         ▲                                                                       │      a task
//!         └───────────────────── the result, as a durable message ────────────────┘
//! ```
//!
//! `docs/design/jobs.md` has the rules and the stored format.

mod function;
mod failure;
mod address;
mod row;
mod starting;
mod start_order;
mod queue;
mod changes;
mod queue_shell;
mod queue_rows;
mod attempt;
mod polling;
mod reporting;

pub use address::{job_function_of, job_host_name, job_kind, job_queue_name};
pub use attempt::{Attempt, StepId};
pub use failure::{Failure, JobError};
pub use function::JobFunction;
pub use queue_shell::JobQueue;

pub(crate) use address::{KIND_PREFIX, has_queue};
pub(crate) use reporting::{is_result, report_dropped_result};
pub(crate) use row::{JobLane, JobRow, Stage};
pub(crate) use start_order::StartOrder;
pub(crate) use starting::{add_job, cancel_job};
