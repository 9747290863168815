//! `NodeInfo`, `Snapshot` and `Stats`: what a node knows about its cluster.

use std::fmt;
use std::time::Duration;

use noex_core::NodeId;
use serde::{Deserialize, Serialize};

use crate::proto::membership::Status;

/// Information about another node, as seen by this node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeInfo {
    /// The ID of the node.
    pub id: NodeId,
    /// Whether the node is up.
    pub status: NodeStatus,
    /// The number of processes on the node, according to the latest statistics received from it.
    pub process_count: u64,
    /// How long the node has been running. Zero if it is not up.
    pub uptime: Duration,
    /// The time since the node last reported its state. These reports either arrive directly in
    /// heartbeats or are relayed by other nodes, because in a large cluster each node sends
    /// heartbeats to only some of its peers.
    pub last_heartbeat_ago: Duration,
}

/// A node's view of its cluster at a point in time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Snapshot {
    /// The status of this node.
    pub status: Status,
    /// The ID of this node.
    pub local_node_id: NodeId,
    /// How long ago this node started joining its cluster.
    pub uptime: Duration,
    /// The other known nodes, including those that have gone down or left, sorted by ID. A node is
    /// forgotten after it has been down for 24 hours.
    pub nodes: Vec<NodeInfo>,
}

impl Snapshot {
    /// Returns the other nodes that are up, whether or not this node currently has a connection to
    /// them.
    pub fn connected_nodes(&self) -> impl Iterator<Item = &NodeInfo> {
        self.nodes
            .iter()
            .filter(|node| node.status == NodeStatus::Up)
    }
}

/// Whether a node is up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NodeStatus {
    /// The node is a member of the cluster. A connection to it is opened on demand.
    Up,
    /// Nothing was heard from the node for too long, or its connections were closed.
    Down,
    /// The node has left the cluster gracefully.
    Left,
}

impl fmt::Display for NodeStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Up => "up",
            Self::Down => "down",
            Self::Left => "left",
        })
    }
}

/// A node's connection and member counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// The number of open sessions.
    pub sessions: usize,
    /// The number of outgoing connection attempts in progress.
    pub pending_dials: usize,
    /// The number of other known members, whether or not they are up.
    pub known_members: usize,
}

/// Traffic statistics for an open session (a connection to another node), excluding heartbeats and
/// gossip.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SessionStats {
    /// The other node.
    pub peer: NodeId,
    /// The number of bytes sent since the session was opened.
    pub sent_bytes: u64,
    /// The number of bytes received since the session was opened.
    pub received_bytes: u64,
    /// The number of bytes waiting to be sent.
    pub queued_bytes: usize,
    /// The total size of the messages that were sent to the other node but have not yet been taken
    /// from the recipients' mailboxes.
    #[serde(default)]
    pub unhandled_sent_bytes: usize,
    /// The total size of the messages from the other node that are waiting in this node's
    /// mailboxes.
    #[serde(default)]
    pub unhandled_received_bytes: usize,
    /// The flow control window, in bytes. It limits the total size of the messages from the other
    /// node that can be waiting in this node's mailboxes. The limit applies separately to small
    /// messages and large messages.
    #[serde(default)]
    pub window_bytes: usize,
}
