//! `LaneQueue`: the signals that wait to be written to one peer, and the flow control credit for
//! sending them.

use std::hash::{BuildHasher, BuildHasherDefault, Hasher};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use noex_core::flow::{Deferred, Order, Waiting, defer, pause};
use noex_core::{Encoded, NodeId, RouteError, Signal, Target, current_pid};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::budget::Budget;
use super::returns::Returns;
use super::shortage::Shortage;
use crate::SessionStats;
use crate::net::clock::now;
use crate::proto::flow::{
    FlowError, Scheduler, Stream, UnsentCall, WINDOW_MAX, Window, cost_of, is_registry,
};
use crate::proto::wire::{Batch, EncodeError, Returned, SessionEnds, encode_head, message_size};

/// Replies and the signals that can't be refused may together take up to this many times
/// `queue_size_max`. Beyond that, the peer is considered too slow, and the session is closed.
const OTHERS_FACTOR: usize = 3;

/// The maximum size in bytes of a small reply. Small replies have more room in the queue.
const SMALL_REPLY_SIZE_MAX: usize = 4 << 10;

/// The lane is congested if more than this many bytes of replies are queued. Servers then leave the
/// peer's calls in their mailboxes, so that they produce no further replies.
const CONGESTED_SIZE: usize = 4 << 20;

/// A sweep removes the waiting messages that their senders have withdrawn. Between two sweeps, at
/// least this many messages must start to wait for credit.
const SWEEP_MIN: usize = 1_024;

/// The signals that wait to be written to one peer. A message is only queued once it has flow
/// control credit, so a slow receiver never blocks the queue.
#[derive(Debug)]
pub(crate) struct LaneQueue {
    state: Mutex<State>,
    pub(super) returns: Arc<Returns>,
    ended: Notify,
    overflowed: Notify,
    ran_short: Notify,
    pub(crate) ends: SessionEnds,
    pub(crate) limits: Limits,
}

/// The limits of all lanes of a node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// The maximum size of a message, in bytes.
    pub(crate) message_size_max: usize,
    /// The limit for queued signals that need no credit, in bytes.
    pub(crate) queue_size_max: usize,
    /// The memory for messages from other nodes, in bytes.
    pub(crate) memory_budget: usize,
    /// How long this node can be silent before other nodes consider it down.
    pub(crate) silence_max: Duration,
}

#[derive(Debug)]
struct State {
    scheduler: Scheduler,
    /// The flow control windows for small and for large messages. `None` once the messages that
    /// wait in them were dropped or moved.
    windows: Option<[Window<(Stream, Deferred)>; 2]>,
    /// Counts down with each message that starts to wait for credit. At 0, the messages that their
    /// senders have withdrawn are removed.
    until_sweep: usize,
    /// Why the first signal since the last warning was refused.
    shortage: Option<Shortage>,
    is_ending: bool,
    is_writer_waiting: bool,
    since_write: SinceWrite,
    /// A counter that increases whenever a signal is queued or received. Used to detect idle
    /// lanes.
    uses: u64,
    sent_bytes: u64,
    received_bytes: u64,
}

/// Counts the signals that were received and queued since the last write.
#[derive(Debug, Default)]
struct SinceWrite {
    received: u64,
    queued: u64,
    has_paused: bool,
}

impl SinceWrite {
    /// Whether the writer should stop waiting for more signals: a sender has paused, or at least as
    /// many signals were queued as received. Each received call usually causes one reply, and each
    /// received reply one new call.
    fn is_complete(&self) -> bool {
        self.has_paused || (1..=self.queued).contains(&self.received)
    }

    /// Returns how many of the queued signals probably answer a received one. It is 0 if a sender
    /// has paused, because that sender must run right after the write.
    fn answers(&self) -> u64 {
        if self.has_paused {
            0
        } else {
            self.received.min(self.queued)
        }
    }
}

/// What the writer has to do next.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// Yield first, so that other tasks can queue more signals, then write.
    Write,
    /// Write at once, because no more signals are expected.
    WriteNow,
    /// There is only credit to return. Wait briefly, so that it can share a write with other
    /// frames.
    WriteSoon,
    Wait,
    /// Write the end of the lane.
    End,
}

