//! `DistributedSupervisor`: children on many nodes of the cluster.
//!
//! ```text
//!   node a                     node b                     node c
//!   DistributedSupervisor ◄──► DistributedSupervisor ◄──► DistributedSupervisor
//!     ├─ child 1                 ├─ child 3                 └─ child 5
//!     └─ child 4                 └─ child 2
//! ```
//!
//! Each node has a supervisor with the same name and the same children. For the children that it
//! runs, this supervisor is called the *host*. The registry calls the cluster-wide name of such a
//! child an *item*. A host claims the item in the registry before it starts the child, so that only
//! one node runs the child.
//!
//! noex-entity uses the same host. Its items are the slots of an entity type.

mod host_order;
#[expect(
    missing_docs,
    clippy::exhaustive_enums,
    clippy::exhaustive_structs,
    reason = "only the simulator uses it from outside this crate, and it must match every variant"
)]
mod placement;
mod builder;
mod server;
mod host_store;
#[doc(hidden)]
#[expect(
    clippy::exhaustive_enums,
    clippy::exhaustive_structs,
    reason = "only noex-entity uses it from outside this crate"
)]
pub mod servers;
mod children;
mod transfers;
mod client;
#[doc(hidden)]
pub mod sim;

pub use builder::DistributedSupervisorBuilder;
pub use client::{DistributedChildInfo, DistributedSupervisorCall, DistributedSupervisorClient};
pub use server::{
    DistributedSupervisor, DistributedSupervisorArgs, HostMessage, hand_over_children,
};
pub use transfers::StateChunk;
