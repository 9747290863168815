//! The stored forms of the rows of a queue, and how a commit changes them.

mod queue_row;
mod page;
mod stored_job;
mod line_kind;
mod trail;
mod row;
mod setback;
mod step_names;
mod step_rows;
mod step_reads;
mod turn_rows;
mod cancellation;
mod resident;
mod update;
mod start_order;
mod write;
mod changes;
mod next_commit;

pub(crate) use cancellation::request_to_cancel;
pub(crate) use row::{JobRow, is_discarded, may_have_series, verdict_to_discard};
pub(crate) use start_order::StartOrder;
pub(crate) use step_reads::{read_steps, remove_series, with_first_steps};
pub(crate) use trail::Span;

pub(super) use cancellation::Cancellation;
pub(super) use changes::{Change, Effect, Reason, rows_of};
pub(super) use line_kind::LineKind;
pub(super) use next_commit::NextCommit;
pub(super) use page::{Page, PagePart};
pub(super) use queue_row::QueueRow;
pub(super) use resident::{ResidenceId, Resident};
pub(super) use row::{BYTES_MAX, Step, StoredSteps, size_of_steps};
pub(super) use setback::{Isolation, Setback, is_over};
pub(super) use step_names::{LostStep, StepNames, other_names};
pub(super) use step_reads::{ReadSteps, read_series, rows_under};
pub(super) use step_rows::{Series, purge_all};
pub(super) use stored_job::StoredJob;
pub(super) use trail::End;
pub(super) use turn_rows::{Head, Sought, Ticket, only};
pub(super) use update::{News, Update, UpdateEntry};
pub(super) use write::Write;

#[cfg(test)]
pub(super) use row::tests;
