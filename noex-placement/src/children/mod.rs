//! The children of a distributed supervisor, as the items of a host.

mod builder;
mod child_servers;

pub use builder::DistributedSupervisorBuilder;
