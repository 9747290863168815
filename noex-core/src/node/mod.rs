//! Nodes: their processes, local names, and signals from and to other nodes.

mod peer_quotas;
mod calls;
mod deliver;
mod dropped_casts;
mod exit_hook;
mod flood_handler;
mod handles;
mod hang_watch;
mod hangs;
mod keyed_table;
mod lease;
mod leftovers;
mod local_node;
mod names;
mod observe;
mod orphans;
mod peers;
mod permanent_extensions;
mod process_cache;
mod relate;
mod remote_parents;
mod remote_relations;
mod rest;
mod routers;
mod runtimes;
mod serial_hasher;
mod shutdown;
mod stop_order;
mod skipped_time;
mod timers;
mod vitals;

pub use deliver::Delivery;
#[doc(hidden)]
pub use exit_hook::ExitHook;
#[doc(hidden)]
pub use flood_handler::FloodHandler;
pub use keyed_table::{EntityCall, EntityTable};
#[doc(hidden)]
pub use leftovers::ThreadEnd;
pub use local_node::{LocalNode, WeakNode};
pub use names::NameError;
pub use observe::Ended;
pub use peers::{NodeDownReason, Peer, PeerEvent};
pub use runtimes::SetDefaultError;
#[doc(hidden)]
pub use skipped_time::SkippedTime;
#[doc(hidden)]
pub use vitals::{NodeFailure, Vitals};

pub(crate) use runtimes::node_of_runtime_or_default;
