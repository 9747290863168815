//! Pure: `Scheduler`, the order in which the queued signals of a session are written.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use noex_core::flow::{Deferred, Order};
use noex_core::node::EntityCall;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::trace::BAGGAGE_QUEUED_MAX;
use noex_core::{Encoded, ReplyAddress, Signal, Target, TraceContext};

use super::rules::{CHUNK_SIZE, UNFINISHED_MAX};
use crate::proto::wire::{
    Batch, Chunk, EncodeError, SessionEnds, encode_head, message_size, payload_of, put_chunk_head,
};

/// The size at which the `ready` buffer is full, so that further signals are queued in their
/// streams. A full buffer usually fits into one encrypted record.
const READY_SIZE_MAX: usize = 56 << 10;

/// How many bytes are taken from the streams for one write.
const WRITE_SIZE: usize = 128 << 10;

/// The size above which a signal counts as bulk data. Its transfer can only begin while less than
/// half of [`UNFINISHED_MAX`] is in use, which leaves room for smaller signals. This is also the
/// most that one reply adds to `Load::replies`, so that a single large reply does not pause all
/// calls.
const BULK_SIZE: usize = 1 << 20;

/// Identifies a sequence of signals that are sent in order. Signals of different streams can
/// overtake each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stream {
    /// The signals of the process with this serial number.
    Process(u64),
    /// The signals of a tokio task that is not a process.
    Task(u64),
    /// The messages that code outside of a process sends to the entities of one slot. While the
    /// slot moves, a different task holds them and sends them later, so they need a shared stream
    /// to keep their order.
    Slot(u16),
    /// The messages of the registry, which any task can send.
    Registry,
    /// All other signals.
    Shared,
}

/// The size of queued signals in bytes, split into the categories that have separate limits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Load {
    pub(crate) messages: usize,
    /// The part of `messages` that is baggage or `tracestate`, and so has no credit.
    pub(crate) baggage: usize,
    pub(crate) floods: usize,
    /// The size of the replies, and of the signals that are never refused.
    pub(crate) others: usize,
    /// The size of the replies alone. Each reply counts as at most [`BULK_SIZE`].
    pub(crate) replies: usize,
}

impl Load {
    fn add(&mut self, signal: &Signal, size: usize) {
        match signal {
            Signal::Message(_) => self.messages += size,
            Signal::Flood { .. } => self.floods += size,
            Signal::Reply { .. } => {
                self.others += size;
                self.replies += size.min(BULK_SIZE);
            }
            _ => self.others += size,
        }
    }

    const fn subtract(&mut self, part: Self) {
        self.messages -= part.messages;
        self.baggage -= part.baggage;
        self.floods -= part.floods;
        self.others -= part.others;
        self.replies -= part.replies;
    }

    pub(crate) const fn total(self) -> usize {
        self.messages + self.floods + self.others
    }
}

/// A call that was not written completely yet.
#[derive(Debug)]
pub(crate) struct UnsentCall {
    pub(crate) address: ReplyAddress,
    pub(crate) to_entity: Option<Box<EntityCall>>,
}

/// An entry in the queue of a stream: either several small signals, or one large signal.
#[derive(Debug, Default)]
struct Segment {
    frames: BytesMut,
    /// The part of a large signal's payload that has not been written yet.
    payload: VecDeque<Bytes>,
    /// The id of the chunked transfer. Set when the first chunk is written.
    transfer: Option<u64>,
    load: Load,
    /// A sender that is paused until the scheduler starts to write this segment.
    sender: Option<Deferred>,
    calls: Vec<UnsentCall>,
    /// A clone of [`Scheduler::epoch`], if the segment has a message.
    epoch: Option<Arc<()>>,
}

impl Segment {
    /// Returns how many bytes the stream writes in its next turn.
    fn turn_size(&self) -> u64 {
        (self.frames.len() + self.payload_size().min(CHUNK_SIZE)) as u64
    }

    fn payload_size(&self) -> usize {
        self.payload.iter().map(Bytes::len).sum()
    }

    fn take_chunk(&mut self) -> Bytes {
        self.payload
            .pop_front_if(|part| part.len() <= CHUNK_SIZE)
            .unwrap_or_else(|| self.payload[0].split_to(CHUNK_SIZE))
    }
}

/// The queued signals of a session. The streams take turns (fair queueing): the next one to write
/// is the stream that will have sent the fewest bytes after its turn.
#[derive(Debug)]
pub(crate) struct Scheduler {
    ends: SessionEnds,
    /// Small signals whose streams have no earlier signals queued. They are written first. As long
    /// as the connection keeps up, all small signals take this path.
    ready: Segment,
    streams: SortedMap<Stream, VecDeque<Segment>>,
    /// The streams, ordered by how many bytes each will have sent after its next turn.
    turns: SortedSet<(u64, Stream)>,
    /// The virtual clock: the number of bytes that a stream would have sent if it had always been
    /// busy. A new stream starts counting from this value.
    clock: u64,
    /// The streams that can't begin their chunked transfer until another transfer has finished.
    postponed: Vec<Stream>,
    /// The total size of the signals whose chunks are only partly written.
    unfinished: usize,
    transfers: u64,
    /// Counts the unwritten segments with messages that were queued since the last handover
    /// confirmation: each of them holds a clone of this `Arc`.
    epoch: Arc<()>,
    /// Messages that confirm a handover, each with the `epoch` that it ended. A confirmation is
    /// written once no segment holds that epoch, so it follows all earlier messages.
    confirmations: VecDeque<(Arc<()>, Segment)>,
    load: Load,
}

