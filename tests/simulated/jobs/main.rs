//! Jobs and recurring timers, on the simulated nodes of `noex::testing`.

#![expect(
    clippy::panic,
    clippy::unwrap_used,
    reason = "test helpers may panic, like tests"
)]

mod lab;
mod running;
mod failing;
mod trials;
mod discarding;
mod outages;
mod labels;
mod siblings;
mod long_jobs;
mod large_values;
mod moving;
mod last_steps;
mod renaming;
mod step_names;
mod later_arguments;
mod schedules;
mod bad_days;
mod chat;
mod tenants;
mod controls;
mod pauses;
mod removed_per;
mod recreated;
mod tenant_schedules;
mod agent;
mod residents;
mod resident_schedules;
mod step_ids;
mod clocks;
mod tools;
mod summaries;
mod every;
mod repeat;
