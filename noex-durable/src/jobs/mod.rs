//! Jobs: work that an entity stores in its commit, and that runs outside of it.
//!
//! ```text
//!   owner's commit ── inserts ──► row ◄── reads, counts, adds steps, deletes ── Queue ──► Attempt
//!         ▲                                                                       │      a task
//!         └───────────────────── the result, as a durable message ────────────────┘
//! ```
//!
//! `docs/design/jobs.md` has the rules and the stored format.

mod job_key;
mod function;
mod failure;
mod address;
mod trail;
mod row;
mod setback;
mod step_rows;
mod request;
mod start_order;
mod lines;
mod controls;
mod control_rows;
mod pace;
mod page_start;
mod turn_rows;
mod key_lines;
mod turns;
mod running;
mod queue;
mod beginning;
mod changes;
mod summary;
mod error_group;
mod ends;
mod activity;
mod queue_shell;
mod queue_rows;
mod step_reads;
mod places;
mod vacating;
mod attempt;
mod steps;
mod step_id;
mod blocking;
mod reporting;

pub use activity::{Failing, JobActivity};
pub use address::{has_queue, job_function_of, job_host_name, job_kind, job_queue_name};
pub use attempt::Attempt;
pub use controls::Controls;
pub use ends::{Ends, GivenUp};
pub use failure::{Failure, JobError};
pub use function::{JobFunction, StepType, StepWitness};
pub use job_key::{JobKey, KeyShape, key_text};
pub use queue_shell::{JobQueue, Jobs};
pub use step_id::StepId;
pub use step_reads::with_first_steps;
pub use summary::{JobOutcome, Summary};
pub use vacating::{Urgency, VACATE_TIME, Vacate};

pub(crate) use address::QueueAddress;
pub(crate) use beginning::CONTROLS_TIME;
pub(crate) use control_rows::{read_controls, write_controls};
pub(crate) use controls::Setting;
pub(crate) use error_group::error_group;
pub(crate) use queue_rows::Activities;
pub(crate) use reporting::report_dropped_result;
pub(crate) use request::request_to_cancel;
pub(crate) use row::{JobRow, is_discarded, verdict_to_discard};
pub(crate) use start_order::StartOrder;
pub(crate) use step_reads::{read_steps, remove_series};
pub(crate) use step_rows::is_step_row;
pub(crate) use trail::Span;
pub(crate) use turn_rows::is_turn_row;
