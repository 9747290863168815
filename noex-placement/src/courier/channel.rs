//! `Channels`, the streams of control messages between this courier and those of other nodes.
//!
//! A stream consists of messages, each after its size in four bytes. It is cut into chunks, so that
//! small messages share a chunk and a large one is not limited. The first byte of a chunk is 1 if
//! the stream begins again, because a session was lost.

use std::collections::VecDeque;

use bytes::{Buf, Bytes, BytesMut};
use noex_core::Creation;
use noex_core::flow::MessageFlow;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::trace::BaggageCharge;
use tokio::sync::oneshot;

use super::Answer;

/// The maximum size of a control message, and so of a state that moves.
pub(crate) const CONTROL_SIZE_MAX: usize = 1 << 30;

/// The number of bytes in which the size of a message is written.
const SIZE_BYTES: usize = 4;

/// The first byte of a chunk, which says whether the stream begins with this chunk.
const FIRST_CHUNK: u8 = 1;
const LATER_CHUNK: u8 = 0;

/// How many nodes that have gone down are remembered.
const LOST_MAX: usize = 64;

/// What a call or a cast occupies until it has left its channel.
pub(super) struct Credit {
    pub(super) _flow: MessageFlow,
    pub(super) _baggage: Option<BaggageCharge>,
}

/// Whether calls and casts may be sent to a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Contact {
    #[default]
    Unknown,
    /// The node was asked, and has not answered yet.
    Greeting,
    /// The node knows this one, and tells it before it leaves.
    Open,
    /// The node stops.
    Closed,
}

#[derive(Default)]
pub(super) struct Channels {
    pub(super) peers: SortedMap<Creation, Channel>,
    /// The peers for which bytes are queued.
    pub(super) sending: SortedSet<Creation>,
    /// The nodes that have gone down most recently.
    pub(super) lost: VecDeque<Creation>,
    last_request: u64,
    /// Counts the new contacts, and the calls and casts that were put into a channel.
    pub(super) activity: u64,
    /// Whether this node has begun to send `Close`.
    pub(super) is_closed: bool,
}

#[derive(Default)]
pub(super) struct Channel {
    pub(super) contact: Contact,
    /// Whether the peer is known to have a courier.
    is_current: bool,
    /// Whether states or messages of the program were queued at any time.
    has_had_data: bool,
    unsent: VecDeque<Unsent>,
    /// Whether a chunk was sent in the current session.
    has_begun: bool,
    /// The beginning of the next message. `None` while the stream is ignored.
    received: Option<BytesMut>,
    pub(super) requests: SortedMap<u64, oneshot::Sender<Answer>>,
}

/// Bytes of a stream that wait to be sent: a message, or its size.
struct Unsent {
    bytes: Bytes,
    /// Whether they contain a state or a message of the program.
    is_data: bool,
    /// A call or a cast keeps its credit until its last byte has left.
    _credit: Option<Credit>,
}

impl Channels {
    /// Records that `peer` has a courier, and returns its channel.
    pub(super) fn current(&mut self, peer: Creation) -> &mut Channel {
        let channel = self.peers.entry(peer).or_default();
        if !channel.is_current {
            channel.is_current = true;
            self.activity += 1;
        }
        channel
    }

    pub(super) fn push(&mut self, peer: Creation, message: Bytes, credit: Option<Credit>) {
        let size = u32::try_from(message.len()).unwrap_or(u32::MAX);
        let size = Bytes::copy_from_slice(&size.to_be_bytes());
        self.current(peer).unsent.extend([
            Unsent {
                bytes: size,
                is_data: false,
                _credit: None,
            },
            Unsent {
                bytes: message,
                is_data: false,
                _credit: credit,
            },
        ]);
        self.sending.insert(peer);
    }

    /// Like [`push`](Self::push), for a message with a state or a message of the program.
    pub(super) fn push_data(&mut self, peer: Creation, message: Bytes, credit: Option<Credit>) {
        self.push(peer, message, credit);
        let channel = self.current(peer);
        channel.has_had_data = true;
        let message = channel.unsent.back_mut().expect("it was just queued");
        message.is_data = true;
    }

    /// Returns the number of a new request, and the receiver of its answer.
    pub(super) fn open_request(&mut self, peer: Creation) -> (u64, oneshot::Receiver<Answer>) {
        self.last_request += 1;
        let id = self.last_request;
        let (tx, rx) = oneshot::channel();
        self.current(peer).requests.insert(id, tx);
        (id, rx)
    }

    /// Forgets the bytes and the requests for `peer`.
    pub(super) fn session_lost(&mut self, peer: Creation) {
        self.sending.remove(&peer);
        if let Some(channel) = self.peers.get_mut(&peer) {
            channel.unsent = VecDeque::new();
            channel.has_begun = false;
            channel.requests.clear();
            if matches!(channel.contact, Contact::Open | Contact::Greeting) {
                // The peer may have declared this node down, and forgotten it.
                channel.contact = Contact::Unknown;
            }
        }
    }