impl Scheduler {
    pub(crate) fn new(ends: SessionEnds) -> Self {
        Self {
            ends,
            ready: Segment::default(),
            streams: SortedMap::new(),
            turns: SortedSet::new(),
            clock: 0,
            postponed: Vec::new(),
            unfinished: 0,
            transfers: 0,
            epoch: Arc::default(),
            confirmations: VecDeque::new(),
            load: Load::default(),
        }
    }

    /// Queues a signal. `stream` and `now` are only called if they are needed.
    #[inline]
    pub(crate) fn push(
        &mut self,
        to: &Target,
        signal: &Signal,
        stream: impl Fn() -> Stream,
        now: fn() -> Instant,
    ) -> Result<(), EncodeError> {
        let is_first = || {
            self.streams.is_empty()
                || (order_of(signal) != Order::Confirmation
                    && !self.streams.contains_key(&stream()))
        };
        if message_size(signal) <= CHUNK_SIZE
            && self.ready.frames.len() < READY_SIZE_MAX
            && is_first()
        {
            append(&mut self.ready, &mut self.load, to, signal, self.ends, now)
        } else {
            self.push_to_stream(to, signal, stream(), now)
        }
    }

    #[inline(never)]
    fn push_to_stream(
        &mut self,
        to: &Target,
        signal: &Signal,
        stream: Stream,
        now: fn() -> Instant,
    ) -> Result<(), EncodeError> {
        let order = order_of(signal);
        let mut new = Segment::default();
        let fits = |last: &&mut Segment| {
            let size = last.frames.len() + message_size(signal);
            size <= CHUNK_SIZE && last.payload.is_empty() && order != Order::Confirmation
        };
        let last = self.streams.get_mut(&stream).and_then(VecDeque::back_mut);
        let segment = last.filter(fits).unwrap_or(&mut new);
        append(segment, &mut self.load, to, signal, self.ends, now)?;

        if matches!(signal, Signal::Message(_)) && order != Order::Confirmation {
            segment.epoch.get_or_insert_with(|| Arc::clone(&self.epoch));
        }

        if order == Order::Confirmation {
            self.confirmations
                .push_back((std::mem::take(&mut self.epoch), new));
        } else if !new.frames.is_empty() {
            let segments = self.streams.entry(stream).or_default();
            if segments.is_empty() {
                self.turns.insert((self.clock + new.turn_size(), stream));
            }
            if segments
                .back()
                .is_some_and(|last| last.frames.len() > CHUNK_SIZE / 2)
            {
                // The previous segment is more than half full, so the sender will probably fill the
                // new one too.
                new.frames.reserve(CHUNK_SIZE);
            }
            segments.push_back(new);
        }
        Ok(())
    }

    /// Returns the `sender` field of the stream's last queued segment, if that field is empty. A
    /// sender that is stored there is paused until the scheduler starts to write the segment.
    #[inline]
    pub(crate) fn place_to_pause(
        &mut self,
        stream: impl Fn() -> Stream,
    ) -> Option<&mut Option<Deferred>> {
        if self.streams.is_empty() {
            return None;
        }
        let last = self.streams.get_mut(&stream())?.back_mut()?;
        match last.sender {
            None => Some(&mut last.sender),
            Some(_) => None,
        }
    }

    /// Appends the frames for the next write to `out`.
    pub(crate) fn take(&mut self, out: &mut Batch) {
        debug_assert_eq!(
            self.streams.len(),
            self.turns.len() + self.postponed.len(),
            "each stream has one turn, or is postponed"
        );
        debug_assert!(
            self.postponed.is_empty() || self.unfinished > 0,
            "a postponed stream waits for an unfinished transfer"
        );

        if self.ready.frames.len() >= READY_SIZE_MAX {
            // The senders will probably fill the next buffer too.
            let next = BytesMut::with_capacity(2 * CHUNK_SIZE);
            out.put_shared(std::mem::replace(&mut self.ready.frames, next).freeze());
        }
        out.append(&mut self.ready.frames);
        self.ready.calls.clear();
        self.load.subtract(std::mem::take(&mut self.ready.load));
        let end = out.size() + WRITE_SIZE;
        while out.size() < end
            && let Some((sent, stream)) = self.turns.pop_first()
        {
            self.take_turn(stream, sent, out);
        }
        let is_due = |(epoch, _): &mut (Arc<()>, Segment)| Arc::strong_count(epoch) == 1;
        while let Some((_, confirmation)) = self.confirmations.pop_front_if(is_due) {
            out.tail.extend_from_slice(&confirmation.frames);
            self.load.subtract(confirmation.load);
        }
    }

