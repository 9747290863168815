//! The children of a distributed supervisor, as the items of a host.

mod builder;
mod residents;
mod child_servers;
mod early_exits;
mod factory;
mod listed;
mod probation;
mod starting;
mod stopping;
mod local_child;
mod table;
mod kept;

pub use builder::DistributedSupervisorBuilder;
pub use table::route_children;

#[cfg(feature = "entities")]
pub(crate) use builder::Workers;
