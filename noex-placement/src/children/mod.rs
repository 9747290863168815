//! The children of a distributed supervisor, as the items of a host.
//!
//! ```text
//!   host ──► Children ── inputs ──► the Machine of a child ── outputs ──► shell ──► processes
//!               ▲                                                           │
//!               └───────────────── exits, and the Events of tasks ──────────┘
//! ```

mod builder;
mod event;
mod machine;
mod late_aborts;
mod history;
mod child;
mod child_servers;
mod shell;
mod starting;
mod stopping;
mod early_exits;
mod change_log;
mod residents;
mod factory;
mod listed;
mod probation;
mod local_child;
mod failing_casts;
mod table;
mod kept;

#[cfg(test)]
mod tests;

pub use builder::DistributedSupervisorBuilder;
pub use table::route_children;

#[cfg(feature = "entities")]
pub(crate) use builder::Workers;
