//! Both ends of a lane, with a simulated connection between them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use noex_core::flow::{Order, Waiting};
use noex_core::id::{EncodedKey, KeyedId};
use noex_core::trace::BAGGAGE_QUEUED_MAX;
use noex_core::{
    CallError, CallRef, Creation, Encoded, Pid, ReplyAddress, RouteError, Signal, Target,
    TraceContext,
};
use noex_testkit::{is_long_run, quick_or_thorough};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::queue::Work;
use super::shortage::Cause;
use super::{Budget, Inflow, LaneQueue, Limits};
use crate::proto::flow::{FlowError, WINDOW_MIN};
use crate::proto::wire::{
    Batch, Chunk, FlowFrame, Frame, FrameReader, Returned, SessionEnds, Size, encode_frame,
};

pub(super) const MIB: usize = 1 << 20;

/// Limits with a memory budget so small that the windows stay at their initial size.
pub(super) const LIMITS: Limits = Limits {
    message_size_max: 16 * MIB,
    queue_size_max: 16 * MIB,
    memory_budget: 24 * MIB,
    silence_max: Duration::ZERO,
};

pub(super) fn payload(size: usize) -> Bytes {
    static ZEROS: LazyLock<Bytes> = LazyLock::new(|| vec![0; 17 * MIB].into());
    ZEROS.slice(..size)
}

/// Returns the queue of the node with the creation `own`, which is 1 or 2.
pub(super) fn new_queue(own: u64, budget: &Arc<Budget>, limits: Limits) -> Arc<LaneQueue> {
    let local = Creation::from_bits(own);
    let remote = Creation::from_bits(3 - own);
    let ends = SessionEnds { local, remote };
    Arc::new(LaneQueue::new(ends, limits, Arc::clone(budget)))
}

/// One end of a lane.
pub(super) struct End {
    pub(super) queue: Arc<LaneQueue>,
    inflow: Inflow,
    frames: FrameReader,
    /// The bytes that this end has written, and the other one has not read.
    pub(super) written: BytesMut,
    read: BytesMut,
}

impl End {
    fn new(own: u64, budget: &Arc<Budget>) -> Self {
        Self::open(new_queue(own, budget, LIMITS))
    }

    pub(super) fn open(queue: Arc<LaneQueue>) -> Self {
        let ends = queue.ends;
        Self {
            inflow: Inflow::open(Arc::clone(&queue)),
            queue,
            frames: FrameReader::new(17 * MIB, ends),
            written: BytesMut::new(),
            read: BytesMut::new(),
        }
    }

    /// Returns a cast from the process `from`. Its `protocol` field is set to `number`, which tests
    /// use as a sequence number.
    pub(super) fn message(&self, from: u64, number: u64, size: usize) -> Encoded {
        let from = Some(Pid::new(self.queue.ends.local, from));
        Encoded::new(from, number, None, Vec::new(), payload(size))
    }

    pub(super) fn push(&self, to: u64, message: Encoded) -> Result<Option<Waiting>, RouteError> {
        let to = Target::Process(Pid::new(self.queue.ends.remote, to));
        self.queue.push(&to, &Signal::Message(message))
    }

    /// Casts until there is no room, and returns the number of casts.
    fn flood(&self, to: u64, size: usize) -> usize {
        std::iter::from_fn(|| self.push(to, self.message(1, 0, size)).ok()).count()
    }

    pub(super) fn answer(&self, signal: &Signal) -> Result<(), RouteError> {
        self.queue
            .push(&Target::Node(self.queue.ends.remote), signal)
            .map(drop)
    }

    pub(super) fn write(&mut self) {
        if self.queue.work() != Work::Wait {
            let mut batch = Batch::default();
            self.queue.take(&mut batch);
            batch.drain().for_each(|piece| self.written.put(piece));
        }
    }

    fn is_quiet(&self) -> bool {
        self.written.is_empty() && self.queue.work() == Work::Wait
    }

    /// Reads up to `size` bytes from `peer`, and returns the messages that are complete.
    fn read(&mut self, peer: &mut Self, size: usize) -> Result<Vec<(Target, Encoded)>, FlowError> {
        let signals = self.read_signals(peer, size)?.into_iter();
        let messages = signals.filter_map(|(to, signal)| match signal {
            Signal::Message(message) => Some((to, message)),
            _ => None,
        });
        Ok(messages.collect())
    }

