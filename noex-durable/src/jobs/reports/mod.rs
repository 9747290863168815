//! What operators learn about jobs: summaries, counts and log lines.

mod summary;
mod error_group;
mod ends;
mod activity;
mod reporting;

pub use activity::{Failing, JobActivity};
pub use ends::{Ends, GivenUp};
pub use error_group::error_group;
pub use summary::{JobOutcome, Summary};

pub(crate) use reporting::report_dropped_result;

pub(super) use activity::Activity;
pub(super) use reporting::{
    report_abandoned, report_blocking, report_changes, report_interrupted, report_one_node,
    report_other_keys, report_stuck, report_unfit_key,
};