    /// Drops all queued signals, and returns the calls among them. The calls of one stream are in
    /// their order.
    pub(crate) fn clear(&mut self) -> Vec<UnsentCall> {
        let Self { ready, streams, .. } = std::mem::replace(self, Self::new(self.ends));
        let segments = std::iter::once(ready).chain(streams.into_values().flatten());
        segments.flat_map(|segment| segment.calls).collect()
    }

    pub(crate) const fn load(&self) -> Load {
        self.load
    }

    fn take_turn(&mut self, stream: Stream, sent: u64, out: &mut Batch) {
        let mut segments = self
            .streams
            .remove(&stream)
            .expect("each turn has a stream");
        let segment = &mut segments[0];
        segment.sender = None;
        let size = segment.turn_size();

        if segment.payload.is_empty() {
            out.append(&mut segment.frames);
        } else if !self.put_chunk(segment, out) {
            self.postponed.push(stream);
            self.streams.insert(stream, segments);
            return;
        }

        self.clock += size.div_ceil(self.turns.len() as u64 + 1);
        if let Some(written) = segments.pop_front_if(|segment| segment.payload.is_empty()) {
            self.load.subtract(written.load);
        }

        if let Some(next) = segments.front() {
            // Move a stream that has fallen behind up to the clock. Otherwise it would get several
            // turns in a row and delay the other streams.
            let sent = sent.max(self.clock.saturating_sub(size));
            self.turns.insert((sent + next.turn_size(), stream));
            self.streams.insert(stream, segments);
        }
    }

    /// Appends the next chunk of a large signal. Returns `false` if its transfer can't begin yet.
    fn put_chunk(&mut self, segment: &mut Segment, out: &mut Batch) -> bool {
        let size = segment.load.total();
        let (transfer, bytes) = if let Some(transfer) = segment.transfer {
            (transfer, segment.take_chunk())
        } else {
            let limit = if size > BULK_SIZE {
                UNFINISHED_MAX / 2
            } else {
                UNFINISHED_MAX
            };
            if self.unfinished >= limit {
                return false;
            }
            self.unfinished += size;
            self.transfers += 1;
            (
                *segment.transfer.insert(self.transfers),
                segment.frames.split().freeze(),
            )
        };

        let rest = segment.payload_size();
        let chunk = Chunk {
            transfer,
            rest,
            bytes,
        };
        put_chunk_head(&chunk, &mut out.tail).expect("a chunk is small");
        out.put_shared(chunk.bytes);

        if rest == 0 {
            self.unfinished -= size;
            // The transfer is finished, so give the postponed streams the next turns, in the order
            // in which they were postponed.
            self.turns.extend((0..).zip(self.postponed.drain(..)));
        }
        true
    }
}

/// Encodes a signal at the end of a segment. A large payload is not copied.
#[inline(always)]
fn append(
    segment: &mut Segment,
    load: &mut Load,
    to: &Target,
    signal: &Signal,
    ends: SessionEnds,
    now: fn() -> Instant,
) -> Result<(), EncodeError> {
    let before = segment.frames.len();
    match signal {
        Signal::Message(message) if message.trace.is_some() => {
            append_traced_head(segment, load, to, signal, ends)?;
        }
        _ => encode_head(to, signal, ends, &mut segment.frames)?,
    }

    let size = segment.frames.len() - before + message_size(signal);
    let (copied, shared) = payload_of(signal);
    segment.frames.extend_from_slice(copied);
    for part in shared.iter().filter(|part| !part.is_empty()) {
        if message_size(signal) > CHUNK_SIZE {
            segment.payload.push_back(part.clone());
        } else {
            segment.frames.extend_from_slice(part);
        }
    }

    segment.load.add(signal, size);
    load.add(signal, size);
    if let Signal::Message(message) = signal
        && let Some(address) = message.own_call()
    {
        let to_entity = EntityCall::copy(to, message, now);
        segment.calls.push(UnsentCall { address, to_entity });
    }
    Ok(())
}

/// Encodes the head of a message with a trace. Leaves out its baggage if too much is queued.
#[inline(never)]
fn append_traced_head(
    segment: &mut Segment,
    load: &mut Load,
    to: &Target,
    signal: &Signal,
    ends: SessionEnds,
) -> Result<(), EncodeError> {
    let Signal::Message(message) = signal else {
        return encode_head(to, signal, ends, &mut segment.frames);
    };
    let size = message.trace.as_ref().map_or(0, TraceContext::counted_size);
    if load.baggage + size > BAGGAGE_QUEUED_MAX {
        let mut bare = Encoded::clone(message);
        if let Some(trace) = &mut bare.trace {
            trace.remove_baggage();
        }
        return encode_head(to, &Signal::Message(bare), ends, &mut segment.frames);
    }
    encode_head(to, signal, ends, &mut segment.frames)?;
    segment.load.baggage += size;
    load.baggage += size;
    Ok(())
}

const fn order_of(signal: &Signal) -> Order {
    match signal {
        Signal::Message(message) => message.flow.order,
        _ => Order::Plain,
    }
}