    /// Like [`read`](Self::read), but returns signals of all kinds.
    pub(super) fn read_signals(
        &mut self,
        peer: &mut Self,
        size: usize,
    ) -> Result<Vec<(Target, Signal)>, FlowError> {
        let size = size.min(peer.written.len());
        self.read.extend_from_slice(&peer.written.split_to(size));
        let mut signals = Vec::new();
        while let Some(frame) = self.frames.next(&mut self.read)? {
            let signal = match frame {
                Frame::Signal { to, signal } => Some((to, signal)),
                Frame::Flow(frame) => self.inflow.handle(frame)?,
                other => panic!("{other:?}"),
            };
            let Some((to, mut signal)) = signal else {
                continue;
            };
            self.inflow.accept(&to, &mut signal)?;
            signals.push((to, signal));
        }
        Ok(signals)
    }

    /// Returns the messages in the next write of `peer`.
    fn receive(&mut self, peer: &mut Self) -> Vec<Encoded> {
        peer.write();
        let messages = self.read(peer, usize::MAX).unwrap().into_iter();
        messages.map(|(_, message)| message).collect()
    }

    fn receive_all(&mut self, peer: &mut Self) -> Vec<Encoded> {
        let mut messages = Vec::new();
        while !peer.is_quiet() {
            messages.extend(self.receive(peer));
        }
        messages
    }
}

fn pair_with(budget: usize) -> [End; 2] {
    let [mut a, mut b] = [1, 2].map(|own| End::new(own, &Budget::new(budget).into()));
    a.receive_all(&mut b);
    [a, b]
}

fn pair() -> [End; 2] {
    pair_with(LIMITS.memory_budget)
}

fn numbers(messages: &[Encoded]) -> Vec<u64> {
    messages.iter().map(|message| message.protocol).collect()
}

fn reply(size: usize) -> Signal {
    let call = CallRef::from_bits(1);
    let body = payload(size).into();
    Signal::Reply { call, body }
}

#[test]
fn contract_c63_a_blocked_receiver_holds_half_of_the_credit_that_is_left() {
    let [mut a, mut b] = pair();
    assert_eq!([1, 2, 3].map(|to| a.flood(to, 896)), [2_049, 1_024, 341]);
    let mailboxes = b.receive_all(&mut a);
    a.receive_all(&mut b);
    assert_eq!(a.flood(1, 896), 0, "the messages are not handled yet");
    assert_eq!(
        a.flood(1, 16 * MIB),
        1,
        "large messages have their own window"
    );
    drop(mailboxes);
    a.receive_all(&mut b);
    assert_eq!(a.flood(1, 896), 2_049);
}

/// Casts a message with 8 KiB of baggage, which is the same for the same `tenant`.
fn cast_for(end: &End, tenant: usize) {
    let parent = format!("00-{:032}-{:016}-01", 1, 2);
    let padding = "x".repeat(8_182);
    let rest = format!("0\n\nt={tenant:08}{padding}");
    let mut message = end.message(1, 0, 0);
    message.trace = TraceContext::from_parts(&parent, Some(&rest));
    end.push(1, message).unwrap();
}

/// Returns the baggage of the messages that have some. All of them must have their `traceparent`.
fn baggage(messages: &[Encoded]) -> Vec<&str> {
    let traces = messages
        .iter()
        .map(|message| message.trace.as_ref().unwrap());
    traces.filter_map(TraceContext::baggage_text).collect()
}

const BAGGAGE_FITS: usize = BAGGAGE_QUEUED_MAX / 8_192;

#[test]
fn a_stalled_lane_keeps_its_messages_and_limits_their_baggage() {
    let [mut a, mut b] = pair();
    (0..BAGGAGE_FITS + 10).for_each(|_| cast_for(&a, 1));
    let mailbox = b.receive_all(&mut a);
    assert_eq!(mailbox.len(), BAGGAGE_FITS + 10);
    cast_for(&a, 1);
    let later = b.receive_all(&mut a);
    let kept = baggage(&mailbox);
    let later = baggage(&later);
    assert_eq!((kept.len(), later.len()), (BAGGAGE_FITS, 1));
    assert!(kept.iter().all(|text| std::ptr::eq(*text, later[0])));
}

