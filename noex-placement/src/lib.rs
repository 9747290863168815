//! Placement: which node runs a server, and how the server moves to another one.
//!
//! This crate is part of `noex`. Programs depend on `noex`, not on this crate.
//!
//! ```text
//!   children/   the children of a distributed supervisor     entity/   a server for each key
//!        └──────────────────── are the items of a ───────────────────────┘
//!   host/       one process on each node, which talks to the other hosts and to the registry
//!   plan/       pure: which items this host claims, hands over and asks for
//!
//!   courier/    brings the messages to children and entities, also while they move
//!   dynamic/    the replicated list of the children that are started at run time
//!   memory/     the memory limit: how many durable entities a node runs
//! ```
//!
//! This crate deals with processes, servers, the node's `Store`, registry items and groups, and the
//! building blocks of supervisors. It is independent of sessions, membership and the store
//! backends. `plan` does not depend on the other modules. `host` reaches children and entities only
//! through the `Servers` trait, and `courier` only through `Seats`. `host` and `courier` don't
//! depend on each other.

mod clock;
mod exit_causes;
mod start_limits;
mod named_children;
mod plan;
mod host;
mod courier;
mod key_slot;
mod memory;
mod dynamic;
mod children;
#[cfg(feature = "entities")]
pub mod entity;

pub use children::{DistributedSupervisorBuilder, route_children};
pub use dynamic::{
    DynamicChildInfo, DynamicChildState, DynamicChildren, delayed_children, dynamic_supervisors,
};
pub use exit_causes::EXIT_CAUSES;
pub use host::{
    ArgumentQuestion, DistributedChildInfo, DistributedSupervisor, DistributedSupervisorArgs,
    DistributedSupervisorCall, DistributedSupervisorClient, HostMessage, StateChunk, finish_steps,
    hand_over_by, hand_over_children, holdings, interrupt_starts, lacks_ordinary_nodes,
    last_share_of, set_share, share_of, wait_for_steps,
};
#[doc(hidden)]
pub use key_slot::slot_holder;
#[doc(hidden)]
pub use memory::{MemoryGauge, enforced_memory_limit, set_memory_gauge, stop_watching_memory};
pub use memory::{MemoryLimit, MemoryLimitError, memory_limit_of, set_memory_limit};
pub use plan::Holding;
