//! Entities, on the simulated nodes of `noex::testing`.

#![expect(
    clippy::panic,
    clippy::unwrap_used,
    reason = "test helpers may panic, like tests"
)]

mod calls;
mod call_errors;
mod life;
mod moving;
mod named_children;
mod many_nodes;
mod versions;
mod keys;
mod held;
mod destructors;
mod failed_stops;
mod user_panics;
mod init_errors;
mod log_lines;
mod mistakes;
mod half_migrated;
mod passed_replies;
mod deadlocks;
mod stopping;
mod tasks;
mod open_work;
mod moving_timers;
mod rooms;
mod active;
mod listening;
mod traces;
mod clock_skew;
mod full_window;

mod checker_tests;
mod simulation;