#[test]
fn a_receiver_limits_the_baggage_of_its_unhandled_messages() {
    let [mut a, mut b] = pair();
    let mut pass = |tenant| {
        cast_for(&a, tenant);
        b.receive_all(&mut a)
    };
    let mut mailbox: Vec<_> = (0..BAGGAGE_FITS + 10).flat_map(&mut pass).collect();
    assert_eq!(mailbox.len(), BAGGAGE_FITS + 10);
    assert_eq!(baggage(&mailbox).len(), BAGGAGE_FITS);
    mailbox.remove(0);
    assert_eq!(baggage(&pass(0)).len(), 1);
}

#[test]
fn returned_credit_goes_to_waiting_messages_in_their_order() {
    let [mut a, mut b] = pair();
    a.push(1, a.message(1, 0, 0)).unwrap();
    let mut mailbox = b.receive_all(&mut a);
    Arc::clone(mailbox[0].flow.account().unwrap()).set_capacity(1);
    a.receive_all(&mut b);
    let waiting = [1, 2, 3].map(|number| {
        let mut message = a.message(number, number, 0);
        message.flow.can_wait = true;
        a.push(1, message).unwrap().unwrap()
    });
    assert_eq!(waiting[1].call_error(CallError::Timeout), CallError::Full);
    for next in [1, 3] {
        mailbox.clear();
        a.receive_all(&mut b);
        assert_eq!(a.flood(1, 0), 0);
        mailbox = b.receive_all(&mut a);
        assert_eq!(numbers(&mailbox), [next]);
    }
    assert_eq!(
        waiting[2].call_error(CallError::Timeout),
        CallError::Timeout
    );
}

#[test]
fn a_small_message_overtakes_large_ones_except_those_of_its_own_sender() {
    let [mut a, mut b] = pair_with(usize::MAX);
    for sender in 1..=5 {
        a.push(sender, a.message(sender, sender, 16 * MIB)).unwrap();
    }
    assert_eq!(b.receive(&mut a), []);
    a.push(1, a.message(1, 6, 10)).unwrap();
    a.push(1, a.message(7, 7, 10)).unwrap();
    a.push(1, a.message(8, 8, 100_000)).unwrap();
    assert_eq!(numbers(&b.receive(&mut a)), [7]);
    let rest = numbers(&b.receive_all(&mut a));
    let place = |number| rest.iter().position(|other| *other == number).unwrap();
    assert!(
        rest.len() == 7 && place(8) == 0 && place(1) < place(6),
        "{rest:?}"
    );
}

#[test]
fn the_confirmation_of_a_handover_follows_the_earlier_messages_of_all_senders() {
    let [mut a, mut b] = pair_with(usize::MAX);
    let messages = [
        (Order::Plain, 8 * MIB),
        (Order::ToMovable, MIB),
        (Order::Confirmation, 1),
    ];
    for (number, (order, size)) in (1..).zip(messages) {
        let mut message = a.message(number, number, size);
        message.flow.order = order;
        a.push(number, message).unwrap();
    }
    assert_eq!(numbers(&b.receive_all(&mut a)), [2, 1, 3]);
}

#[test]
fn contract_c63_too_many_replies_first_pause_calls_and_then_fail_only_themselves() {
    let [mut a, mut b] = pair();
    a.push(1, a.message(1, 0, 0)).unwrap();
    let call = b.receive(&mut a).remove(0);
    let is_congested = || call.flow.account().unwrap().is_congested(Waker::noop());
    b.answer(&reply(16 * MIB)).unwrap();
    assert!(!is_congested());
    assert_eq!(
        std::iter::from_fn(|| b.answer(&reply(MIB)).ok()).count(),
        15
    );
    assert!(is_congested());
    assert_eq!(b.answer(&reply(MIB)), Err(RouteError::Full));
    b.answer(&reply(10)).unwrap();
    b.push(1, b.message(1, 7, 10)).unwrap();
    assert_eq!(numbers(&a.receive_all(&mut b)), [7]);
    assert!(!is_congested());
}

#[tokio::test]
async fn the_lane_ends_if_far_too_many_signals_are_not_read() {
    let [a, _b] = pair();
    let call = CallRef::from_bits(1);
    let error = CallError::Codec("x".repeat(8_192).into());
    let failure = Signal::CallFailed { call, error };
    let queued = std::iter::from_fn(|| a.answer(&failure).ok()).count();
    assert!((6_000..6_144).contains(&queued), "{queued}");
    a.queue.overflowed().await;
    assert_eq!(a.answer(&reply(1)), Err(RouteError::NoConnection));
}

