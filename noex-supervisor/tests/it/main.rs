//! Tests of the public API of supervisors.

#![expect(
    clippy::unwrap_used,
    clippy::panic,
    reason = "tests fail by panicking, also in shared functions"
)]

mod application;
mod dynamic;
mod global_names;
mod many;
mod partition;
mod stopping;
mod supervisor;
mod support;
mod tasks;
