//! `ReleaseCheck`: the last step of a handshake, which refuses the nodes of release 0.1.0.
//!
//! Releases 0.1.0 and 0.1.1 send the same hello, so a peer with this hello gets two messages on its
//! control connection. The session is only passed to the driver after the answer.
//!
//! | message | 0.1.0 | 0.1.1 |
//! |---|---|---|
//! | `Ping`, in the marked form of the codec | can't decode it, and ignores it | `Pong` |
//! | `IndirectPing` about this node | `IndirectAck` | `IndirectAck` |
//!
//! A peer only answers when it has opened the session, so a node of 0.1.0 considers this node up for
//! a moment. Its creation is remembered, so that this happens only once.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;

use bytes::BytesMut;
use noex_core::{Creation, NodeId, Peer, codec, report};
use parking_lot::Mutex;

use super::rate_limiter::RateLimiter;
use super::stream::{SecureStream, StreamError};
use crate::proto::membership::Message;
use crate::proto::wire::{Frame, Refusal, SessionEnds, encode_frame};

/// The first byte of a value in the marked form.
const MARK: u8 = 0xc1;

/// The maximum number of frames that a peer may send before its answer. The view of a thousand
/// members takes 16.
const EARLY_FRAMES_MAX: usize = 256;

/// The maximum number of refused creations that are remembered.
const REFUSED_MAX: usize = 1_024;

/// The code of the verdict for a node of 0.1.0.
const REFUSAL_CODE: u8 = 8;

/// Finds out whether a peer runs release 0.1.0. Shared by the dialer and the acceptor.
#[derive(Debug, Default)]
pub(super) struct ReleaseCheck {
    /// The creations of the peers that run 0.1.0, in the order in which they were found.
    refused: Mutex<VecDeque<Creation>>,
    warnings: RateLimiter<NodeId>,
}

/// The result of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Finding {
    Supported,
    TooOld,
}

impl ReleaseCheck {
    /// Asks `peer` on its control connection, and waits for the answer. The frames that arrive before
    /// the answer are kept in the reader.
    pub(super) async fn ask(
        &self,
        control: &mut SecureStream,
        ends: SessionEnds,
        peer: &Peer,
        address: SocketAddr,
    ) -> Result<Finding, StreamError> {
        control.writer.write(&questions(ends)?).await?;
        while control.reader.early_frames.len() < EARLY_FRAMES_MAX {
            let frame = control.reader.next().await?;
            let finding = finding_of(&frame, ends.local);
            control.reader.early_frames.push(frame);
            match finding {
                Some(Finding::Supported) => return Ok(Finding::Supported),
                Some(Finding::TooOld) => {
                    self.remember(peer.creation);
                    self.warn(&peer.id, address);
                    return Ok(Finding::TooOld);
                }
                None => {}
            }
        }
        Err(StreamError::Unexpected)
    }

    /// Returns the refusal for `peer`, and logs it, if an earlier check has found that it is too old.
    pub(super) fn refusal(&self, peer: &Peer, address: SocketAddr) -> Option<Refusal> {
        if !self.refused.lock().contains(&peer.creation) {
            return None;
        }
        self.warn(&peer.id, address);
        Some(Refusal::Other {
            code: REFUSAL_CODE,
            message: "noex 0.1.0 is too old; upgrade to 0.1.1 first".into(),
        })
    }

    fn remember(&self, creation: Creation) {
        let mut refused = self.refused.lock();
        if refused.len() == REFUSED_MAX {
            refused.pop_front();
        }
        refused.push_back(creation);
    }

    fn warn(&self, node: &NodeId, address: SocketAddr) {
        if self.warnings.is_due(node.clone()) {
            report!(
                warn, EventKind::IncompatibleNode, %node, %address,
                "peer refused: it runs noex 0.1.0, which is too old for this node; upgrade all \
                 nodes to 0.1.1 first, and then to this release"
            );
        }
    }
}

/// Encodes the two messages that the releases answer differently.
fn questions(ends: SessionEnds) -> io::Result<BytesMut> {
    let mut marked_ping = vec![MARK];
    rmp_serde::encode::write_named(&mut marked_ping, &Message::Ping).map_err(io::Error::other)?;
    let indirect_ping = Message::IndirectPing { about: ends.local };
    let indirect_ping = rmp_serde::to_vec_named(&indirect_ping).map_err(io::Error::other)?;

    let mut frames = BytesMut::new();
    for body in [marked_ping, indirect_ping] {
        encode_frame(&Frame::Control(body.into()), ends, &mut frames).map_err(io::Error::other)?;
    }
    Ok(frames)
}

/// Returns what a frame shows about its sender. `own` is the creation of this node.
fn finding_of(frame: &Frame, own: Creation) -> Option<Finding> {
    // A peer that is leaving may not answer, but its last signals must be delivered.
    if *frame == Frame::Goodbye {
        return Some(Finding::Supported);
    }
    let Frame::Control(body) = frame else {
        return None;
    };
    match codec::decode_value(body) {
        Ok(Message::Pong) => Some(Finding::Supported),
        // Answers keep their order, so the peer has ignored the `Ping`.
        Ok(Message::IndirectAck { about } | Message::IndirectNack { about }) if about == own => {
            Some(Finding::TooOld)
        }
        Ok(_) | Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::wire::FrameReader;

    const OWN: Creation = Creation::from_bits(1);
    const OTHER: Creation = Creation::from_bits(2);

    fn finding(message: &Message) -> Option<Finding> {
        let body = rmp_serde::to_vec_named(message).unwrap();
        finding_of(&Frame::Control(body.into()), OWN)
    }

    #[test]
    fn the_decoder_of_0_1_0_reads_only_the_second_question() {
        let ends = SessionEnds {
            local: OWN,
            remote: OTHER,
        };
        let mut bytes = questions(ends).unwrap();
        let mut reader = FrameReader::new(1_024, ends);
        let mut old = Vec::new();
        let mut new = Vec::new();
        while let Some(Frame::Control(body)) = reader.next(&mut bytes).unwrap() {
            old.extend(rmp_serde::from_slice::<Message>(&body).ok());
            new.push(codec::decode_value::<Message>(&body).unwrap());
        }
        assert_eq!(old, [Message::IndirectPing { about: OWN }]);
        assert_eq!(new, [Message::Ping, Message::IndirectPing { about: OWN }]);
    }

    #[test]
    fn only_an_answer_to_the_second_question_shows_that_a_peer_is_too_old() {
        let answer = Message::IndirectAck { about: OWN };
        assert_eq!(finding(&answer), Some(Finding::TooOld));
        assert_eq!(finding(&Message::Pong), Some(Finding::Supported));
        assert_eq!(finding_of(&Frame::Goodbye, OWN), Some(Finding::Supported));
        assert_eq!(finding(&Message::IndirectAck { about: OTHER }), None);
        assert_eq!(finding(&Message::Ping), None);
    }
}