#[test]
fn the_message_that_exceeds_the_window_can_overtake_others() {
    let [mut a, mut b] = pair();
    for (from, to, size) in [(1, 1, 3 * MIB), (1, 2, 100_000), (2, 3, 2 * MIB)] {
        a.push(to, a.message(from, to, size)).unwrap();
    }
    assert_eq!(numbers(&b.receive_all(&mut a)), [3, 1, 2]);
}

#[test]
fn contract_c67_a_receiver_without_a_backlog_has_credit_beside_a_thousand_blocked_ones() {
    for size in [50, 1_000, 60_000] {
        let [mut a, mut b] = pair();
        let sent: usize = (1..=1_000).map(|to| a.flood(to, size)).sum();
        let mailboxes = b.receive_all(&mut a);
        assert_eq!(mailboxes.len(), sent);
        assert!(b.queue.returns.used() <= WINDOW_MIN);
        for number in 0..3 {
            a.push(0, a.message(2, number, 50)).unwrap();
            assert_eq!(numbers(&b.receive_all(&mut a)), [number]);
            a.receive_all(&mut b);
        }
    }
}

#[test]
fn contract_c87_a_burst_fits_beside_as_many_stalled_receivers_as_the_guide_says() {
    for (window, size, burst) in [(4, 10_000, 5), (16, 10_000, 10), (120, 50_000, 20)] {
        let [a, _b] = pair();
        a.queue.resize_windows(window * MIB);
        let stalled = (window * MIB / (4 * burst * (size + 128))) as u64;
        assert!(stalled >= 20);
        let is_accepted = |to: &u64| a.push(*to, a.message(1, 0, size)).is_ok();
        while (1..=stalled).filter(is_accepted).count() > 0 {}
        let accepted = a.flood(0, size);
        assert!(accepted >= burst, "{accepted} in {window} MiB");
    }
}

#[tokio::test(start_paused = true)]
async fn refused_casts_are_blamed_on_the_network_only_if_it_is_slow() {
    for (delay, is_burst) in [(Duration::ZERO, true), (Duration::from_secs(2), false)] {
        let [mut a, mut b] = pair();
        assert!((1..600).any(|to| a.push(to, a.message(1, 0, 60_000)).is_err()));
        let refused_at = tokio::time::Instant::now();
        tokio::time::advance(delay).await;
        b.receive_all(&mut a);
        let expected = if is_burst {
            Cause::Burst
        } else {
            Cause::Unsent(refused_at)
        };
        assert_eq!(a.queue.take_shortage().unwrap().cause, expected);
    }
}

#[test]
fn a_large_message_that_was_withdrawn_does_not_hold_back_a_small_one() {
    let [mut a, mut b] = pair();
    assert!((1..50).any(|to| a.flood(to, 60_000) == 0));
    let _mailboxes = b.receive_all(&mut a);
    let mut large = a.message(1, 1, 60_000);
    large.flow.can_wait = true;
    assert!(a.push(0, large).unwrap().unwrap().withdraw());
    a.push(0, a.message(1, 2, 10)).unwrap();
    assert_eq!(numbers(&b.receive_all(&mut a)), [2]);
}

/// Returns the targets of the control messages that `end` sends: the registry, and two tables.
fn control_targets(end: &End) -> [Target; 3] {
    let node = end.queue.ends.remote;
    let name = "noex.registry".into();
    let table = |protocol| {
        let slot = u16::MAX;
        let key = EncodedKey::default();
        let id = Arc::new(KeyedId {
            protocol,
            slot,
            key,
        });
        Target::Keyed { node, id }
    };
    [Target::Named { node, name }, table(1), table(2)]
}

/// Casts 32 KiB at a time until there is no room, and returns the number of casts.
fn flood_control(end: &End, to: &Target) -> usize {
    let message = Signal::Message(end.message(1, 0, 32 << 10));
    std::iter::from_fn(|| end.queue.push(to, &message).ok()).count()
}

