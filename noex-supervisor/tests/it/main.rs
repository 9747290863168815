//! Tests of the public API of supervisors.

#![expect(
    clippy::unwrap_used,
    clippy::panic,
    reason = "tests fail by panicking, also in shared functions"
)]

mod application;
mod dynamic;
mod global_names;
mod kept_mailboxes;
mod many;
mod partition;
mod slow_starts;
mod stopping;
mod supervisor;
mod support;
mod tasks;
mod terminations;
