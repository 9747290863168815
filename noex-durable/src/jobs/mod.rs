//! Jobs: work that an entity stores in its commit, and that runs outside of it.
//!
//! ```text
//!   owner's commit ── inserts ──► row ◄── reads, counts, adds steps, deletes ── Queue ──► Attempt
//!         ▲                                                                       │      a task
//!         └───────────────────── the result, as a durable message ────────────────┘
//! ```
//!
//! `docs/design/jobs.md` explains the folders and a round of a queue, and has the stored format.

mod functions;
mod rows;
mod queue;
mod orders;
mod shell;
mod attempts;
mod reports;

pub use attempts::{Attempt, StepId};
pub use functions::{
    Controls, Failure, JobError, JobFunction, JobKey, KeyShape, StepType, StepWitness, has_queue,
    job_function_of, job_host_name, job_kind, job_queue_name, key_text,
};
pub use reports::{Ends, Failing, GivenUp, JobActivity, JobOutcome, Summary, error_group};
pub use shell::{JobQueue, Jobs, Residences, Urgency, VACATE_TIME, Vacate, attempts_ended};

pub(crate) use functions::{QueueAddress, Setting};
pub(crate) use orders::remove_tickets;
pub(crate) use queue::CONTROLS_TIME;
pub(crate) use reports::report_dropped_result;
pub(crate) use rows::{
    JobRow, Span, StartOrder, is_discarded, may_have_series, read_steps, remove_series,
    request_to_cancel, verdict_to_discard, with_first_steps,
};
pub(crate) use shell::Activities;