#[test]
fn contract_c67_the_registry_and_the_entity_tables_each_have_credit_when_no_receiver_has() {
    for order in [[0, 1], [1, 0]] {
        let [mut a, mut b] = pair();
        let sent: usize = (1..5_000).map(|to| a.flood(to, 0)).sum();
        assert_eq!(a.flood(0, 0), 0);
        let mailboxes = b.receive_all(&mut a);
        assert_eq!(mailboxes.len(), sent);
        let targets = control_targets(&a);
        for _ in 0..2 {
            assert_eq!(
                order.map(|index| flood_control(&a, &targets[index])),
                [7, 7]
            );
            assert_eq!(flood_control(&a, &targets[2]), 0, "the tables share one");
            // The receiver checks that the messages are within its limit.
            assert_eq!(b.receive_all(&mut a).len(), 14);
            a.receive_all(&mut b);
        }
    }
}

#[test]
fn control_messages_have_credit_after_the_window_has_shrunk_below_what_is_in_use() {
    let [a, _b] = pair_with(usize::MAX);
    a.flood(1, 60_000);
    a.queue.resize_windows(WINDOW_MIN);
    let sent = control_targets(&a).map(|to| flood_control(&a, &to));
    assert_eq!(sent, [7, 7, 0]);
}

#[test]
fn a_peer_that_breaks_a_rule_causes_an_error() {
    let [mut a, mut b] = pair();
    a.queue.resize_windows(usize::MAX);
    a.flood(1, 60_000);
    (0..100).for_each(|_| a.write());
    assert_eq!(b.read(&mut a, usize::MAX), Err(FlowError::NoCredit));

    let to = Target::Process(Pid::new(a.queue.ends.remote, 2));
    let credit = Returned {
        to,
        size: Size::Small,
        bytes: 128,
        messages: 1,
        capacity: 0,
    };
    assert_eq!(
        a.inflow.handle(FlowFrame::Credit(credit)),
        Err(FlowError::UnusedCredit)
    );

    let mut begin = |transfer, rest| {
        let bytes = Bytes::new();
        a.inflow.handle(FlowFrame::Chunk(Chunk {
            transfer,
            rest,
            bytes,
        }))
    };
    assert_eq!(begin(0, 17 * MIB), Err(FlowError::Chunk));
    assert_eq!(
        (1..10).find(|stream| begin(*stream, 16 * MIB).is_err()),
        Some(4)
    );
    assert_eq!(begin(1, MIB), Err(FlowError::Chunk));
}

/// Returns both ends of a session. The second end takes its memory from `budget`.
fn pair_on(budget: &Arc<Budget>) -> [End; 2] {
    let mut a = End::new(1, &Budget::new(0).into());
    let mut b = End::new(2, budget);
    a.receive_all(&mut b);
    [a, b]
}

#[test]
fn a_second_session_shrinks_the_window_but_messages_in_flight_keep_their_credit() {
    let half_of = |window: usize| window / 2 / (60_000 + 128) + 1;
    let budget = Arc::new(Budget::new(56 * MIB));
    let [mut a, mut b] = pair_on(&budget);
    assert_eq!(a.flood(1, 60_000), half_of(20 * MIB));

    let second = pair_on(&budget);
    assert_eq!(second[1].queue.returns.window(), 6 * MIB);
    b.queue.received(0, 0);
    a.receive_all(&mut b);
    assert_eq!(b.queue.returns.window(), 6 * MIB);
    // These are 10 MiB, which is far more than the new window allows.
    assert_eq!(b.receive_all(&mut a).len(), half_of(20 * MIB));
    a.receive_all(&mut b);
    assert_eq!(a.flood(1, 60_000), half_of(6 * MIB));
}

#[test]
fn the_messages_of_a_closed_session_reduce_the_budget_until_they_are_dropped() {
    let budget = Arc::new(Budget::new(56 * MIB));
    let [mut a, mut b] = pair_on(&budget);
    let _second = pair_on(&budget);
    a.push(1, a.message(1, 0, MIB - 128)).unwrap();
    let mailbox = b.receive_all(&mut a);
    assert_eq!(budget.share(), 28 * MIB);
    drop(b);
    assert_eq!(budget.share(), 55 * MIB);
    drop(mailbox);
    assert_eq!(budget.share(), 56 * MIB);
}

