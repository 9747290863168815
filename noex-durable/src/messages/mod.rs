//! Durable messages and timers: casts that are rows of the store.
//!
//! ```text
//!   sender's commit ── inserts ──► row ◄── deletes ── first commit of the receiver's handler
//!         └── wake-up, or the scan of a host ──► the receiver reads a page of its rows
//! ```
//!
//! The rows alone decide what is handled. A wake-up only says that it is time to read, so it may be
//! lost or repeated.

mod lanes;
mod outflow;
mod pacing;
mod page;
mod new_data;
mod intake;
mod series;
mod seed;
mod lineage;
mod failure;
mod quarantine;
mod post;
mod post_shell;
mod stateless;
mod watchdog;
mod aftermath;
mod named_scan;
mod patrol;
mod outside;
mod outbox;

pub use outside::PreparedMessage;

pub(crate) use aftermath::Aftermath;
pub(crate) use failure::{BACKOFF_MAX, Company, FAILURES_MAX, backoff, stored_cause};
pub(crate) use lanes::{Lane, lane_of_sender};
pub(crate) use named_scan::scan_for_names;
pub(crate) use outbox::{Outbox, write_outbox};
pub(crate) use page::has_reached_a_limit;
pub(crate) use patrol::patrol;
pub(crate) use post::Post;
pub(crate) use post_shell::{PostShell, Prompt};
pub(crate) use quarantine::{Permit, Quarantine};
pub(crate) use stateless::drop_late_rows;
