//! Distributed supervisors, on the simulated nodes of `noex::testing`.
//!
//! Each test in `scenarios.rs` plans faults, and runs them on nodes that supervise the same
//! children. The children record when and where they run, and the invariants check this history.
//!
//! A *site* is a computer, on which one node after another can run. A *part* of the cluster is the
//! sites that can reach each other. A *copy* of a child is one server that runs it.
//!
//! A seed chooses the sites that fail, the times, the delay of the network, and the clock of each
//! site. `NOEX_TEST_SEEDS=0..200` runs these seeds instead of the default ones, and
//! `NOEX_TEST_SEEDS=17` repeats one. `--nocapture` shows the times that were measured.

#![expect(
    clippy::panic,
    clippy::unwrap_used,
    reason = "test helpers may panic, like tests"
)]

mod supervisors;
mod full_mailbox;
mod failing;
mod failing_trees;
mod singleton;
mod store_outages;
mod outdated_state;
mod nested;
mod moving_trees;
mod asking;
mod remote_start;
mod remote_children;
mod tree_schedules;
mod options;
mod dynamic;
mod ended_names;
mod dynamic_basics;

mod scenarios;
mod check;
mod plan;
mod world;
mod history;
mod invariants;