#[test]
fn a_detached_message_does_not_keep_the_read_buffer_alive() {
    let [a, mut b] = pair();
    let mut message = a.message(1, 0, 0);
    message.payload = Bytes::from_iter((0..=250).cycle().take(40_000)).into();
    let to = Pid::new(a.queue.ends.remote, 1);
    let sent = Signal::Message(message);
    let frame = Frame::Signal {
        to: to.into(),
        signal: sent.clone(),
    };
    let mut buffer = BytesMut::with_capacity(MIB);
    encode_frame(&frame, a.queue.ends, &mut buffer).unwrap();
    let Ok(Some(Frame::Signal { mut signal, .. })) = b.frames.next(&mut buffer) else {
        panic!("the frame is whole");
    };
    assert!(!buffer.try_reclaim(MIB), "the payload is in the buffer");
    b.inflow.detach(&mut signal);
    assert!(buffer.try_reclaim(MIB));
    assert_eq!(signal, sent);
}

#[test]
fn an_ending_lane_writes_what_is_queued_and_takes_nothing_more() {
    let [mut a, mut b] = pair();
    a.push(1, a.message(1, 7, 1)).unwrap();
    a.queue.end();
    assert_eq!(a.flood(1, 1), 0);
    assert_eq!(numbers(&b.receive(&mut a)), [7]);
    assert_eq!(a.queue.work(), Work::End);
}

#[test]
fn only_calls_that_were_not_written_completely_count_as_unsent() {
    let [mut a, mut b] = pair();
    let address = |number| ReplyAddress::new(Creation::from_bits(1), CallRef::from_bits(number));
    let send = |end: &End, number, size, remaining| {
        let mut message = end.message(number, number, size);
        message.remaining = remaining;
        message.replies = [address(number)].into();
        end.push(1, message).unwrap();
    };
    let timeout = Some(Duration::MAX);
    send(&a, 1, 10, timeout);
    send(&a, 2, 40_000, timeout);
    send(&a, 3, MIB, timeout);
    assert_eq!(numbers(&b.receive(&mut a)), [1, 2]);
    send(&a, 4, 10, timeout);
    // This is a cast that carries the reply handle of another call, so it is not an unsent call.
    send(&a, 5, 10, None);
    let unsent = a.queue.abandon().into_iter().map(|call| call.address);
    assert_eq!(Vec::from_iter(unsent), [4, 3].map(address));
    assert_eq!(a.queue.work(), Work::End);
}

#[test]
fn calls_to_an_entity_come_back_in_their_order_even_if_they_were_waiting_for_credit() {
    let [a, _b] = pair();
    let id = Arc::new(KeyedId {
        protocol: 0,
        slot: 0,
        key: EncodedKey::from(&b"key"[..]),
    });
    let node = a.queue.ends.remote;
    let to = Target::Keyed { node, id };
    let waiting = [1, 2, 3].map(|number| {
        let mut call = a.message(1, number, 3 * MIB);
        let address = ReplyAddress::new(a.queue.ends.local, CallRef::from_bits(number));
        call.remaining = Some(Duration::MAX);
        call.replies = [address].into();
        call.flow.can_wait = true;
        a.queue.push(&to, &Signal::Message(call)).unwrap()
    });
    assert_eq!(waiting.each_ref().map(Option::is_some), [false, true, true]);
    let unsent = a.queue.abandon().into_iter();
    let calls: Vec<Encoded> = unsent.map(|call| call.to_entity.unwrap().message).collect();
    assert_eq!(numbers(&calls), [1, 2, 3]);
}

#[test]
fn a_sender_that_can_wait_does_not_run_ahead_of_the_writer() {
    let [mut a, mut b] = pair();
    let mut message = a.message(1, 0, 1_000);
    message.flow.can_wait = true;
    let send = |count| Some((count, a.push(1, message.clone()).unwrap()?));
    let (count, paused) = (1..100).find_map(send).unwrap();
    let cx = Context::from_waker(Waker::noop());
    assert_eq!(paused.poll_sent(&cx), Poll::Pending);
    assert!(!paused.withdraw(), "the message is queued");
    assert_eq!(b.receive(&mut a).len(), count);
    assert_eq!(paused.poll_sent(&cx), Poll::Ready(true));
}

/// One of the two nodes in the randomized test.
struct Node {
    end: End,
    budget: Arc<Budget>,
    mailboxes: BTreeMap<Target, VecDeque<Encoded>>,
    /// For each blocked sender, the number and the handle of its waiting message. The sender
    /// withdraws that message before it sends another.
    waiting: BTreeMap<u64, (u64, Waiting)>,
    /// The numbers of the messages that were sent in the current session and have yet to arrive.
    expected: BTreeSet<u64>,
    /// The number of the last message that has arrived from each sender.
    last: BTreeMap<Option<Pid>, u64>,
}