impl LaneQueue {
    pub(crate) fn new(ends: SessionEnds, limits: Limits, budget: Arc<Budget>) -> Self {
        let state = State {
            scheduler: Scheduler::new(ends),
            windows: Some([Window::new(), Window::new()]),
            until_sweep: SWEEP_MIN,
            shortage: None,
            is_ending: false,
            is_writer_waiting: false,
            since_write: SinceWrite::default(),
            uses: 0,
            sent_bytes: 0,
            received_bytes: 0,
        };
        Self {
            state: Mutex::new(state),
            returns: Returns::new(ends, budget),
            ended: Notify::new(),
            overflowed: Notify::new(),
            ran_short: Notify::new(),
            ends,
            limits,
        }
    }

    /// Queues a signal. Returns a [`Waiting`] if the sender has to wait: either its message has no
    /// credit yet, or it is a cast that was queued, but the sender is producing faster than the
    /// writer sends.
    ///
    /// # Errors
    /// Messages and replies are refused if they are too large or if there is no room. If there are
    /// far too many other signals, the lane ends. From then on, everything is refused.
    pub(crate) fn push(&self, to: &Target, signal: &Signal) -> Result<Option<Waiting>, RouteError> {
        let mut guard = self.state.lock();
        self.check_room(&mut guard, signal)?;
        let state = &mut *guard;

        let mut push = || {
            state
                .scheduler
                .push(to, signal, || stream_of(to, signal), now)
        };
        if let Signal::Message(message) = signal
            && let Some(windows) = &mut state.windows
        {
            let (size, cost) = cost_of(to, &message.replies, message.payload.size());
            let window = &mut windows[size as usize];
            match window.admit(to, cost, push) {
                Some(pushed) => pushed.map_err(route_error)?,
                None if window
                    .skip_withdrawn(to, |(_, deferred)| !deferred.waits_and(|_| true)) =>
                {
                    self.admit_waiting(guard);
                    return self.push(to, signal);
                }
                None if message.flow.can_wait => {
                    // Check now that the message can be encoded. Once it is deferred, an error can no
                    // longer be returned to the sender.
                    encode_head(to, signal, self.ends, &mut BytesMut::new())
                        .map_err(route_error)?;
                    let (waiting, deferred) = defer(message.clone());
                    if !window.has_room_in_mailbox(to) {
                        deferred.line_up(window.last_waiting(to).map(|(_, last)| last));
                    }
                    window.wait(to, cost, (stream_of(to, signal), deferred));
                    state.count_waiting();
                    self.ran_short.notify_one();
                    return Ok(Some(waiting));
                }
                None if window.has_room_in_mailbox(to)
                    && message.protocol != Encoded::WAKE_UP_PROTOCOL =>
                {
                    let why = || Shortage::of_window(window, state.scheduler.load().messages);
                    return Err(self.refuse(&mut state.shortage, why));
                }
                None => return Err(RouteError::Full),
            }

            if message.flow.order == Order::Confirmation {
                // This message confirms a handover. Drop the waiting casts to movable receivers,
                // which could arrive after the receiver has moved; their senders then look it up
                // again. Calls can stay: a call that arrives too late is refused and sent again.
                state.retain_waiting(|message| {
                    message.flow.order != Order::ToMovable
                        || message.remaining.is_some()
                        || !message.flow.can_wait
                });
            } else if message.flow.can_wait
                && message.remaining.is_none()
                && let Some(place) = state.scheduler.place_to_pause(|| stream_of(to, signal))
            {
                let (waiting, deferred) = pause();
                *place = Some(deferred);
                state.since_write.has_paused = true;
                self.pushed(guard);
                return Ok(Some(waiting));
            }
        } else {
            push().map_err(route_error)?;
        }

        self.pushed(guard);
        Ok(None)
    }

    /// Applies credit that the peer has returned, and queues the messages that were waiting for it.
    pub(super) fn release(&self, credit: &Returned) -> Result<(), FlowError> {
        let mut state = self.state.lock();
        if let Some(windows) = &mut state.windows {
            windows[credit.size as usize].release(credit)?;
            self.admit_waiting(state);
        }
        Ok(())
    }

    pub(crate) fn resize_windows(&self, size: usize) {
        let mut state = self.state.lock();
        for window in state.windows.iter_mut().flatten() {
            window.resize(size);
        }
        self.admit_waiting(state);
    }

