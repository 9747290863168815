//! Clustering for noex: discovery, authenticated sessions, gossip-based membership and the wire
//! format.
//!
//! This crate is part of `noex`. Programs depend on `noex`, not on this crate.
//!
//! Two nodes are connected by a *session*. A session has a control connection for heartbeats and
//! membership, and a data connection, the *lane*, for *signals*, such as the messages and links
//! between processes. A `Creation` identifies one run of a node, from its start to its exit.
//!
//! The protocol logic is in `proto`, which uses no sockets, clocks or tasks. The tokio tasks in
//! `net` carry out the decisions that `proto` makes. `testing` simulates the sockets and the
//! membership protocol, and runs the real code for everything else.
//!
//! This crate deals with nodes, pids and signals, and treats payloads as opaque bytes. It is
//! independent of user types, servers, supervisors and stores. To order the signals on a lane, it
//! does need to know the registry's local name, and the slot in an entity's address.
//!
//! To read the code, follow the order in which `lib.rs` declares the modules.

pub mod config;
pub mod secret;
pub mod discovery;
mod abort_on_drop;
mod proto;
mod net;
mod router;
mod seed_routes;
mod listener;
mod address;
mod node_info;
mod event;
mod view;
mod node_info_server;
mod cluster;
#[cfg(feature = "testing")]
pub mod testing;
#[cfg(any(test, fuzzing))]
#[doc(hidden)]
pub mod fuzzing;
#[doc(hidden)]
pub mod sim;

pub use address::BindError;
pub use cluster::{BoundCluster, Cluster};
pub use config::{
    Advertise, BackoffSettings, ClusterConfig, ConfigError, Jitter, Preset, Seed, SeedError,
    ValidConfig,
};
pub use discovery::{Discovery, DiscoveryError, Dns, StaticList};
pub use event::Subscription;
pub use event::{ClusterEvent, Events, Missed};
pub use node_info::{NodeInfo, NodeStatus, SessionStats, Snapshot, Stats};
#[doc(hidden)]
pub use proto::handshake::NextVersion;
pub use proto::membership::Status;
#[doc(hidden)]
pub use proto::paths::PathFault;
pub use secret::{Secret, SecretError};
