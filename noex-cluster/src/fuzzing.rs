//! Entry points for the fuzz targets in `fuzz/`: all decoders of data from other nodes.
//!
//! Each function accepts any bytes, and panics if the decoder breaks an invariant.

use std::cell::RefCell;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use noex_core::{Creation, Encoded, NodeId, Pid, Signal, Target};

use crate::config::Seed;
use crate::net::{Budget, Inflow, LaneQueue, Limits};
use crate::proto::handshake::{
    Accepted, Accepting, Dialled, Dialling, FirstMessage, FirstMessages, Hello, Opener, Purpose,
    take_first, take_second, take_third,
};
use crate::proto::membership::Message;
use crate::proto::wire::{Batch, Frame, FrameReader, SessionEnds, encode_frame};
use crate::secret::{Keyring, Secret, StaticKey};

const CLUSTER: &str = "noex";
const VERSIONS: (u8, u8) = (1, 2);
const OWN: Creation = Creation::from_bits(1);
const PEER: Creation = Creation::from_bits(2);
/// A small limit for frames, so that the fuzzer finds inputs that exceed it.
const FRAME_SIZE_MAX: usize = 1 << 12;

/// One node that performs both sides of every handshake.
struct Node {
    keys: Keyring,
    own: StaticKey,
    hello: Hello,
}

static NODE: LazyLock<Node> = LazyLock::new(|| Node {
    keys: Keyring::new(CLUSTER, Some(&Secret::new("fuzz")), &[]),
    own: StaticKey::generate(),
    hello: Hello {
        node: "a@h:1".parse().expect("this is a valid node id"),
        creation: OWN,
        incarnation: 0,
        purpose: Purpose::Session,
        versions: (1, 1),
        handshakes: (1, 1),
        capabilities: 0,
        uptime: Duration::ZERO,
        process_count: 0,
    },
});

impl Node {
    fn dial(&self) -> (Dialling, Vec<u8>) {
        let current = &self.keys.current;
        Dialling::start(1, current, &self.own, CLUSTER, &self.hello).expect("the hello is short")
    }

    fn accept(&self, first: &FirstMessage) -> Option<(Accepting, Vec<u8>)> {
        Accepting::read_first(&self.keys, &self.own, CLUSTER, &self.hello, first).ok()
    }

    fn connect(&self) -> (Dialled, Accepted) {
        let (dialling, first) = self.dial();
        let first = take_first(&mut BytesMut::from(&*first), VERSIONS);
        let first = first.ok().flatten().expect("the message is complete");
        let (accepting, second) = self.accept(&first).expect("both sides have the secret");
        let second = take_third(&mut BytesMut::from(&*second));
        let second = second.ok().flatten().expect("the message is complete");
        let dialled = dialling
            .read_second(&second)
            .expect("both sides have the secret");
        let third = take_third(&mut BytesMut::from(&*dialled.third));
        let third = third.ok().flatten().expect("the message is complete");
        let accepted = accepting
            .read_third(&third)
            .expect("both sides have the secret");
        (dialled, accepted)
    }
}

/// Parses the start of a connection. The result must be the same if the bytes arrive in two parts.
pub fn preamble(bytes: &[u8]) {
    let whole = take_first(&mut BytesMut::from(bytes), VERSIONS);
    let (front, back) = bytes.split_at(bytes.len() / 2);
    let mut wire = BytesMut::from(front);
    let early = take_first(&mut wire, VERSIONS);
    if early == Ok(None) {
        wire.extend_from_slice(back);
        assert_eq!(take_first(&mut wire, VERSIONS), whole);
    }
    for take in [
        |wire: &mut BytesMut| take_second(wire, VERSIONS),
        take_third,
    ] {
        let mut wire = BytesMut::from(bytes);
        if let Ok(Some(message)) = take(&mut wire) {
            assert!(message.len() <= 1_024);
            assert_eq!(bytes.len(), 2 + message.len() + wire.len());
        }
    }
}

/// Passes the bytes to the handshake as its first, second and third message. They must be refused
/// each time, because they were not created with the secret.
pub fn handshake(bytes: &[u8]) {
    let (node, message) = (&*NODE, Bytes::copy_from_slice(bytes));
    let mut first_messages = FirstMessages::default();
    first_messages.remember(bytes);
    assert_eq!(first_messages.has(bytes), bytes.len() >= 16);
    let handshake = 1;
    assert!(node.accept(&FirstMessage { handshake, message }).is_none());
    let (dialling, first) = node.dial();
    let first = take_first(&mut BytesMut::from(&*first), VERSIONS);
    let first = first.ok().flatten().expect("the message is complete");
    let (accepting, _second) = node.accept(&first).expect("both sides have the secret");
    assert!(accepting.read_third(bytes).is_err());
    assert!(dialling.read_second(bytes).is_err());
}

/// Decrypts the records of a session. They must be refused, because the peer did not encrypt them.
pub fn records(bytes: &[u8]) {
    thread_local! {
        /// The decryption state. All inputs can share it, because a refused record does not change
        /// it.
        static OPENER: RefCell<Opener> = RefCell::new(NODE.connect().1.channel.opener);
    }
    let (mut wire, mut plain) = (BytesMut::from(bytes), BytesMut::new());
    let opened = OPENER.with_borrow_mut(|opener| opener.open(&mut wire, &mut plain));
    assert_ne!(opened, Ok(true));
    assert!(plain.is_empty());
}