    /// Records that `signals` signals were received. `total` is the number of bytes received on the
    /// lane so far.
    pub(crate) fn received(&self, signals: usize, total: u64) {
        self.returns.check_window(self.limits.message_size_max);
        let mut state = self.state.lock();
        state.uses += signals as u64;
        state.received_bytes = total;
        state.since_write.received += signals as u64;
    }

    /// Returns the counters of the lane, which leads to `peer`.
    pub(crate) fn stats(&self, peer: NodeId) -> SessionStats {
        let state = self.state.lock();
        SessionStats {
            peer,
            sent_bytes: state.sent_bytes,
            received_bytes: state.received_bytes,
            queued_bytes: state.scheduler.load().total(),
            unhandled_sent_bytes: state.credit_in_use(),
            unhandled_received_bytes: self.returns.used(),
            window_bytes: self.returns.window(),
        }
    }

    /// Returns an activity counter. If two calls return the same value, the lane was idle in
    /// between.
    pub(in crate::net) fn uses(&self) -> u64 {
        let mut state = self.state.lock();
        state.uses += u64::from(state.credit_in_use() + self.returns.used() > 0);
        state.uses
    }

    /// Refuses further signals, and drops the messages that wait for credit. Signals that are
    /// already queued are still written.
    pub(crate) fn end(&self) {
        let mut state = self.state.lock();
        state.is_ending = true;
        state.windows = None;
        self.returns.wake.notify_one();
    }

    /// Like [`end`](Self::end), for a lane that has failed. The messages that wait for credit stay,
    /// so that [`abandon`](Self::abandon) finds the calls among them.
    pub(crate) fn interrupt(&self) {
        self.state.lock().is_ending = true;
        self.returns.wake.notify_one();
    }

    /// Like [`end`](Self::end), but the messages that wait for credit go to the `next` queue.
    /// Returns that queue if there were any.
    pub(crate) fn end_before(&self, next: Arc<Self>) -> Option<Arc<Self>> {
        let windows = {
            let mut state = self.state.lock();
            state.is_ending = true;
            state.windows.take()
        };
        self.returns.wake.notify_one();
        let mut state = next.state.lock();
        for (old, new) in windows?.into_iter().zip(state.windows.as_mut()?) {
            for (to, waiting) in old.into_waiting() {
                for (cost, message) in waiting {
                    new.wait(&to, cost, message);
                }
            }
        }
        next.admit_waiting(state);
        let is_used = next.state.lock().credit_in_use() > 0;
        if is_used { Some(next) } else { None }
    }

    /// Ends the lane, and drops the queued signals. Returns the calls among them, followed by the
    /// calls to entities that were waiting for credit.
    pub(crate) fn abandon(&self) -> Vec<UnsentCall> {
        let mut state = self.state.lock();
        state.is_ending = true;
        state.remove_windows();
        self.returns.wake.notify_one();
        state.scheduler.clear()
    }

    /// Waits until the lane's end frame was written, or the lane has failed. Only one task may
    /// wait.
    pub(crate) async fn ended(&self) {
        self.ended.notified().await;
    }

    /// Waits until the queue has overflowed because the peer reads too slowly. Only one task may
    /// wait.
    pub(super) async fn overflowed(&self) {
        self.overflowed.notified().await;
    }

    /// Waits until a message has to wait for credit, or a signal is refused because of its bytes.
    /// Only one task may wait.
    pub(super) async fn ran_short(&self) {
        self.ran_short.notified().await;
    }

    /// Returns why signals were refused since the last call, or why messages wait for bytes.
    pub(super) fn take_shortage(&self) -> Option<Shortage> {
        let state = &mut *self.state.lock();
        let mut shortage = state.shortage.take();
        for window in state.windows.iter().flatten() {
            let waiting = window
                .waiting_for_bytes()
                .filter(|(_, deferred)| deferred.waits_and(|_| true))
                .count();
            if waiting > 0 {
                let why = || Shortage::of_window(window, state.scheduler.load().messages);
                shortage.get_or_insert_with(why).waiting += waiting;
            }
        }
        shortage
    }

    /// Records that the lane's end frame was written, or that the lane has failed.
    pub(crate) fn set_ended(&self) {
        self.interrupt();
        self.ended.notify_one();
    }