impl Node {
    fn new(own: u64) -> Self {
        let budget = Arc::new(Budget::new(LIMITS.memory_budget));
        Self {
            end: End::new(own, &budget),
            budget,
            mailboxes: BTreeMap::new(),
            waiting: BTreeMap::new(),
            expected: BTreeSet::new(),
            last: BTreeMap::new(),
        }
    }

    fn send(&mut self, number: u64, rng: &mut StdRng) {
        let sender = rng.random_range(1..20);
        if let Some((number, waiting)) = self.waiting.remove(&sender)
            && waiting.withdraw()
        {
            assert!(
                self.expected.remove(&number),
                "a withdrawn message has arrived"
            );
        }
        let size = [0, 100, 30_000, 60_000, 60_000, 60_000, 400_000][rng.random_range(0..7)];
        let mut message = self.end.message(sender, number, size);
        message.flow.can_wait = rng.random();
        if let Ok(waiting) = self.end.push(rng.random_range(0..4), message) {
            self.expected.insert(number);
            self.waiting
                .extend(waiting.map(|deferred| (sender, (number, deferred))));
        }
    }

    fn read(&mut self, peer: &mut Self, size: usize) {
        for (to, message) in self.end.read(&mut peer.end, size).unwrap() {
            assert!(
                peer.expected.remove(&message.protocol),
                "duplicate or refused"
            );
            let last = self.last.insert(message.from, message.protocol);
            assert!(last < Some(message.protocol), "out of order");
            if matches!(to, Target::Process(pid) if pid.serial() == 3) {
                Arc::clone(message.flow.account().unwrap()).set_capacity(2);
            }
            self.mailboxes.entry(to).or_default().push_back(message);
        }
        assert!(self.end.queue.returns.used() < 2 * WINDOW_MIN + MIB);
    }

    fn reset(&mut self) {
        self.end = End::new(self.end.queue.ends.local.bits(), &self.budget);
        let cx = Context::from_waker(Waker::noop());
        for (_, waiting) in std::mem::take(&mut self.waiting).values() {
            assert!(waiting.poll_sent(&cx).is_ready(), "endless wait");
        }
        self.expected.clear();
    }
}

fn run_schedule(seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut a = &mut Node::new(1);
    let mut b = &mut Node::new(2);
    let read_max = 1 << rng.random_range(10..21);
    let blocked = rng.random_range(0..4);
    for number in 0..1_500 {
        if rng.random() {
            std::mem::swap(&mut a, &mut b);
        }
        match rng.random_range(0..1_000) {
            0 => [&mut a, &mut b].into_iter().for_each(|node| node.reset()),
            1..400 => a.send(number, &mut rng),
            400..420 => a.end.answer(&reply(rng.random_range(0..200_000))).unwrap(),
            420..700 => a.end.write(),
            700..900 => a.read(b, rng.random_range(0..read_max)),
            _ => {
                for mailbox in a.mailboxes.values_mut().skip(blocked) {
                    mailbox.pop_front();
                }
            }
        }
    }
    while [&a, &b]
        .iter()
        .any(|side| !side.end.is_quiet() || !side.mailboxes.is_empty())
    {
        a.mailboxes.clear();
        a.end.write();
        b.read(a, usize::MAX);
        std::mem::swap(&mut a, &mut b);
    }
    for node in [a, b] {
        assert_eq!(node.expected, BTreeSet::new(), "lost, or waiting forever");
        let stats = node.end.queue.stats("a@b:1".parse().unwrap());
        let in_use = (stats.unhandled_sent_bytes, stats.unhandled_received_bytes);
        assert_eq!(
            (in_use, node.budget.share()),
            ((0, 0), LIMITS.memory_budget)
        );
    }
}

#[test]
fn contract_c63_random_delays_resets_and_slow_readers_lose_no_message_and_no_credit() {
    let seeds = if is_long_run() {
        1_000
    } else {
        quick_or_thorough(10, 40)
    };
    for seed in 0..seeds {
        println!("seed {seed}");
        run_schedule(seed);
    }
}
