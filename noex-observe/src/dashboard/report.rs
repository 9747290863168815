//! Pure: `Report`, what one node knows at one moment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use noex_core::NodeId;
use serde::{Deserialize, Serialize};

use super::briefs::Brief;
use super::calls::CallRow;
use super::census::Process;
use super::events::EventRow;
use super::inventory::Branch;
use super::members::Member;
use super::placement::Placement;

/// A duration, or the time since 1970, in milliseconds, as JavaScript uses them.
pub(super) type Millis = u64;

pub(super) const MINUTE: Millis = 60_000;

/// What one node knows at one moment. The lists are shared with the reports before and after it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Report {
    pub(super) time: Millis,
    pub(super) brief: Brief,
    pub(super) connections: Arc<[Connection]>,
    pub(super) processes: Arc<[Process]>,
    pub(super) tree: Arc<[Branch]>,
    pub(super) placement: Arc<[Placement]>,
    pub(super) calls: Arc<[CallRow]>,
    /// The newest first.
    pub(super) events: Arc<[EventRow]>,
    /// All nodes. Not sent to other nodes.
    pub(super) members: Arc<[Member]>,
    /// What other nodes have said about themselves. Not sent to other nodes.
    pub(super) briefs: Arc<BTreeMap<NodeId, Brief>>,
}

/// What a client shows. It decides which lists of a report are sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum View {
    Overview,
    Processes,
    Tree,
    Placement,
    Calls,
    Events,
    /// Only nodes, figures and problems. Also stands for views that need none of the lists.
    #[default]
    #[serde(other)]
    Status,
}

/// An open session.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Connection {
    pub(super) peer: NodeId,
    pub(super) round_trip_ms: Option<f32>,
    pub(super) sent_bytes: u64,
    pub(super) received_bytes: u64,
}

impl Report {
    /// Returns the part that `view` shows.
    pub(super) fn select(&self, view: View) -> Self {
        let mut part = Self {
            time: self.time,
            brief: self.brief.clone(),
            connections: Arc::clone(&self.connections),
            ..Self::default()
        };
        match view {
            View::Status => {}
            View::Overview => {
                part.placement = self.placement.iter().take(1).cloned().collect();
                let mut kinds = BTreeSet::new();
                let latest = self.events.iter().filter(|it| kinds.insert(it.kind));
                part.events = latest.cloned().collect();
            }
            View::Processes => part.processes = Arc::clone(&self.processes),
            View::Tree => part.tree = Arc::clone(&self.tree),
            View::Placement => part.placement = Arc::clone(&self.placement),
            View::Calls => part.calls = Arc::clone(&self.calls),
            View::Events => part.events = Arc::clone(&self.events),
        }
        part
    }

    /// Returns the processes of both the list and the tree.
    pub(super) fn all_processes(&self) -> impl Iterator<Item = &Process> {
        let supervised = self.tree.iter().filter_map(|it| it.process.as_ref());
        self.processes.iter().chain(supervised)
    }
}

pub(super) fn millis(duration: Duration) -> Millis {
    duration.as_millis().try_into().unwrap_or(Millis::MAX)
}
