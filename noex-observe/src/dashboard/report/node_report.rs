//! Pure: `Report`, a snapshot of one node's data for the dashboard.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use noex_cluster::PathFault;
use noex_core::NodeId;
use noex_placement::Holding;
use noex_registry::PublishingStats;
use noex_supervisor::parts::{DownChild, SlowStart};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::branch::Branch;
use super::briefs::Brief;
use super::calls::CallRow;
use super::census::Process;
use super::events::EventRow;
use super::members::Member;
use super::overload::Overload;
use super::placement::{Placement, first_named};
use super::time::Millis;

const BROKEN_PATHS_MAX: usize = 16;

/// A snapshot of one node's data. The lists are in `Arc`s, so that successive reports can share
/// those that have not changed.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Report {
    pub(crate) time: Millis,
    pub(crate) brief: Brief,
    pub(crate) connections: Arc<[Connection]>,
    pub(crate) processes: Arc<[Process]>,
    pub(crate) tree: Arc<[Branch]>,
    pub(crate) placement: Arc<[Placement]>,
    pub(crate) calls: Arc<[CallRow]>,
    pub(crate) publishing: Option<PublishingStats>,
    /// The latest events, the newest first.
    pub(crate) events: Arc<[EventRow]>,
    /// The last jobs of each function that have given up.
    pub(crate) given_up: Vec<Value>,
    /// What the hosts of the node have. Only its problems are kept and sent.
    #[serde(skip)]
    pub(crate) holdings: Arc<[Holding]>,
    /// Only its problem is kept and sent.
    #[serde(skip)]
    pub(crate) overload: Option<Overload>,
    /// The number of servers that the store holds up. Only its problem is kept and sent.
    #[serde(skip)]
    pub(crate) waiting_for_store: usize,
    /// Only their problems are kept and sent.
    #[serde(skip)]
    pub(crate) down_children: Vec<DownChild>,
    /// Only their problems are kept and sent.
    #[serde(skip)]
    pub(crate) slow_starts: Vec<SlowStart>,
    /// Only their problem and `Brief::unreachable` are sent.
    #[serde(skip)]
    pub(crate) broken_paths: Vec<(NodeId, PathFault)>,
    /// The names of the supervisors with dynamic children. It is empty unless a child is down.
    #[serde(skip)]
    pub(crate) dynamic_supervisors: Vec<String>,
    /// When the report was made, if it is a neighbour's copy of it.
    #[serde(skip)]
    pub(crate) copied_at: Option<Millis>,
    /// All nodes of the cluster, as this node sees them. Not sent to other nodes.
    pub(crate) members: Arc<[Member]>,
    /// The latest summaries received from other nodes. Not sent to other nodes.
    pub(crate) briefs: Arc<BTreeMap<NodeId, Brief>>,
}

/// The view that a client is showing. It determines which lists of a report are sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum View {
    Overview,
    Processes,
    Tree,
    Placement,
    Calls,
    Events,
    Jobs,
    /// Only nodes, key figures and problems. Unknown view names also map to this variant, which
    /// covers the views that need none of the lists.
    #[default]
    #[serde(other)]
    Status,
}

/// An open session.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Connection {
    pub(crate) peer: NodeId,
    pub(crate) round_trip_ms: Option<f32>,
    pub(crate) sent_bytes: u64,
    pub(crate) received_bytes: u64,
}

impl Report {
    /// Records the first few of the paths, which are sorted by their peers.
    pub(crate) fn set_broken_paths(&mut self, mut paths: Vec<(NodeId, PathFault)>) {
        paths.truncate(BROKEN_PATHS_MAX);
        for (peer, fault) in &paths {
            let cause = fault.name().to_owned();
            self.brief.unreachable.insert(peer.clone(), cause);
        }
        self.broken_paths = paths;
    }

    /// Returns a copy of the report with only the lists that `view` needs. The overview shows one
    /// placement: the first that one of the `troubled` names refers to, or else the largest.
    pub(crate) fn select(&self, view: View, troubled: &[String]) -> Self {
        let mut part = Self {
            time: self.time,
            copied_at: self.copied_at,
            brief: self.brief.clone(),
            connections: Arc::clone(&self.connections),
            ..Self::default()
        };
        match view {
            View::Status => {}
            View::Overview => {
                let shown = first_named(&self.placement, troubled).into_iter();
                part.placement = shown.chain(&*self.placement).take(1).cloned().collect();
                let mut kinds = BTreeSet::new();
                let latest = self.events.iter().filter(|event| kinds.insert(event.kind));
                part.events = latest.cloned().collect();
            }
            View::Processes => part.processes = Arc::clone(&self.processes),
            View::Tree => part.tree = Arc::clone(&self.tree),
            View::Placement => part.placement = Arc::clone(&self.placement),
            View::Calls => {
                part.calls = Arc::clone(&self.calls);
                part.publishing = self.publishing;
            }
            View::Events => part.events = Arc::clone(&self.events),
            View::Jobs => part.given_up.clone_from(&self.given_up),
        }
        part
    }

    /// Returns the processes in `processes`, followed by those in `tree`.
    pub(crate) fn all_processes(&self) -> impl Iterator<Item = &Process> {
        let supervised = self
            .tree
            .iter()
            .filter_map(|branch| branch.process.as_ref());
        self.processes.iter().chain(supervised)
    }
}
