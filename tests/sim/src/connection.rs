//! `Connection`: a simulated TCP connection. Packets arrive in order, late, or not at all.

use noex_cluster::sim::{Message, SessionId};

use crate::time::At;
use crate::truth::InstanceIndex;

/// A connection that carries a session.
#[derive(Debug)]
pub(crate) struct Connection {
    /// The two ends of the connection. The first belongs to the node that dialled.
    pub ends: [End; 2],
}

/// One end of a connection.
#[derive(Debug)]
pub(crate) struct End {
    /// The host of this end.
    pub host: usize,
    /// The instance (one run of a node) at this end.
    pub instance: InstanceIndex,
    /// Whether this end is open.
    pub is_open: bool,
    /// When the last packet on its way to this end arrives. Later packets don't overtake it.
    pub last_at: At,
    /// The time until which the sender is retransmitting a lost packet. Packets that it sends in
    /// the meantime wait, and then leave together.
    pub resent_until: At,
    /// The packets that wait until a retransmission is over, if there are any.
    pub batch: Option<Batch>,
    /// Packets that wait until the path to this end is open again.
    pub held: Vec<Packet>,
    /// The time since which packets for this end have been held because the path is blocked.
    pub held_since: Option<At>,
}

/// Packets that leave together after a retransmission.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Batch {
    /// When the packets leave the sender.
    pub sent_at: At,
    /// When the packets arrive.
    pub at: At,
    /// Whether the batch is lost, and has to be retransmitted itself.
    pub is_resent: bool,
}

impl End {
    /// Returns the departure time of a packet that is sent at `now`, and the batch that the packet
    /// joins, if any.
    pub(crate) fn departure(&mut self, now: At) -> (At, Option<Batch>) {
        if let Some(batch) = self.batch.take_if(|batch| batch.sent_at <= now)
            && batch.is_resent
        {
            self.resent_until = batch.at;
        }
        (now.max(self.resent_until), self.batch)
    }
}

/// A packet on a connection.
#[derive(Debug, Clone)]
pub(crate) enum Packet {
    Message(Message),
    LaneEnd,
    Goodbye,
    Close,
}

/// The index of one end of a connection. It is also the id of the session at this end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EndIndex(pub u32);

impl EndIndex {
    pub(crate) fn of(connection: usize, end: usize) -> Self {
        Self(u32::try_from(2 * connection + end).expect("fewer than 2 billion connections"))
    }

    pub(crate) const fn connection(self) -> usize {
        (self.0 / 2) as usize
    }

    pub(crate) const fn end(self) -> usize {
        (self.0 % 2) as usize
    }

    pub(crate) const fn other(self) -> Self {
        Self(self.0 ^ 1)
    }

    pub(crate) const fn session(self) -> SessionId {
        SessionId(self.0 as u64)
    }

    pub(crate) fn of_session(session: SessionId) -> Self {
        Self(u32::try_from(session.0).expect("the simulator assigned this id"))
    }
}

impl End {
    pub(crate) const fn new(host: usize, instance: InstanceIndex) -> Self {
        Self {
            host,
            instance,
            is_open: false,
            last_at: At::START,
            resent_until: At::START,
            batch: None,
            held: Vec::new(),
            held_since: None,
        }
    }
}
