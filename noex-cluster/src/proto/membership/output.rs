//! Pure: the outputs of the membership machine.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use noex_core::{Creation, NodeDownReason, NodeId, Peer};

use super::message::{Message, NodeStats};
use super::status::Status;
use crate::proto::wire::Refusal;

/// Identifies a dial. Assigned by the machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DialId(pub u64);

/// Identifies a session on this node. Assigned by the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u64);

/// The target of a dial.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Endpoint {
    /// An address of a seed.
    Address(SocketAddr),
    /// An address of a seed that has already led to this node's cluster. A failure is not logged.
    Redial(SocketAddr),
    /// The advertised address of a member.
    Node(NodeId),
}

impl Endpoint {
    /// Whether this is an address of a seed, which can lead to several nodes.
    pub(crate) const fn is_seed(&self) -> bool {
        matches!(self, Self::Address(_) | Self::Redial(_))
    }
}

/// An action that the membership machine asks the driver to perform.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Resolve the addresses of a seed.
    Resolve { seed: usize },
    /// Open a connection and authenticate the node that answers.
    Dial { dial: DialId, to: Endpoint },
    /// Complete the handshake of this dial and ask for a session.
    Proceed { dial: DialId },
    /// Cancel the dial.
    CancelDial { dial: DialId },
    /// Answer a node that asks for a session.
    Answer {
        session: SessionId,
        answer: Result<(), Refusal>,
    },
    /// Send a heartbeat.
    Heartbeat { session: SessionId },
    /// Send a message on the control connection.
    Send {
        session: SessionId,
        message: Message,
    },
    /// End the lane after the queued signals, say goodbye, and close the session.
    Goodbye { session: SessionId },
    /// End the lane after the queued signals. Later signals wait for the next session.
    EndLane { session: SessionId },
    /// The session was closed because it was idle. No signal was lost.
    IdleSessionClosed { peer: Peer },
    /// Close all streams of the session.
    CloseSession { session: SessionId },
    /// A node is up. There may be no session with it.
    PeerUp { peer: Peer },
    /// A session with a node that is up has opened. Signals to the node use it from now on.
    SessionOpened { peer: Peer, session: SessionId },
    /// The session with a node that is up was lost, or a requested one could not be opened.
    SessionLost { peer: Peer },
    /// A node is down.
    PeerDown { peer: Peer, reason: NodeDownReason },
    /// The neighbours that have a session with this node. A payload that every node forwards to its
    /// own neighbours reaches the whole cluster.
    Neighbours { nodes: Vec<Creation> },
    /// The statistics of a member, and their age.
    Stats {
        peer: Peer,
        stats: NodeStats,
        age: Duration,
    },
    /// A member that has been down for a long time was forgotten.
    Forgotten { node: NodeId },
    /// The status of this node changed.
    Status(Status),
    /// A condition to log.
    Notice(Notice),
}

/// A condition that the operator should know about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// The node at a seed's address has another name than expected.
    SeedNameMismatch {
        address: SocketAddr,
        expected: String,
        found: NodeId,
    },
    /// Another live node has this node's identity. `is_member`: this node has a session with at
    /// least one other node.
    IdentityInUse { is_member: bool },
    /// A node presented another static key than the one that is known for its creation.
    KeyMismatch { peer: Peer },
    /// Two live nodes have the same identity. `peer` is the second one, which was refused.
    DuplicatePeer { peer: Peer },
    /// The member limit is reached, so `node` was not added to the member table.
    MemberLimitReached { node: NodeId },
    /// This process or its host was paused.
    Paused,
    /// The heartbeats of a node are missing. It is down if it stays silent for `detection_time`.
    Silent {
        peer: Peer,
        silence: Duration,
        detection_time: Duration,
    },
    /// A node that was silent is heard from again.
    HeardAgain { peer: Peer },
}

impl fmt::Display for DialId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "dial {}", self.0)
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "session {}", self.0)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) | Self::Redial(address) => address.fmt(f),
            Self::Node(node) => node.fmt(f),
        }
    }
}
