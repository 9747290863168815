//! Nodes: their processes, local names, and signals from and to other nodes.

mod local_node;
mod handles;
mod process_cache;
mod serial_hasher;
mod permanent_extensions;
mod runtimes;
mod names;
mod keyed_table;
mod deliver;
mod relate;
mod observe;
mod exit_hook;
mod end_notices;
mod end_counter;
mod peers;
mod remote;
mod timers;
mod lease;
mod skipped_time;
mod rest;
mod vitals;
mod shutdown;

pub use deliver::Delivery;
#[doc(hidden)]
pub use exit_hook::ExitHook;
pub use keyed_table::{EntityCall, EntityTable};
pub use local_node::{LocalNode, WeakNode};
pub use names::NameError;
pub use observe::Ended;
pub use peers::{NodeDownReason, Peer, PeerEvent};
#[doc(hidden)]
pub use remote::flood_handler::FloodHandler;
pub use runtimes::SetDefaultError;
#[doc(hidden)]
pub use shutdown::leftovers::ThreadEnd;
#[doc(hidden)]
pub use shutdown::watch::{StopRule, StopWatch};
#[doc(hidden)]
pub use skipped_time::SkippedTime;
#[doc(hidden)]
pub use vitals::{NodeFailure, Vitals};

pub(crate) use runtimes::node_of_runtime_or_default;
