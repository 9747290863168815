//! Pure: the messages between members on the control connection.

use std::sync::Arc;
use std::time::Duration;

use noex_core::{Creation, Peer};
use serde::{Deserialize, Serialize};

/// The maximum number of records in one message, so that gossip does not delay heartbeats. Further
/// records from a peer are ignored.
pub(crate) const RECORDS_MAX: usize = 64;

/// The maximum number of updates in one message. Further updates from a peer are ignored.
pub(crate) const UPDATES_MAX: usize = 128;

/// The maximum number of reports in one digest. Further reports from a peer are ignored.
pub(crate) const REPORTS_MAX: usize = 8;

/// A message between members on the control connection. Later versions can add variants, because
/// unknown messages are skipped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// The sender is alive. Carries its statistics.
    Heartbeat(NodeStats),
    /// Asks the receiver for a [`Pong`](Message::Pong).
    Ping,
    /// Answers a [`Ping`](Message::Ping).
    Pong,
    /// Asks the receiver to check whether the member `about` is alive.
    #[serde(rename = "Ask")]
    IndirectPing {
        /// The creation of the member to check.
        about: Creation,
    },
    /// Answers an [`IndirectPing`](Message::IndirectPing): the sender has just heard from the
    /// member.
    #[serde(rename = "Seen")]
    IndirectAck {
        /// The creation of the member that was checked.
        #[serde(rename = "who")]
        about: Creation,
    },
    /// Answers an [`IndirectPing`](Message::IndirectPing): the sender has not heard from the member
    /// either.
    #[serde(rename = "Unseen")]
    IndirectNack {
        /// The creation of the member that was checked.
        #[serde(rename = "who")]
        about: Creation,
    },
    /// Updates that are gossiped to all members.
    #[serde(rename = "News")]
    Updates(Arc<Vec<Update>>),
    /// The sender's view of all members, split into several messages if needed.
    State(State),
    /// A summary of the sender's view.
    Digest(Digest),
    /// The session has been idle for a long time. The sender has ended its lane or is about to, and
    /// asks the receiver to end its lane too.
    #[serde(rename = "Rest")]
    IdleClose,
    /// The sender has received everything that the receiver sent on its lane. The session closes
    /// when both sides have sent this message.
    #[serde(rename = "Rested")]
    IdleCloseAck,
}

/// An update that is gossiped: each node forwards it to its neighbours once, if it was new to that
/// node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Update {
    /// A member is up. A record with a new incarnation originates from the member itself.
    Up(MemberRecord),
    /// A member left the cluster.
    Left(Life),
    /// The sender considers a member down, but other nodes may consider it up. This does not take
    /// the member down at once: it receives the update too, and can refute it by raising its
    /// incarnation.
    Down(Life),
    /// A vote to declare a member down.
    Vote(Vote),
    /// The sender has just heard from a member that is suspected because of its silence.
    Heard(Life),
    /// The member with this creation announces that it is reachable and takes part in the current
    /// partition check.
    Present(Creation),
}

/// Identifies one life (run) of a node, together with its incarnation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Life {
    pub creation: Creation,
    /// The life's incarnation, a number that the node raises to refute a report that it is down.
    pub incarnation: u64,
}

impl Life {
    /// Whether this is the later of two lives (runs) of one node. Incarnations decide this, because
    /// each life uses its start time as its first incarnation, and raises it if it learns of an
    /// earlier life with a higher one.
    pub(crate) fn is_later_than(self, other: Self) -> bool {
        (self.incarnation, self.creation) > (other.incarnation, other.creation)
    }
}

/// One member's vote to declare another one down. Its age is a duration, so that clocks of
/// different nodes are never compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The suspected member.
    pub suspect: Life,
    /// The member that votes.
    pub voter: Creation,
    /// How long the suspect has been silent.
    pub age: Duration,
    /// The reason for the vote.
    pub cause: Cause,
}

/// Why a member votes against another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// No heartbeat or other data arrived.
    Silent,
    /// The connection closed, and a new one was refused, reset, or answered by another node or a
    /// later run.
    Closed,
}

/// Statistics of a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStats {
    /// The number of processes on the node.
    pub process_count: u64,
    /// How long the node has been running.
    pub uptime: Duration,
}

/// Statistics of another node, as received earlier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The creation of the node that the statistics are about.
    pub creation: Creation,
    /// The statistics of that node.
    #[serde(rename = "facts")]
    pub stats: NodeStats,
    /// The age of the statistics.
    pub age: Duration,
}

