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
//! An entity type uses the same host. Its items are the slots of the type.

mod servers;
mod message;
mod client;
mod server;
mod items;
mod exchange;
mod hosts;
mod handover;
mod transfers;
mod stopping;
mod backlogs;
mod late_starts;
mod shares;
mod store_checks;
mod admission;
mod unloadable;
mod later_arguments;
mod host_store;

pub use client::{DistributedChildInfo, DistributedSupervisorCall, DistributedSupervisorClient};
pub use late_starts::interrupt_starts;
pub use later_arguments::ArgumentQuestion;
pub use message::HostMessage;
pub use server::{DistributedSupervisor, DistributedSupervisorArgs};
pub use shares::{holdings, lacks_ordinary_nodes, last_share_of, set_share, share_of};
pub use stopping::{finish_steps, hand_over_by, hand_over_children, wait_for_steps};
pub use transfers::StateChunk;

pub(crate) use server::{Posted, local_name, start_host};
pub(crate) use servers::{
    AnyState, Cause, Change, Decoded, Done, End, Fate, ItemEnded, Leaving, Packed, Prepared,
    Remaining, Servers,
};
pub(crate) use shares::hosts_named;
pub(crate) use stopping::WorkerHosts;
