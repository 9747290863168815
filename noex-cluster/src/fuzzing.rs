//! Entry points for the fuzz targets in `fuzz/`: all decoders of data from other nodes.
//!
//! Each function accepts any bytes, and panics if the decoder breaks an invariant.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Waker};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use noex_core::codec::Payload;
use noex_core::flow::Waiting;
use noex_core::{CallRef, Creation, Encoded, NodeId, Pid, ReplyAddress, Signal, Target};

use crate::config::Seed;
use crate::net::{Budget, Inflow, LaneQueue, Limits};
use crate::proto::flow::FlowError;
use crate::proto::handshake::{
    Accepted, Accepting, Dialled, Dialling, FirstMessage, FirstMessages, Hello, Opener, Purpose,
    SupportedVersions, take_first, take_second, take_third,
};
use crate::proto::membership::Message;
use crate::proto::wire::{
    Batch, Chunk, FlowFrame, Frame, FrameReader, SessionEnds, WireError, encode_frame,
};
use crate::secret::{Keyring, Secret, StaticKey};

const CLUSTER: &str = "noex";
const VERSIONS: (u8, u8) = (1, 2);
const OWN: Creation = Creation::from_bits(1);
const PEER: Creation = Creation::from_bits(2);
const ENDS: SessionEnds = SessionEnds {
    local: OWN,
    remote: PEER,
};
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
        capabilities: SupportedVersions::CURRENT.capabilities,
        uptime: Duration::ZERO,
        process_count: 0,
        keep_alive: None,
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
        let first = complete(take_first(&mut BytesMut::from(&*first), VERSIONS));
        let (accepting, second) = self.accept(&first).expect("both sides have the secret");
        let second = complete(take_third(&mut BytesMut::from(&*second)));
        let dialled = dialling
            .read_second(&second)
            .expect("both sides have the secret");
        let third = complete(take_third(&mut BytesMut::from(&*dialled.third)));
        let accepted = accepting
            .read_third(&third)
            .expect("both sides have the secret");
        (dialled, accepted)
    }
}

/// Unwraps a message that was taken from all of its bytes.
fn complete<T, E>(taken: Result<Option<T>, E>) -> T {
    taken.ok().flatten().expect("the message is complete")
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
    let node = &*NODE;
    let message = Bytes::copy_from_slice(bytes);
    let mut first_messages = FirstMessages::default();
    first_messages.remember(bytes);
    assert_eq!(first_messages.has(bytes), bytes.len() >= 16);
    let handshake = 1;
    assert!(node.accept(&FirstMessage { handshake, message }).is_none());
    let (dialling, first) = node.dial();
    let first = complete(take_first(&mut BytesMut::from(&*first), VERSIONS));
    let (accepting, _second) = node.accept(&first).expect("both sides have the secret");
    assert!(accepting.read_third(bytes).is_err());
    assert!(dialling.read_second(bytes).is_err());
}