    /// Returns what the writer has to do. If it has to wait, [`changed`](Self::changed) wakes it.
    pub(crate) fn work(&self) -> Work {
        let mut state = self.state.lock();
        state.is_writer_waiting = state.scheduler.load().total() == 0;
        if !state.is_writer_waiting && state.since_write.is_complete() {
            Work::WriteNow
        } else if !state.is_writer_waiting || self.returns.is_urgent() {
            Work::Write
        } else if state.is_ending {
            Work::End
        } else if self.returns.has_credit() {
            Work::WriteSoon
        } else {
            Work::Wait
        }
    }

    /// Waits until [`work`](Self::work) may return something else.
    pub(crate) async fn changed(&self) {
        self.returns.wake.notified().await;
    }

    /// Appends the frames for the next write to `out`. Returns how many of them probably answer
    /// a signal of the peer.
    pub(crate) fn take(&self, out: &mut Batch) -> u64 {
        self.returns
            .take(self.limits.message_size_max, &mut out.tail);
        let mut state = self.state.lock();
        state.scheduler.take(out);
        state.sent_bytes += out.size() as u64;
        if state.scheduler.load().messages == 0
            && let Some(shortage) = &mut state.shortage
        {
            shortage.handle_all_written();
        }
        if state.scheduler.load().replies <= self.congested_size() / 2 {
            self.returns.set_congested(false);
        }
        std::mem::take(&mut state.since_write).answers()
    }

    fn admit_waiting(&self, mut guard: MutexGuard<'_, State>) {
        if guard.is_ending {
            return;
        }
        let State {
            windows, scheduler, ..
        } = &mut *guard;
        let before = scheduler.load();
        for window in windows.iter_mut().flatten() {
            window.admit_waiting(|to, (stream, deferred)| {
                !deferred.refuse_if_late() && push_deferred(scheduler, to, (stream, deferred))
            });
        }
        if scheduler.load() != before {
            self.pushed(guard);
        }
    }

    /// Checks the size of the queue after a push, and wakes the writer.
    #[inline(always)]
    fn pushed(&self, mut state: MutexGuard<'_, State>) {
        let load = state.scheduler.load();
        let Limits {
            message_size_max,
            queue_size_max,
            ..
        } = self.limits;
        // The windows normally limit the queued messages. This limit is only reached if the peer
        // returns credit for messages that it has not read.
        let messages_max = message_size_max
            .saturating_add(WINDOW_MAX)
            .saturating_mul(3);
        if load.others > queue_size_max.saturating_mul(OTHERS_FACTOR)
            || load.messages - load.baggage > messages_max.saturating_add(queue_size_max)
        {
            state.is_ending = true;
            state.windows = None;
            // This signal is queued and may still be written, so its sender gets no error.
            return self.overflowed.notify_one();
        }

        if load.replies > self.congested_size() {
            self.returns.set_congested(true);
        }

        state.uses += 1;
        state.since_write.queued += 1;
        if std::mem::take(&mut state.is_writer_waiting) {
            drop(state);
            self.returns.wake.notify_one();
        }
    }

    fn congested_size(&self) -> usize {
        CONGESTED_SIZE.min(self.limits.queue_size_max)
    }

    /// Checks the limits other than credit. Small replies have more room than large ones, so that
    /// other calls still succeed while too many large replies wait.
    fn check_room(&self, state: &mut State, signal: &Signal) -> Result<(), RouteError> {
        if state.is_ending {
            return Err(RouteError::NoConnection);
        }
        let size = message_size(signal);
        let limit = self.limits.message_size_max;
        if size > limit {
            return Err(RouteError::TooLarge { size, limit });
        }
        let load = state.scheduler.load();
        let limit = self.limits.queue_size_max;
        let (queued, room) = match signal {
            Signal::Flood { .. } => (load.floods, limit),
            Signal::Reply { .. } if size > SMALL_REPLY_SIZE_MAX => {
                (load.others, limit.saturating_mul(2))
            }
            Signal::Reply { .. } => (load.others, (limit / 2).saturating_mul(5)),
            _ => return Ok(()),
        };
        if queued > 0 && queued + size > room {
            return Err(self.refuse(&mut state.shortage, || Shortage::of_queue(queued, room)));
        }
        Ok(())
    }

