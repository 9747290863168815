//! Durable messages and timers: casts that are rows of the store.
//!
//! ```text
//!   sender's commit ── inserts ──► row ◄── deletes ── first commit of the receiver's handler
//!         └── wake-up, or the scan of a host ──► the receiver reads a page of its rows
//! ```
//!
//! The rows alone decide what is handled. A wake-up only says that it is time to read, so it may be
//! lost or repeated. This module has the rules, and `records/post` applies them to a running server.

mod address;
mod source;
mod cast_name;
mod outflow;
mod page;
mod new_data;
mod intake;
mod series;
mod lineage;
mod stamp;
mod failure;
mod trials;
mod quarantine;
mod rewrite_limit;
mod outbox;

pub use source::{MessageSource, ServerId};

pub(crate) use address::{receiver_of, slot_of};
pub(crate) use cast_name::{cast_name, has_cast};
pub(crate) use failure::{
    BACKOFF_MAX, Company, FAILURES_MAX, after_crashes, after_failure, awaiting_release,
    awaits_release, backoff, before_attempt, cause_of_wait, stored_cause,
};
pub(crate) use intake::{Intake, Output, Task};
pub(crate) use lineage::Lineage;
pub(crate) use outbox::Outbox;
pub(crate) use outflow::{LANE_MAX, Outflow};
pub(crate) use quarantine::{Permit, Quarantine};
pub(crate) use rewrite_limit::{RewriteGuard, RewriteLimit};
pub(crate) use series::next_run;
pub(crate) use stamp::Stamp;
pub(crate) use trials::{FailedCounts, trial_delay};
