//! `State`: the observed node, and the latest measurements of the observer.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use noex_cluster::{Cluster, SessionStats, Status};
use noex_core::{LocalNode, NodeId};
use noex_durable::{Backlog, JobActivity, Joiner, Store, StoreWait};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, watch};

use crate::dashboard::{CanaryVerdict, Census};
use crate::last_events::LastEvents;
use crate::liveness::{BLOCKED_TIME, Liveness};
use crate::work::{Ended, Work};

/// The observed node, and the latest measurements, which `watch.rs` writes.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) node: LocalNode,
    pub(crate) cluster: Cluster,
    /// When the node started, since the Unix epoch. It is read once, so that it identifies the run.
    pub(crate) start_time: Duration,
    pub(crate) last_events: Mutex<LastEvents>,
    pub(crate) servers: Mutex<BTreeMap<ServerType, ServerTotals>>,
    pub(crate) ended: Arc<Ended>,
    /// The totals at the latest scan.
    pub(crate) work: Mutex<Work>,
    /// The verdicts on the canaries at the latest report.
    pub(crate) verdicts: Mutex<Vec<CanaryVerdict>>,
    pub(crate) census: watch::Sender<Arc<Census>>,
    /// The scheduling delay of the node's runtime: how long the latest probe task waited before it
    /// ran, or how long it has been waiting so far.
    pub(crate) runtime_delay: Mutex<Duration>,
    pub(crate) liveness: Liveness,
    pub(crate) round_trips: Mutex<BTreeMap<NodeId, Duration>>,
    /// The durable messages in the store, or `None` unless the latest count has succeeded.
    pub(crate) backlog: Mutex<Option<Vec<Backlog>>>,
    /// The kinds of jobs that were paused at the latest count, if any job waited for a retry.
    pub(crate) paused: Mutex<BTreeSet<String>>,
    /// Starts the next count at once.
    pub(crate) backlog_changed: Notify,
}

/// The name of a server's type, or `none` for other processes.
pub(crate) type ServerType = Cow<'static, str>;

/// Totals over all processes of one server type.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ServerTotals {
    pub(crate) processes: u64,
    pub(crate) queued: u64,
    pub(crate) queued_max: u64,
    pub(crate) high_water: u64,
    pub(crate) full_mailboxes: u64,
    pub(crate) slow_handlers: u64,
    pub(crate) overloaded: u64,
    /// The messages in the queues of pools with workers of this type. `None` if no queue runs.
    pub(crate) pool_queued: Option<u64>,
    /// The number of messages dropped from full mailboxes, including those of ended processes.
    pub(crate) dropped: u64,
}

/// An open session with another node.
///
/// <span class="stab portability">Requires the `observe` feature</span>
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Session {
    /// The ID of the other node, and the traffic statistics of the session.
    pub stats: SessionStats,
    /// The round-trip time of a recent call to the other node. This time is measured only for
    /// neighbours, which are the nodes that this node always stays connected to. Measuring it for
    /// other nodes would prevent idle connections to them from closing.
    pub round_trip: Option<Duration>,
}

impl State {
    pub(crate) fn new(node: LocalNode, cluster: Cluster) -> Self {
        Self {
            start_time: node.wall_clock().saturating_sub(node.uptime()),
            ended: Ended::of(&node),
            work: Mutex::default(),
            verdicts: Mutex::default(),
            node,
            cluster,
            last_events: Mutex::default(),
            servers: Mutex::default(),
            census: watch::Sender::default(),
            runtime_delay: Mutex::default(),
            liveness: Liveness::default(),
            round_trips: Mutex::default(),
            backlog: Mutex::default(),
            paused: Mutex::default(),
            backlog_changed: Notify::new(),
        }
    }

    /// Returns why the program should be restarted, or `None` if it is alive.
    pub(crate) fn reason_not_alive(&self) -> Option<String> {
        if let Some(failure) = self.node.vitals().failure() {
            Some(format!("vital task died: {}", failure.task))
        } else if let Some(reason) = self.liveness.check(&self.node, &self.cluster) {
            Some(reason.to_owned())
        } else if *self.runtime_delay.lock() >= BLOCKED_TIME {
            Some("runtime blocked".to_owned())
        } else {
            None
        }
    }

    /// Returns why the node should get no requests, or `None` if it is ready.
    pub(crate) fn reason_not_ready(&self) -> Option<String> {
        let status = self.cluster.status();
        if status != Status::Running {
            Some(status.to_string())
        } else if Joiner::is_starting(&self.node)
            || StoreWait::is_waiting(&self.node)
            || Store::of(&self.node).is_ok_and(|store| store.conflicts().may_have_to_yield())
        {
            Some(Status::Starting.to_string())
        } else if Store::of(&self.node).is_ok_and(|store| store.conflicts().is_yielding()) {
            Some("cut off".to_owned())
        } else {
            self.reason_not_alive()
        }
    }

    /// Returns what each kind of jobs has done on this node.
    pub(crate) fn job_activity(&self) -> Vec<(Arc<str>, JobActivity)> {
        let Ok(store) = Store::of(&self.node) else {
            return Vec::new();
        };
        let backlog = self.backlog.lock().clone().unwrap_or_default();
        let retried = |kind: &str| {
            backlog
                .iter()
                .find(|known| known.kind == kind)
                .map_or(0, |known| known.retried)
        };
        let mut kinds = store.job_activity(retried);
        let paused = self.paused.lock();
        for (kind, activity) in &mut kinds {
            if paused.contains(&**kind) {
                activity.is_paused = true;
                activity.failing = None;
            }
        }
        kinds
    }

    pub(crate) fn sessions(&self) -> Vec<Session> {
        let sessions = self.cluster.sessions().into_iter().map(|stats| Session {
            round_trip: self.round_trips.lock().get(&stats.peer).copied(),
            stats,
        });
        sessions.collect()
    }
}
