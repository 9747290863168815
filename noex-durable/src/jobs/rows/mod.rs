//! The stored forms of jobs and their steps, and how a commit changes them.

mod trail;
mod row;
mod setback;
mod step_rows;
mod step_reads;
mod request;
mod start_order;
mod changes;
mod next_commit;

pub(crate) use request::request_to_cancel;
pub(crate) use row::{JobRow, is_discarded, verdict_to_discard};
pub(crate) use start_order::StartOrder;
pub(crate) use step_reads::{read_steps, remove_series, with_first_steps};
pub(crate) use trail::Span;

pub(super) use changes::{Abandoned, Change, Effect, Reason, rows_of};
pub(super) use next_commit::NextCommit;
pub(super) use request::{Cancellation, cancelled_by};
pub(super) use row::{BYTES_MAX, Step, StoredSteps, size_of_steps};
pub(super) use setback::{Isolation, Setback, is_over};
pub(super) use step_reads::{ReadSteps, read_series, rows_under};
pub(super) use step_rows::{Series, Write, purge_all, write};
pub(super) use trail::End;

#[cfg(test)]
pub(super) use row::tests;