/// The identity of one life (run) of a node. It never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberIdentity {
    /// The node id, which contains the advertised address, and the creation.
    pub peer: Peer,
    /// The node's static public key, which changes with each restart.
    pub key: [u8; 32],
}

/// What a node knows about one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Record")]
pub struct MemberRecord {
    /// The member's identity.
    #[serde(rename = "who")]
    pub identity: Arc<MemberIdentity>,
    /// A number that the member raises to refute a report that it is down. The record with the
    /// higher incarnation is newer.
    pub incarnation: u64,
    /// The member's state, as the sender sees it.
    #[serde(rename = "standing")]
    pub state: MemberState,
}

/// The state of a member in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberState {
    /// The member is up.
    Up,
    /// The member was silent, or its connections closed.
    Down,
    /// The member left the cluster.
    Left,
}

/// The sender's view of all members, or a part of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The records of the members in this part of the view.
    pub records: Vec<MemberRecord>,
    /// Whether the receiver should answer with its own view.
    #[serde(rename = "is_question")]
    pub is_request: bool,
}

/// A summary of the sender's view.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest {
    /// A hash of the members that are up and their incarnations. Equal views have equal hashes.
    pub view: u64,
    /// Whether the view has not changed for a while. Then a difference is not caused by updates
    /// that are still on their way.
    pub is_settled: bool,
    /// Statistics of some other nodes.
    pub reports: Vec<Report>,
}

impl Update {
    /// Splits the updates into messages.
    pub(crate) fn messages(updates: &[Self]) -> impl Iterator<Item = Message> {
        updates
            .chunks(UPDATES_MAX)
            .map(|chunk| Message::Updates(Arc::new(chunk.to_vec())))
    }
}

impl MemberRecord {
    /// Creates the record of a member that is up.
    pub(crate) fn up(peer: Peer, key: [u8; 32], incarnation: u64) -> Self {
        Self {
            identity: Arc::new(MemberIdentity { peer, key }),
            incarnation,
            state: MemberState::Up,
        }
    }

    /// The creation and incarnation of the member that the record is about.
    pub(crate) fn life(&self) -> Life {
        Life {
            creation: self.identity.peer.creation,
            incarnation: self.incarnation,
        }
    }
}

impl State {
    /// Splits the records into messages. The last one asks for the receiver's view if
    /// `is_request`.
    pub(crate) fn messages(
        records: &[MemberRecord],
        is_request: bool,
    ) -> impl Iterator<Item = Message> + '_ {
        let last = records.len().div_ceil(RECORDS_MAX).saturating_sub(1);
        records
            .chunks(RECORDS_MAX)
            .enumerate()
            .map(move |(index, chunk)| {
                Message::State(Self {
                    records: chunk.to_vec(),
                    is_request: is_request && index == last,
                })
            })
    }
}

/// The hash function of the protocol, for views and for positions on the rings: the mixing function
/// of `SplitMix64`. It is bijective, so different inputs have different outputs.
pub(crate) const fn mix(bits: u64) -> u64 {
    let bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the variant names, field names and strings in the encoded message, in order.
    fn names(message: &Message) -> String {
        let bytes = rmp_serde::to_vec_named(message).unwrap();
        let text = String::from_utf8_lossy(&bytes);
        let names = text.split(|c: char| !c.is_ascii_alphabetic() && c != '_');
        let names: Vec<&str> = names.filter(|name| !name.is_empty()).collect();
        names.join(" ")
    }

    #[test]
    fn messages_keep_the_names_that_other_versions_know() {
        let about = Creation::from_bits(1);
        let id = "name@host:1".parse().unwrap();
        let identity = Arc::new(MemberIdentity {
            peer: Peer::new(id, about),
            key: [0; 32],
        });
        let record = MemberRecord {
            identity,
            incarnation: 1,
            state: MemberState::Up,
        };
        let report = Report {
            creation: about,
            stats: NodeStats::default(),
            age: Duration::ZERO,
        };
        let messages = [
            Message::IndirectPing { about },
            Message::IndirectAck { about },
            Message::IndirectNack { about },
            Message::State(State {
                records: vec![record],
                is_request: false,
            }),
            Message::Digest(Digest {
                view: 0,
                is_settled: false,
                reports: vec![report],
            }),
        ];
        let expected = [
            "Ask about",
            "Seen who",
            "Unseen who",
            "State records who peer id name host creation key incarnation standing Up is_question",
            "Digest view is_settled reports creation facts process_count uptime secs nanos age secs \
             nanos",
        ];
        assert_eq!(messages.each_ref().map(names), expected);
    }
}