/// Decrypts the records of a session. They must be refused, because the peer did not encrypt them.
pub fn records(bytes: &[u8]) {
    thread_local! {
        /// The decryption state. All inputs can share it, because a refused record does not change
        /// it.
        static OPENER: RefCell<Opener> = {
            let (_dialled, accepted) = NODE.connect();
            RefCell::new(accepted.channel.opener)
        };
    }
    let mut wire = BytesMut::from(bytes);
    let mut plain = BytesMut::new();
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

/// Decodes frames and the signals in them. Each decoded frame must survive a round trip, and the
/// fast path for small messages must agree with the normal one.
pub fn frames(bytes: &[u8]) {
    let mut reader = FrameReader::new(FRAME_SIZE_MAX, ENDS);
    let mut plain = BytesMut::new();
    // The bytes arrive in two parts, so that a trace can arrive before its message.
    for part in <[&[u8]; 2]>::from(bytes.split_at(bytes.len() / 2)) {
        plain.extend_from_slice(part);
        while let Ok(Some(frame)) = next_on_both_paths(&mut reader, &mut plain) {
            if matches!(frame, Frame::Unknown { .. }) {
                continue;
            }
            let local = PEER;
            let remote = OWN;
            let mut again = BytesMut::new();
            encode_frame(&frame, SessionEnds { local, remote }, &mut again)
                .expect("a decoded frame can be encoded");
            let read = reader.next(&mut again);
            assert_eq!(read.as_ref().ok().and_then(Option::as_ref), Some(&frame));
            assert!(again.is_empty());
        }
    }
}

/// Returns the next frame. The fast path must return the same frame, or consume nothing.
fn next_on_both_paths(
    reader: &mut FrameReader,
    plain: &mut BytesMut,
) -> Result<Option<Frame>, WireError> {
    let mut rest = plain.clone();
    let fast = reader.next_small_message(&mut rest, |to, head, payload| {
        let message = head.into_message(Payload::copy_from_slice(payload));
        let to = to.into();
        let signal = Signal::Message(message);
        Frame::Signal { to, signal }
    });
    if fast.is_none() {
        assert_eq!(rest, *plain);
        return reader.next(plain);
    }
    let frame = reader.next(plain);
    assert_eq!((&Ok(fast), &rest), (&frame, &*plain));
    frame
}

/// Passes frames to the flow control of a lane. Frames of unknown kinds trigger the actions in
/// `FuzzedLane::act`. Other frames that don't belong to the flow control end the lane.
///
/// After the session has closed, no sender may still wait, and the whole budget must be free.
pub fn lane(bytes: &[u8]) {
    let (mut lane, _closes_the_session) = FuzzedLane::run(bytes);
    let budget = Arc::clone(&lane.budget);
    let waiting = std::mem::take(&mut lane.waiting);
    lane.queue.abandon();
    drop(lane);
    let cx = Context::from_waker(Waker::noop());
    assert!(
        waiting
            .iter()
            .all(|deferred| deferred.poll_sent(&cx).is_ready())
    );
    assert_eq!(budget.share(), LIMITS.memory_budget);
}

/// Decodes a message of the membership protocol. If that succeeds, it must survive a round trip.
pub fn membership(bytes: &[u8]) {
    if let Ok(message) = noex_core::codec::decode_value::<Message>(bytes) {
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

/// The source of large payloads. Slices of it cost no copy.
static PAYLOAD: [u8; LIMITS.message_size_max] = [0; _];

/// With this budget, the windows have 8 MiB for one session, and 4 MiB for each of two.
const LIMITS: Limits = Limits {
    message_size_max: 3 << 20,
    queue_size_max: 3 << 20,
    memory_budget: 19 << 20,
    silence_max: Duration::ZERO,
};

/// The local end of a lane, and the processes that use it.
struct FuzzedLane {
    budget: Arc<Budget>,
    queue: Arc<LaneQueue>,
    inflow: Inflow,
    /// A session with another peer, which shares the budget.
    other: Option<Inflow>,
    mailbox: VecDeque<Encoded>,
    waiting: Vec<Waiting>,
    /// For each unfinished transfer, the number of bytes that are missing.
    transfers: BTreeMap<u64, usize>,
    /// If set, received messages get a payload of this size.
    padding: Option<usize>,
    /// How many more bytes of [`PAYLOAD`] may be copied. The limit keeps each input cheap.
    copies_left: usize,
}

impl FuzzedLane {
    /// Handles frames until they are used up, or one of them closes the session.
    fn run(bytes: &[u8]) -> (Self, Result<(), FlowError>) {
        let budget = Arc::new(Budget::new(LIMITS.memory_budget));
        let queue = new_queue(&budget);
        let mut lane = Self {
            inflow: Inflow::open(Arc::clone(&queue)),
            budget,
            queue,
            other: None,
            mailbox: VecDeque::new(),
            waiting: Vec::new(),
            transfers: BTreeMap::new(),
            padding: None,
            copies_left: 512 << 10,
        };

        let mut reader = FrameReader::new(FRAME_SIZE_MAX, ENDS);
        let mut plain = BytesMut::from(bytes);
        let mut read_all = || {
            while let Some(frame) = reader.next(&mut plain)? {
                lane.handle(frame)?;
            }
            Ok(())
        };
        let result = read_all();
        (lane, result)
    }

    fn handle(&mut self, frame: Frame) -> Result<(), FlowError> {
        match frame {
            Frame::Signal { to, mut signal } => {
                if let Signal::Message(message) = &mut signal
                    && let Some(size) = self.padding
                {
                    message.payload = payload(size).into();
                }
                if self.may_copy(self.padding.unwrap_or(0)) {
                    self.inflow.detach(&mut signal);
                }
                self.accept(&to, signal)?;
            }
            Frame::Flow(frame) => {
                if let FlowFrame::Chunk(chunk) = &frame {
                    self.transfers.insert(chunk.transfer, chunk.rest);
                    self.transfers.retain(|_, rest| *rest > 0);
                }
                if let Some((to, signal)) = self.inflow.handle(frame)? {
                    self.accept(&to, signal)?;
                }
            }
            Frame::Unknown { kind } => self.act(kind)?,
            Frame::KeepAlive { .. } => self.act(129)?,
            Frame::Control(_) | Frame::LaneEnd | Frame::Goodbye | Frame::Verdict(_) => {
                self.queue.end();
            }
        }
        Ok(())
    }

    /// Performs the action that an unknown frame kind stands for. The actions are those of the
    /// local node, and those of the peer that need more bytes than an input has.
    fn act(&mut self, kind: u8) -> Result<(), FlowError> {
        match kind {
            129 => self.mailbox.clear(),
            130 => self.waiting.clear(),
            131 => _ = self.queue.take(&mut Batch::default()),
            144 => self.finish_transfer()?,
            145 => self.serve(0),
            146 => self.serve(1 << 20),
            147 => self.limit_mailbox(),
            148 => drop(self.queue.abandon()),
            149 => self.open_next_session(),
            150 => self.other = Some(Inflow::open(new_queue(&self.budget))),
            151 => self.other = None,
            152 => self.padding = None,
            // The largest payload of the small window, and the smallest one of the large window.
            153 => self.padding = Some(64 << 10),
            154 => self.padding = Some((64 << 10) + 1),
            155 => self.padding = Some(PAYLOAD.len()),
            _ => self.send(kind),
        }
        Ok(())
    }

    fn accept(&mut self, to: &Target, mut signal: Signal) -> Result<(), FlowError> {
        self.inflow.accept(to, &mut signal)?;
        if let Signal::Message(message) = signal {
            self.mailbox.push_back(message);
        }
        Ok(())
    }

    /// Receives the missing bytes of the first unfinished transfer, as its last chunk.
    fn finish_transfer(&mut self) -> Result<(), FlowError> {
        match self.transfers.pop_first() {
            Some((transfer, missing)) if self.may_copy(missing) => {
                self.handle(Frame::Flow(FlowFrame::Chunk(Chunk {
                    transfer,
                    rest: 0,
                    bytes: payload(missing),
                })))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Answers the first message in the mailbox, unless its lane is congested.
    fn serve(&mut self, reply_size: usize) {
        let is_free = |message: &mut Encoded| {
            let account = message.flow.account();
            account.is_none_or(|account| !account.is_congested(Waker::noop()))
        };
        if self.mailbox.pop_front_if(is_free).is_some() {
            let call = CallRef::from_bits(1);
            let body = payload(reply_size).into();
            let reply = Signal::Reply { call, body };
            // A reply that is refused only fails its call.
            drop(self.queue.push(&Target::Node(PEER), &reply));
        }
    }

    /// Tells the peer that the receiver of the last message has room for one message.
    fn limit_mailbox(&self) {
        if let Some(account) = self
            .mailbox
            .back()
            .and_then(|message| message.flow.account())
        {
            Arc::clone(account).set_capacity(1);
        }
    }

    /// Closes the session as if it were idle, and continues with the next one.
    fn open_next_session(&mut self) {
        self.queue = self
            .queue
            .end_before(new_queue(&self.budget))
            .unwrap_or_else(|| new_queue(&self.budget));
        self.inflow = Inflow::open(Arc::clone(&self.queue));
        self.transfers.clear();
    }

    /// Sends a message. The bits of `kind` select its receiver, whether it is a call, and its size.
    fn send(&mut self, kind: u8) {
        let size = if kind < 192 { 0 } else { PAYLOAD.len() };
        let mut message = Encoded::new(None, 0, None, Vec::new(), payload(size));
        if kind & 2 != 0 {
            let address = ReplyAddress::new(OWN, CallRef::from_bits(1));
            message.remaining = Some(Duration::MAX);
            message.replies = [address].into();
        }
        message.flow.can_wait = true;
        let to = Target::Process(Pid::new(PEER, (kind % 2).into()));
        if let Ok(Some(waiting)) = self.queue.push(&to, &Signal::Message(message)) {
            self.waiting.push(waiting);
        }
    }

    /// Takes `size` from the bytes that may be copied. Returns `false` if too few are left.
    fn may_copy(&mut self, size: usize) -> bool {
        let Some(left) = self.copies_left.checked_sub(size) else {
            return false;
        };
        self.copies_left = left;
        true
    }
}

fn new_queue(budget: &Arc<Budget>) -> Arc<LaneQueue> {
    Arc::new(LaneQueue::new(ENDS, LIMITS, Arc::clone(budget)))
}

fn payload(size: usize) -> Bytes {
    Bytes::from_static(&PAYLOAD[..size])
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

    /// Runs an input of the corpus of `lane`.
    fn run_seed(name: &str) -> (FuzzedLane, Result<(), FlowError>) {
        let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/corpus/lane");
        FuzzedLane::run(&std::fs::read(corpus.join(name)).unwrap())
    }

    #[test]
    fn the_seeds_of_the_lane_reach_the_states_that_they_are_named_after() {
        for (name, expected, in_mailbox) in [
            ("last-chunk", Ok(()), 1),
            ("no-credit-small", Err(FlowError::NoCredit), 72),
            ("no-credit-large", Err(FlowError::NoCredit), 2),
            ("congested", Ok(()), 2),
            ("congestion-ends", Ok(()), 0),
        ] {
            let (lane, result) = run_seed(name);
            assert_eq!(
                (result, lane.mailbox.len()),
                (expected, in_mailbox),
                "{name}"
            );
        }
        let cx = Context::from_waker(Waker::noop());
        for (name, is_sent) in [("abandon", false), ("next-session", true)] {
            let (lane, _) = run_seed(name);
            assert_eq!(lane.waiting[0].poll_sent(&cx), is_sent.into(), "{name}");
        }
        let (lane, _) = run_seed("second-session");
        assert_eq!(lane.budget.share(), LIMITS.memory_budget / 2);
    }
}
