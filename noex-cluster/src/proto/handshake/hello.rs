//! Pure: `Hello`, the encrypted data that the two nodes of a handshake exchange about themselves.

use std::time::Duration;

use noex_core::{Creation, NodeId};
use rmp_serde::Deserializer;
use serde::{Deserialize, Serialize};

use super::error::HandshakeError;
use super::supported_versions::{REQUIRED, SupportedVersions};

/// The maximum nesting depth of a hello. This version needs less, but later ones may add fields
/// that are nested more deeply.
const DEPTH_MAX: usize = 8;

/// The data about a node that it sends to its peer in the handshake.
///
/// It is encoded with field names. A reader skips unknown fields, and uses defaults for missing
/// ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    /// The id of the node.
    pub(crate) node: NodeId,
    /// The node's creation, which changes with each restart.
    pub(crate) creation: Creation,
    /// The incarnation that this run of the node started with. A node raises its incarnation to
    /// refute a report that it is down.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) incarnation: u64,
    /// What the connection is for.
    #[serde(default)]
    pub(crate) purpose: Purpose,
    /// The lowest and the highest version of the wire format that the node supports.
    pub(crate) versions: (u16, u16),
    /// The lowest and the highest version of the handshake that the node supports.
    #[serde(default = "first_handshake")]
    pub(crate) handshakes: (u8, u8),
    /// Further features of the node, one bit each.
    #[serde(default)]
    pub(crate) capabilities: u64,
    /// How long the node has been running.
    #[serde(default)]
    pub(crate) uptime: Duration,
    /// The number of processes on the node.
    #[serde(default)]
    pub(crate) process_count: u64,
    /// How often the node expects a keep-alive frame. `None` leaves that to its peer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) keep_alive: Option<Duration>,
}

/// What a connection is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) enum Purpose {
    /// A new session. This is its control connection.
    #[default]
    Session,
    /// A lane of an existing session.
    Lane {
        /// The session's number, which the acceptor sent when it accepted the session.
        session: u64,
    },
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
const fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Hello {
    pub(crate) fn encode(&self) -> Vec<u8> {
        rmp_serde::to_vec_named(self).expect("encoding a hello into memory can't fail")
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, HandshakeError> {
        let mut decoder = Deserializer::from_read_ref(bytes);
        decoder.set_max_depth(DEPTH_MAX);
        Self::deserialize(&mut decoder).map_err(|_details_are_noise| HandshakeError::BadMessage)
    }

    /// The version of the wire format to use with `peer`, after a handshake of version `handshake`.
    ///
    /// # Errors
    /// * [`HandshakeError::Incompatible`] if there is no common version.
    /// * [`HandshakeError::Downgraded`] if both nodes support a later handshake. An attacker on the
    ///   network may have forced them to use the older version.
    /// * [`HandshakeError::TooOld`] if the peer lacks a required capability.
    pub(super) fn agree(&self, peer: &Self, handshake: u8) -> Result<u16, HandshakeError> {
        if SupportedVersions::common_handshake(self.handshakes, peer.handshakes)? != handshake {
            return Err(HandshakeError::Downgraded);
        }
        let version = SupportedVersions::common_wire(self.versions, peer.versions)?;
        if peer.capabilities & REQUIRED != REQUIRED {
            return Err(HandshakeError::TooOld);
        }
        Ok(version)
    }
}

/// The default for a hello without handshake versions: such a node only supports version 1.
const fn first_handshake() -> (u8, u8) {
    (1, 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello(versions: (u16, u16)) -> Hello {
        Hello {
            node: "a@h:1".parse().unwrap(),
            creation: Creation::from_bits(7),
            incarnation: 9,
            purpose: Purpose::Lane { session: 3 },
            versions,
            handshakes: (1, 1),
            capabilities: REQUIRED,
            uptime: Duration::from_millis(1500),
            process_count: 7,
            keep_alive: Some(Duration::from_secs(5)),
        }
    }

    #[test]
    fn a_hello_reads_as_it_was_written() {
        assert_eq!(Hello::decode(&hello((1, 2)).encode()), Ok(hello((1, 2))));
    }

    #[test]
    fn the_hello_of_a_later_version_is_understood() {
        #[derive(Serialize)]
        struct Later {
            added: Vec<u8>,
            node: NodeId,
            creation: Creation,
            versions: (u16, u16),
        }
        let node = "a@h:1".parse().unwrap();
        let creation = Creation::from_bits(7);
        let later = Later {
            added: vec![1, 2],
            node,
            creation,
            versions: (1, 9),
        };
        let read = Hello::decode(&rmp_serde::to_vec_named(&later).unwrap()).unwrap();
        assert_eq!(read.versions, (1, 9));
        assert_eq!(
            (read.purpose, read.uptime, read.handshakes),
            (Purpose::Session, Duration::ZERO, (1, 1))
        );
    }

    #[test]
    fn only_a_peer_from_before_the_previous_release_is_too_old() {
        let agree = |capabilities| {
            let peer = Hello {
                capabilities,
                ..hello((1, 1))
            };
            hello((1, 1)).agree(&peer, 1)
        };
        // These are the capabilities of 0.1.0, 0.1.8 and 0.1.9.
        assert_eq!(agree(1), Err(HandshakeError::TooOld));
        assert_eq!(agree(255), Err(HandshakeError::TooOld));
        assert_eq!(agree(511), Ok(1));
    }

    #[test]
    fn a_truncated_hello_is_refused() {
        let whole = hello((1, 1)).encode();
        for size in 0..whole.len() {
            assert_eq!(
                Hello::decode(&whole[..size]),
                Err(HandshakeError::BadMessage)
            );
        }
    }

    #[test]
    fn a_handshake_of_an_earlier_version_than_both_speak_is_refused() {
        let speaking = |handshakes| Hello {
            handshakes,
            ..hello((1, 1))
        };
        let one = speaking((1, 1));
        let two = speaking((1, 2));
        assert_eq!(one.agree(&two, 1), Ok(1));
        assert_eq!(two.agree(&one, 1), Ok(1));
        assert_eq!(two.agree(&two, 2), Ok(1));
        assert_eq!(two.agree(&two, 1), Err(HandshakeError::Downgraded));
    }
}