/// Decodes a hello. If that succeeds, it must survive a round trip.
pub fn hello(bytes: &[u8]) {
    if let Ok(hello) = Hello::decode(bytes) {
        assert_eq!(Hello::decode(&hello.encode()), Ok(hello));
    }
}

/// Decodes frames and the signals in them. Each decoded frame must survive a round trip.
pub fn frames(bytes: &[u8]) {
    let (local, remote) = (OWN, PEER);
    let mut reader = FrameReader::new(FRAME_SIZE_MAX, SessionEnds { local, remote });
    let mut plain = BytesMut::from(bytes);
    while let Ok(Some(frame)) = reader.next(&mut plain) {
        if matches!(frame, Frame::Unknown { .. }) {
            continue;
        }
        let (local, remote) = (PEER, OWN);
        let mut again = BytesMut::new();
        encode_frame(&frame, SessionEnds { local, remote }, &mut again)
            .expect("a decoded frame can be encoded");
        let read = reader.next(&mut again);
        assert_eq!(read.as_ref().ok().and_then(Option::as_ref), Some(&frame));
        assert!(again.is_empty());
    }
}

/// Passes frames to the flow control of a lane. Frames of unknown kinds let the fuzzer trigger
/// actions of the local node, such as sending a message, writing, or emptying the mailbox. Other
/// frames that don't belong to the flow control end the lane.
pub fn lane(bytes: &[u8]) {
    static PAYLOAD: [u8; 3 << 20] = [0; _];
    let ends = SessionEnds {
        local: OWN,
        remote: PEER,
    };
    let limits = Limits {
        message_size_max: PAYLOAD.len(),
        queue_size_max: PAYLOAD.len(),
        memory_budget: 0,
        silence_max: Duration::ZERO,
    };
    let queue = Arc::new(LaneQueue::new(ends, limits, Arc::new(Budget::new(0))));
    let mut inflow = Inflow::open(Arc::clone(&queue), !bytes.ends_with(b"1"));
    let (mut reader, mut plain) = (
        FrameReader::new(FRAME_SIZE_MAX, ends),
        BytesMut::from(bytes),
    );
    let (mut mailbox, mut waiting) = (Vec::new(), Vec::new());
    while let Ok(Some(frame)) = reader.next(&mut plain) {
        match frame {
            Frame::Signal { to, mut signal } => match inflow.accept(&to, &mut signal) {
                Ok(()) => mailbox.push(signal),
                Err(_closes_the_session) => return,
            },
            Frame::Flow(frame) => match inflow.handle(frame) {
                Ok(signal) => mailbox.extend(signal.map(|(_, signal)| signal)),
                Err(_closes_the_session) => return,
            },
            Frame::Unknown { kind: 129 } => mailbox.clear(),
            Frame::Unknown { kind: 130 } => waiting.clear(),
            Frame::Unknown { kind: 131 } => queue.take(&mut Batch::default()),
            Frame::Unknown { kind } => {
                let size = if kind < 192 { 0 } else { PAYLOAD.len() };
                let mut message =
                    Encoded::new(None, 0, None, Vec::new(), Bytes::from(&PAYLOAD[..size]));
                message.flow.can_wait = true;
                let to = Target::Process(Pid::new(PEER, (kind % 2).into()));
                waiting.push(queue.push(&to, &Signal::Message(message)));
            }
            _ => queue.end(),
        }
    }
}

/// Decodes a message of the membership protocol. If that succeeds, it must survive a round trip.
pub fn membership(bytes: &[u8]) {
    if let Ok(message) = rmp_serde::from_slice::<Message>(bytes) {
        let again = rmp_serde::to_vec_named(&message).expect("writing to memory does not fail");
        assert!(rmp_serde::from_slice::<Message>(&again).is_ok_and(|read| read == message));
    }
}

/// Parses a node id and a seed. If that succeeds, they must survive a round trip.
pub fn addresses(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return;
    };
    if let Ok(id) = text.parse::<NodeId>() {
        assert_eq!(id.to_string().parse(), Ok(id));
    }
    if let Ok(seed) = text.parse::<Seed>() {
        assert_eq!(seed.to_string().parse().ok(), Some(seed));
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    type Target = fn(&[u8]);

    /// Every target, by the name of its folder in the corpus.
    const TARGETS: [(&str, Target); 8] = [
        ("preamble", preamble),
        ("handshake", handshake),
        ("records", records),
        ("hello", hello),
        ("frames", frames),
        ("lane", lane),
        ("membership", membership),
        ("addresses", addresses),
    ];

    #[test]
    fn no_target_panics_on_its_corpus() {
        let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/corpus");
        for (name, target) in TARGETS {
            let mut count = 0;
            for file in std::fs::read_dir(corpus.join(name)).unwrap() {
                target(&std::fs::read(file.unwrap().path()).unwrap());
                count += 1;
            }
            assert!(count > 0, "{name} has no corpus");
        }
    }
}
