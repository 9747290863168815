//! `DriverEvent`: what other tasks report to the driver.

use std::time::Duration;

use noex_core::Peer;
use tokio::sync::oneshot;

use super::stream::SecureStream;
use crate::proto::handshake::Hello;
use crate::proto::membership::{DialFailure, DialId, Input, NodeStats, SessionId};
use crate::proto::wire::AcceptVerdict;

/// An event that another task reports to the driver.
#[derive(Debug)]
pub(super) enum DriverEvent {
    /// An input that the driver only passes on to the membership machine.
    Input(Input),
    /// The host name of a dial can't be resolved. `DialFailed` follows.
    Unresolved { dial: DialId },
    /// A dial failed.
    DialFailed { dial: DialId, how: DialFailure },
    /// A dial was accepted, and all its streams are open.
    Dialled {
        dial: DialId,
        greeting: Greeting,
        control: Box<SecureStream>,
        lane: Box<SecureStream>,
    },
    /// A peer asks for a session.
    Asked {
        greeting: Greeting,
        verdict: oneshot::Sender<AcceptVerdict>,
    },
    /// The peer was told that its session is accepted.
    Accepted {
        session: SessionId,
        control: Box<SecureStream>,
    },
    /// A peer asks to use a connection as the lane of a session.
    LaneAsked {
        session: SessionId,
        greeting: Greeting,
        verdict: oneshot::Sender<AcceptVerdict>,
    },
    /// The peer was told that its lane is accepted.
    LaneAccepted {
        session: SessionId,
        lane: Box<SecureStream>,
    },
    /// The peer did not open the lane of an accepted session in time.
    LaneOverdue { session: SessionId },
}

/// The identity that a peer has proved in the handshake, and its statistics.
#[derive(Debug, Clone)]
pub(super) struct Greeting {
    /// The peer's node id and creation (run identifier).
    pub(super) peer: Peer,
    /// The peer's static public key, which the handshake has verified.
    pub(super) key: [u8; 32],
    /// The incarnation that this run of the node started with. A node raises its incarnation to
    /// refute a report that it is down.
    pub(super) incarnation: u64,
    /// How often the peer expects a keep-alive frame, if it has said so.
    pub(super) keep_alive: Option<Duration>,
    /// The statistics that the peer sent.
    pub(super) stats: NodeStats,
}

impl Greeting {
    pub(super) fn new(hello: &Hello, key: [u8; 32]) -> Self {
        Self {
            peer: Peer::new(hello.node.clone(), hello.creation),
            key,
            incarnation: hello.incarnation,
            keep_alive: hello.keep_alive,
            stats: NodeStats {
                process_count: hello.process_count,
                uptime: hello.uptime,
            },
        }
    }

    /// Whether both greetings are by the same creation of a node, with the same key.
    pub(super) fn is_of(&self, other: &Self) -> bool {
        self.peer == other.peer && self.key == other.key
    }
}
