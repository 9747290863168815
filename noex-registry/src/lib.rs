//! Cluster-wide names and process groups. Entries are removed when their process exits or their
//! node goes down.
//!
//! This crate is part of `noex`. Programs depend on `noex`, not on this crate.
//!
//! ```text
//!   Registry::register, join    ─► Machine ─► delta, flooded to the registries of all nodes
//!            whereis, members   ─► one shard of the published tables of this node
//!
//!   a node comes up     its entries are fetched, from it or from a neighbour that knows them
//!   a process ends      its node releases its entries
//!   a node goes down    all other nodes remove its entries, in one step
//!   every 5 s           versions are compared with one neighbour
//! ```
//!
//! An entry is either a claim to a name, which only one process can own, or a membership in a
//! group, which any number of processes can have.
//!
//! Two processes can claim the same name at the same moment, or on two sides of a network
//! partition. All nodes then choose the claim from the larger side, or the oldest claim. The losing
//! processes are terminated by their own nodes with
//! [`ExitReason::NameConflict`](noex_core::ExitReason::NameConflict). A name is therefore not a
//! lock: during a partition, each side can have a holder.
//!
//! This crate deals with processes, servers, and which nodes are up or neighbours. It is
//! independent of how nodes are connected, and has no store. It records which host has claimed an
//! *item*, but does not know what runs in the item. Choosing the item's node is left to
//! `noex-placement`.

mod registry;
mod published;
mod waiters;
mod standby;
mod items;
mod kept_names;
mod refusal;
mod item_observer;
mod item_router;
mod holder_check;
mod skew_log;
mod driver;
mod server;
mod proto;

mod global;
mod group;
mod publishing;
mod presence;

pub use global::Global;
pub use group::Group;
#[doc(hidden)]
pub use holder_check::HolderCheck;
pub use item_observer::ItemObserver;
#[doc(hidden)]
pub use item_router::{Detour, ItemRouter};
pub use items::Item;
#[doc(hidden)]
pub use kept_names::NameKeeper;
pub use presence::{Presence, PresenceError, PresenceWatcher};
pub use proto::{ClaimHistory, GroupEvent, ItemEvent, ItemHolder};
#[doc(hidden)]
pub use proto::{Counting, HostName};
#[doc(hidden)]
pub use proto::{Losses, Probation};
#[doc(hidden)]
pub use published::SPAWNER_GROUPS;
pub use published::Stats;
pub use publishing::{Listener, Missed, PublishingStats};
#[doc(hidden)]
pub use refusal::Refusal;
pub use registry::Registry;
#[doc(hidden)]
pub use standby::StandbyDelay;