    /// Counts a signal that is refused because of its bytes, and returns the error.
    #[cold]
    fn refuse(&self, known: &mut Option<Shortage>, why: impl FnOnce() -> Shortage) -> RouteError {
        if known.is_none() {
            self.ran_short.notify_one();
        }
        known.get_or_insert_with(why).refused += 1;
        RouteError::Full
    }
}

impl State {
    fn count_waiting(&mut self) {
        self.until_sweep -= 1;
        if self.until_sweep == 0 {
            self.retain_waiting(|_| true);
        }
    }

    /// Removes the waiting messages that were withdrawn, or for which `keep` returns `false`.
    fn retain_waiting(&mut self, keep: impl Fn(&Encoded) -> bool) {
        let left = self
            .windows
            .iter_mut()
            .flatten()
            .map(|window| window.retain_waiting(|(_, deferred)| deferred.waits_and(&keep)));
        self.until_sweep = SWEEP_MIN.max(left.sum());
    }

    /// Removes the windows. Of the messages that wait in them, the calls to entities are queued,
    /// and the others are dropped.
    fn remove_windows(&mut self) {
        let windows = self.windows.take().into_iter().flatten();
        for (to, waiting) in windows.flat_map(Window::into_waiting) {
            let is_entity = matches!(to, Target::Keyed { .. });
            for (_, (stream, deferred)) in waiting {
                if is_entity && deferred.waits_and(|message| message.own_call().is_some()) {
                    push_deferred(&mut self.scheduler, &to, (stream, deferred));
                }
            }
        }
    }

    fn credit_in_use(&self) -> usize {
        self.windows.iter().flatten().map(Window::used).sum()
    }
}

/// Queues a message that was waiting for credit. Returns `false` if its sender has withdrawn it.
fn push_deferred(
    scheduler: &mut Scheduler,
    to: &Target,
    (stream, deferred): (Stream, Deferred),
) -> bool {
    let Some(message) = deferred.take() else {
        return false;
    };
    scheduler
        .push(to, &Signal::Message(message), || stream, now)
        .expect("it was encoded before it began to wait");
    true
}

/// Returns the stream to which a signal belongs, usually that of the sending process or task.
/// Signals of the same stream keep their order.
fn stream_of(to: &Target, signal: &Signal) -> Stream {
    let sender = match (to, signal) {
        _ if is_registry(to) => return Stream::Registry,
        (Target::Keyed { id, .. }, Signal::Message(Encoded { from: None, .. })) => {
            return Stream::Slot(id.slot);
        }
        // The `Down` that answers a probe for a reply handle has this stream too, and must not
        // overtake the confirmation of the handle.
        (_, Signal::CallMoved { .. }) => return Stream::Process(u64::MAX),
        (_, Signal::Message(message)) => message.from,
        (
            _,
            Signal::Down { pid, .. }
            | Signal::Link { from: pid }
            | Signal::Unlink { from: pid }
            | Signal::Exit { from: pid, .. }
            | Signal::Monitor { from: pid, .. }
            | Signal::Demonitor { from: pid, .. },
        ) => Some(*pid),
        _ => None,
    };

    // The serial number 0 means that the sender is not a process.
    if let Some(pid) = sender.filter(|pid| pid.serial() > 0).or_else(current_pid) {
        return Stream::Process(pid.serial());
    }
    match tokio::task::try_id() {
        Some(id) => Stream::Task(BuildHasherDefault::<TaskNumber>::new().hash_one(id)),
        None => Stream::Shared,
    }
}

/// Extracts the number from the id of a tokio task. The numbers depend on the other runtimes of the
/// program, but their order does not, so a simulated run can be repeated. A real hash would lose
/// this order.
#[derive(Default)]
struct TaskNumber(u64);

impl Hasher for TaskNumber {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(*byte);
        }
    }

    fn write_u64(&mut self, number: u64) {
        self.0 ^= number;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// Returns the error for a signal that can't be encoded.
fn route_error(error: EncodeError) -> RouteError {
    noex_core::debug!(%error, "signal to another node dropped");
    match error {
        EncodeError::NameTooLong { size, limit } => RouteError::TooLarge { size, limit },
        EncodeError::TooManyReplies { count, limit } => RouteError::TooLarge { size: count, limit },
        EncodeError::TooLarge(size) => RouteError::TooLarge {
            size,
            limit: u32::MAX as usize,
        },
        EncodeError::ForeignSender | EncodeError::Unsupported => RouteError::NoConnection,
    }
}
