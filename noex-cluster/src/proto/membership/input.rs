//! Pure: the inputs of the membership machine.

use std::net::SocketAddr;

use noex_core::{Creation, NodeId, Peer};

use super::message::Message;
use super::output::{DialId, SessionId};
use crate::proto::wire::Refusal;

/// An event that the driver reports to the membership machine.
#[derive(Debug, Clone)]
pub enum Input {
    /// The addresses of a seed. Empty if it can't be resolved now.
    Resolved {
        seed: usize,
        addresses: Vec<SocketAddr>,
    },
    /// The node that answered a dial has authenticated. This node has not identified itself to it
    /// yet.
    Identified {
        dial: DialId,
        peer: Peer,
        key: [u8; 32],
    },
    /// A dial failed.
    DialFailed { dial: DialId, how: DialFailure },
    /// An authenticated node asks for a session.
    Asked {
        session: SessionId,
        peer: Peer,
        key: [u8; 32],
    },
    /// An accepted session closed before all its streams were open.
    AcceptFailed { session: SessionId },
    /// All streams of a session are open.
    SessionOpened {
        session: SessionId,
        peer: Peer,
        key: [u8; 32],
        /// The incarnation that the peer started with. It raises its incarnation to refute a report
        /// that it is down.
        incarnation: u64,
        via: Via,
    },
    /// A stream of the session closed.
    Closed { session: SessionId, stream: Stream },
    /// The peer said goodbye on the control connection.
    Goodbye { session: SessionId },
    /// The peer ended its lane, and everything that it sent on the lane was delivered.
    LaneEnded { session: SessionId },
    /// Authenticated bytes arrived on the control connection.
    Heard { session: SessionId },
    /// A message arrived on the control connection.
    Message {
        session: SessionId,
        message: Message,
    },
    /// A signal is queued for this peer and needs a session.
    Wanted { peer: Creation },
    /// The session has been idle for a long time, and no local process depends on the peer.
    CloseIdle { session: SessionId },
    /// The initial sync with the cluster has completed, so this node can change to `Running`.
    Synced,
    /// This run of a node should be a member, although no seed may lead to it.
    Introduce { peer: Peer },
    /// The user asks for a session with this member, without delay.
    Reconnect { node: NodeId },
    /// The user asks to end the session with this member, and to open no new one.
    Disconnect { node: NodeId },
    /// The user asks to leave the cluster.
    Leave,
}

/// Which side dialled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Via {
    /// This node dialled, and this is the id of the dial.
    Dial(DialId),
    /// The peer dialled.
    Accept,
}

/// A connection of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stream {
    /// The control connection, which carries heartbeats and gossip.
    Control,
    /// The lane, which carries signals to processes.
    Lane,
}

/// Why a dial failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DialFailure {
    /// The connection was refused: nothing listens at the address.
    Refused,
    /// The connection was closed before the peer had authenticated.
    Reset,
    /// The connection was closed after the peer had authenticated.
    Lost,
    /// The dial timed out.
    NoAnswer,
    /// The node answered and refused the session.
    Declined(Refusal),
}