    /// Forgets a node that is down.
    pub(super) fn remove(&mut self, peer: Creation) {
        self.sending.remove(&peer);
        self.peers.remove(&peer);
        self.lost.push_front(peer);
        self.lost.truncate(LOST_MAX);
    }

    pub(super) fn is_current(&self, peer: Creation) -> bool {
        self.peers
            .get(&peer)
            .is_some_and(|channel| channel.is_current)
    }

    pub(super) fn contact(&self, peer: Creation) -> Contact {
        match self.peers.get(&peer) {
            Some(channel) => channel.contact,
            None => Contact::Unknown,
        }
    }

    pub(super) fn unsent_data_bytes(&self) -> usize {
        self.peers
            .values()
            .flat_map(|channel| &channel.unsent)
            .filter(|unsent| unsent.is_data)
            .map(|unsent| unsent.bytes.len())
            .sum()
    }

    pub(super) fn peers_with_data(&self) -> Vec<Creation> {
        self.peers
            .iter()
            .filter(|(_, channel)| channel.has_had_data)
            .map(|(peer, _)| *peer)
            .collect()
    }

    pub(super) fn current_peers(&self) -> Vec<Creation> {
        self.peers
            .iter()
            .filter(|(_, channel)| channel.is_current)
            .map(|(peer, _)| *peer)
            .collect()
    }
}

impl Channel {
    /// Returns the next chunk, with at most `size` bytes of the stream.
    pub(super) fn next_chunk(&self, size: usize) -> Option<Vec<u8>> {
        let header = if self.has_begun {
            LATER_CHUNK
        } else {
            FIRST_CHUNK
        };
        let mut chunk = vec![header];
        for Unsent { bytes, .. } in &self.unsent {
            let room = size + 1 - chunk.len();
            chunk.extend_from_slice(&bytes[..bytes.len().min(room)]);
            if bytes.len() >= room {
                break;
            }
        }
        if chunk.len() > 1 { Some(chunk) } else { None }
    }

    /// Records that a chunk of `size` bytes was sent.
    pub(super) fn chunk_sent(&mut self, size: usize) {
        self.has_begun = true;
        let mut left = size - 1;
        while let Some(first) = self.unsent.front_mut() {
            if first.bytes.len() > left {
                first.bytes.advance(left);
                break;
            }
            left -= first.bytes.len();
            self.unsent.pop_front();
        }
    }

    /// Returns the messages that `chunk` completes. After one that is too large, the rest of the
    /// stream is ignored.
    pub(super) fn receive(&mut self, chunk: &[u8]) -> Vec<Bytes> {
        let mut messages = Vec::new();
        if chunk.first() == Some(&FIRST_CHUNK) {
            self.received = Some(BytesMut::new());
        }
        let Some(received) = &mut self.received else {
            return messages;
        };
        received.extend_from_slice(chunk.get(1..).unwrap_or_default());

        while let Some(size) = received.first_chunk::<SIZE_BYTES>() {
            let size = u32::from_be_bytes(*size) as usize;
            if size > CONTROL_SIZE_MAX {
                self.received = None;
                return messages;
            }
            if received.len() - SIZE_BYTES < size {
                break;
            }
            let with_size = received.split_to(SIZE_BYTES + size).freeze();
            messages.push(with_size.slice(SIZE_BYTES..));
        }

        if received.is_empty() {
            // This frees the memory of a large message.
            *received = BytesMut::new();
        }
        messages
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: Creation = Creation::from_bits(1);

    fn transfer(from: &mut Channels, to: &mut Channel, size: usize, count: usize) -> Vec<Bytes> {
        let from = from.current(PEER);
        let mut messages = Vec::new();
        for _ in 0..count {
            let Some(chunk) = from.next_chunk(size) else {
                break;
            };
            from.chunk_sent(chunk.len());
            messages.extend(to.receive(&chunk));
        }
        messages
    }

    #[test]
    fn messages_arrive_whole_and_in_order_in_chunks_of_any_size() {
        let messages = [&b"a"[..], b"", b"a longer message", b"b"].map(Bytes::from_static);
        for size in 1..50 {
            let mut from = Channels::default();
            let mut to = Channel::default();
            for message in &messages {
                from.push(PEER, message.clone(), None);
            }
            assert_eq!(transfer(&mut from, &mut to, size, 100), messages);
        }
    }

    #[test]
    fn a_message_that_a_lost_session_has_cut_off_does_not_spoil_the_next_one() {
        let mut from = Channels::default();
        let mut to = Channel::default();
        from.push(PEER, Bytes::from_static(b"the first message"), None);
        assert!(transfer(&mut from, &mut to, 8, 1).is_empty());
        from.session_lost(PEER);
        from.push(PEER, Bytes::from_static(b"next"), None);
        assert_eq!(transfer(&mut from, &mut to, 8, 9), ["next"]);
    }

    #[test]
    fn a_message_that_is_too_large_takes_no_memory() {
        let mut channel = Channel::default();
        assert!(channel.receive(&[1, 0xff, 0xff, 0xff, 0xff]).is_empty());
        assert!(channel.receive(&[0, 0, 0, 0, 1, 7]).is_empty());
        assert!(channel.received.is_none());
    }
}
