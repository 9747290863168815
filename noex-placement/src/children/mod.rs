//! The children of a distributed supervisor, as the items of a host.

mod builder;
mod child_servers;
mod starting;
mod stopping;
mod local_child;
mod table;
mod kept;
mod job_conflicts;

pub use builder::DistributedSupervisorBuilder;
pub use table::route_children;
