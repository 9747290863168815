//! The ground truth of a run: all node instances, and the events that each node received.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use noex_core::NodeDownReason;

use crate::time::At;

/// An instance of a node, as an index into [`Truth::instances`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct InstanceIndex(pub u32);

/// An instance of a node: one run of its process, from start to end.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Instance {
    /// The host of the node.
    pub node: usize,
    /// The addresses of the seeds with which it started.
    pub seeds: Vec<SocketAddr>,
    /// When the process ended, for any reason.
    pub ended_at: Option<At>,
    /// When the node began to leave the cluster.
    pub left_at: Option<At>,
    /// The time since which the node has been unable to reach some of the others.
    pub silent_since: Option<At>,
    /// When the node could reach the others again.
    pub repaired_at: Option<At>,
}

impl Instance {
    /// Returns `true` if some other nodes could not receive this instance's messages at `at` or
    /// shortly before. The margin is needed because retransmitted packets arrive some time after a
    /// path is repaired.
    #[must_use]
    pub fn is_silent(&self, at: At, silence_min: Duration) -> bool {
        let is_repaired = self
            .repaired_at
            .is_some_and(|repaired_at| at - repaired_at > 2 * silence_min);
        self.silent_since.is_some() && !is_repaired
    }
}

/// An event about another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum EventKind {
    /// The node is up.
    Up,
    /// The node is down.
    Down(NodeDownReason),
    /// A session with the node has opened.
    Opened,
    /// A session with the node was requested.
    Requested,
    /// The session with the node was lost, or could not be opened.
    Lost,
    /// The session with the node was closed because it was idle.
    IdleClosed,
}

impl EventKind {
    /// Returns `true` if the event changes which nodes are up.
    #[must_use]
    pub const fn is_change(self) -> bool {
        matches!(self, Self::Up | Self::Down(_))
    }
}

/// An event that a node received.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct LogEntry {
    /// The time of the event.
    pub at: At,
    /// The instance that received the event.
    pub to: InstanceIndex,
    /// The instance that the event is about.
    pub about: InstanceIndex,
    /// The event.
    pub kind: EventKind,
    /// Whether `to` considered `about` up before.
    pub was_up: bool,
}

/// The load of a node at one moment.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct Load {
    /// The number of sessions.
    pub sessions: usize,
    /// The number of dials in progress.
    pub dials: usize,
}

/// The ground truth of a run, against which the invariants check what the nodes report.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Truth {
    /// All instances, including those that have ended.
    pub instances: Vec<Instance>,
    /// The detection time minus one heartbeat interval. A node must have been silent for at least
    /// this time before it is reported down.
    pub silence_min: Duration,
    /// The number of nodes.
    pub size: usize,
    /// Whether the faults of the run are so mild that no live node may be reported down.
    pub forbids_false_downs: bool,
    /// Hosts of seed nodes.
    pub seeds: BTreeSet<usize>,
    /// The pairs of hosts in which one has disconnected the other. Each pair is stored in both
    /// orders.
    pub disconnected: BTreeSet<[usize; 2]>,
}

impl Truth {
    /// Returns an instance.
    #[must_use]
    pub fn instance(&self, index: InstanceIndex) -> &Instance {
        &self.instances[index.0 as usize]
    }

    /// Returns `true` if the node of an instance has ended or is leaving.
    #[must_use]
    pub fn is_over(&self, index: InstanceIndex) -> bool {
        let instance = self.instance(index);
        instance.ended_at.is_some() || instance.left_at.is_some()
    }
}
