//! `State`: the observed node, and the latest measurements of the observer.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use noex_cluster::{Cluster, SessionStats};
use noex_core::{LocalNode, NodeId};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::dashboard::Census;

/// The observed node, and the latest measurements, which `watch.rs` writes.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) node: LocalNode,
    pub(crate) cluster: Cluster,
    pub(crate) servers: Mutex<BTreeMap<ServerType, ServerTotals>>,
    pub(crate) census: watch::Sender<Arc<Census>>,
    /// How long the latest probe task has waited, or is still waiting, to run.
    pub(crate) runtime_delay: Mutex<Duration>,
    pub(crate) round_trips: Mutex<BTreeMap<NodeId, Duration>>,
}

/// The name of a server's type, or `none` for other processes.
pub(crate) type ServerType = Cow<'static, str>;

/// All processes of one type.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ServerTotals {
    pub(crate) processes: u64,
    pub(crate) queued: u64,
    pub(crate) queued_max: u64,
    pub(crate) high_water: u64,
    pub(crate) full_mailboxes: u64,
    pub(crate) slow_handlers: u64,
    /// Includes the dropped messages of processes that have ended.
    pub(crate) dropped: u64,
}

/// An open session with another node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Session {
    /// The other node and the traffic.
    pub stats: SessionStats,
    /// The duration of a recent call to the other node. Only measured for neighbours, which
    /// always have a session, so that other sessions can still close when they are idle.
    pub round_trip: Option<Duration>,
}

impl State {
    pub(crate) fn new(node: LocalNode, cluster: Cluster) -> Self {
        Self {
            node,
            cluster,
            servers: Mutex::default(),
            census: watch::Sender::default(),
            runtime_delay: Mutex::default(),
            round_trips: Mutex::default(),
        }
    }

    pub(crate) fn sessions(&self) -> Vec<Session> {
        let sessions = self.cluster.sessions().into_iter().map(|stats| Session {
            round_trip: self.round_trips.lock().get(&stats.peer).copied(),
            stats,
        });
        sessions.collect()
    }
}
