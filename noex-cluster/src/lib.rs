//! Discovery, authenticated sessions, membership and the wire format.
//!
//! This crate is a part of `noex`. Programs depend on `noex`, not on this crate.
//!
//! Two nodes are connected by a *session*. It has a control connection for heartbeats and
//! membership, and a *lane* for *signals*, such as the messages and links between processes. A
//! `Creation` identifies one run of a node, from its start to its exit.
//!
//! The protocols are in `proto`, which has no sockets, clocks or tasks. The tokio tasks in `net`
//! carry out its decisions. `testing` replaces the sockets and the membership protocol with a
//! simulation, and runs the rest.
//!
//! This crate may know nodes, pids and signals, and treats a payload as bytes. It does not know the
//! types of a user, servers, supervisors or stores. To order the signals of a lane, it knows the
//! local name of the registry, and the slot in the address of an entity.
//!
//! The modules, in the order in which to read them:

pub mod config;
pub mod secret;
pub mod discovery;
mod abort_on_drop;
mod proto;
mod net;
mod router;
mod seed_routes;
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
pub use secret::{Secret, SecretError};
