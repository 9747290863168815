//! Entities, distributed children and durable servers, on the simulated nodes of `noex::testing`.

#![expect(
    clippy::panic,
    clippy::unwrap_used,
    reason = "test helpers may panic, like tests"
)]

mod support;

mod testing;
mod killed_nodes;
mod long_waits;
mod placement;

mod calls;
mod call_errors;
mod life;
mod moving;
mod many_nodes;
mod network;
mod versions;
mod keys;
mod held;
mod destructors;
mod init_errors;
mod remote_start;
mod released_names;
mod log_lines;
mod mistakes;
mod deadlocks;
mod asking;
mod stopping;

mod seeds;
mod history;
mod load;
mod checker;
mod checker_tests;
mod simulation;

mod durable;
mod durable_cluster;
mod durable_stores;
mod durable_simulation;
mod durable_partitions;
mod crash_test;
mod commits;
mod key_claims;
mod recipes;
mod request_ids;
mod until;
mod alarms;
mod messages;
mod tasks;
mod traces;
mod clock;
mod clock_skew;
mod full_window;

mod values;
mod migrations;
mod logs_and_views;
