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
mod request;
mod start_order;
mod queue;
mod changes;
mod queue_shell;
mod queue_rows;
mod attempt;
mod reporting;

pub use address::{job_function_of, job_host_name, job_kind, job_queue_name};
pub use attempt::{Attempt, StepId};
pub use failure::{Failure, JobError};
pub use function::JobFunction;
pub use queue_shell::{JobQueue, Jobs};

pub(crate) use address::{QueueAddress, has_queue};
pub(crate) use reporting::report_dropped_result;
pub(crate) use request::request_to_cancel;
pub(crate) use row::JobRow;
pub(crate) use start_order::StartOrder;
