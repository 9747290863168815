//! Supervisors: processes that start other processes, monitor them and restart them.
//!
//! This crate is part of `noex`. Programs depend on `noex`, not on this crate.
//!
//! ```text
//!   Supervisor               local and remote children, with the restart strategies of Erlang/OTP
//!   DynamicSupervisor        children that are started at run time, such as one per connection
//!   PartitionSupervisor      several servers of one kind, each for a share of the keys
//!   TaskSupervisor           tasks, with or without a caller that awaits the result
//!   Spawner                  starts a server on another node
//!   Application              a program: a root supervisor, and hooks for its start and stop
//! ```
//!
//! Pure state machines make the decisions, and the surrounding processes carry them out.
//!
//! This crate deals with processes, servers and registered names. It is independent of stores, and
//! never chooses the node that a child runs on. The user's closure chooses the node for a remote
//! child. `noex-placement`, which builds on [`parts`], chooses it for a distributed child.

mod machine_timer;
mod intensity;
mod exit_causes;
mod outages;
mod policy;
mod root_failure;
mod schedule;
mod stop_child;
mod tasks;
mod subtree;

pub mod application;
pub mod spawner;
pub mod supervisor;
pub mod parts;

#[doc(hidden)]
pub mod __private;

pub use application::{Application, ApplicationServer};
pub use policy::{AutoShutdown, Restart, RestartDelay, Shutdown, Strategy};
pub use root_failure::RootFailure;
pub use spawner::{RemoteStart, Spawner};
pub use supervisor::{
    ChildInfo, ChildSpec, ChildState, DynamicSupervisor, DynamicSupervisorClient, Partition,
    PartitionSupervisor, Supervisor, SupervisorClient, TaskSupervisor,
};
