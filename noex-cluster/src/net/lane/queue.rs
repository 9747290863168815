//! `LaneQueue`: the signals that wait to be written to one peer, already encoded.

use std::time::Duration;

use bytes::BytesMut;
use noex_core::{NodeId, RouteError, Signal, Target};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::SessionStats;
use crate::proto::wire::{EncodeError, SessionEnds, encode_signal, message_size};

/// How many times the limit for messages other signals may take. If they need more, the peer reads
/// too slowly, and the session is closed.
const OTHERS_FACTOR: usize = 3;

/// The largest reply that counts as small.
const SMALL_REPLY_SIZE_MAX: usize = 4 << 10;

/// The largest buffer that is kept for later use.
const SPARE_SIZE_MAX: usize = 1 << 20;

/// The signals that wait to be written to one peer.
///
/// They are encoded when they are queued: so the queue's size is known to the byte, and the
/// writer takes all of it by taking one buffer.
#[derive(Debug)]
pub(crate) struct LaneQueue {
    state: Mutex<State>,
    wake: Notify,
    ended: Notify,
    overflowed: Notify,
    ends: SessionEnds,
    limits: Limits,
}

/// How much a lane carries.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// The most bytes that one message may have.
    pub(crate) message_size_max: usize,
    /// The most bytes of messages that may wait. Other signals may take three times as much.
    pub(crate) queue_size_max: usize,
    /// How long this node can be silent before other nodes consider it down.
    pub(crate) silence_max: Duration,
}

/// Messages and other signals are counted separately, so that neither can use up the room of the
/// other.
#[derive(Debug, Clone, Copy)]
enum Class {
    /// Messages and floods.
    Message,
    /// Replies, and signals that are never refused.
    Other,
}

#[derive(Debug, Default)]
struct State {
    frames: BytesMut,
    /// The bytes of each [`Class`] that are queued or being written.
    waiting: [usize; 2],
    /// The bytes of each class that are being written.
    writing: [usize; 2],
    is_ending: bool,
    /// How often something was queued, or came over the lane.
    uses: u64,
    sent_bytes: u64,
    received_bytes: u64,
}

/// What the writer is to do.
#[derive(Debug)]
pub(super) enum Taken {
    /// Write these frames.
    Frames,
    /// Wait: nothing is queued.
    Nothing,
    /// All is written, and nothing comes any more.
    End,
}

impl LaneQueue {
    /// Nothing is queued.
    pub(crate) fn new(ends: SessionEnds, limits: Limits) -> Self {
        Self {
            state: Mutex::default(),
            wake: Notify::new(),
            ended: Notify::new(),
            overflowed: Notify::new(),
            ends,
            limits,
        }
    }

    /// Queues a signal.
    ///
    /// # Errors
    /// Messages and replies are refused if they are too large or if there is no room. If there are
    /// far too many other signals, the lane ends. From then on, everything is refused.
    pub(crate) fn push(&self, to: &Target, signal: &Signal) -> Result<(), RouteError> {
        let mut state = self.state.lock();
        if state.is_ending {
            return Err(RouteError::NoConnection);
        }
        let class = Class::of(signal) as usize;
        self.check_room(state.waiting[class], signal)?;
        let size_before = state.frames.len();
        encode_signal(to, signal, self.ends, &mut state.frames).map_err(route_error)?;
        state.waiting[class] += state.frames.len() - size_before;
        if state.waiting[Class::Other as usize]
            > self.limits.queue_size_max.saturating_mul(OTHERS_FACTOR)
        {
            (state.is_ending, state.frames) = (true, BytesMut::new());
            drop(state);
            self.overflowed.notify_one();
            return Err(RouteError::NoConnection);
        }
        state.uses += 1;
        drop(state);
        if size_before == 0 {
            self.wake.notify_one();
        }
        Ok(())
    }

    /// Records a read, after which `total` bytes have been received over the lane.
    pub(super) fn received(&self, total: u64) {
        let mut state = self.state.lock();
        state.uses += 1;
        state.received_bytes = total;
    }

    /// Returns the counters of the lane, which leads to `peer`.
    pub(crate) fn stats(&self, peer: NodeId) -> SessionStats {
        let state = self.state.lock();
        SessionStats {
            peer,
            sent_bytes: state.sent_bytes,
            received_bytes: state.received_bytes,
            queued_bytes: state.waiting.iter().sum(),
        }
    }

    /// How often something was queued, or came over the lane.
    pub(in crate::net) fn uses(&self) -> u64 {
        self.state.lock().uses
    }

    /// Lets nothing more in. What is queued is still written, and then the end of the lane.
    pub(crate) fn end(&self) {
        self.state.lock().is_ending = true;
        self.wake.notify_one();
    }

    /// Waits until the end of the lane was written, or can't be. For one waiter.
    pub(crate) async fn ended(&self) {
        self.ended.notified().await;
    }

    /// Waits until there is far too much to write. For one waiter.
    pub(super) async fn overflowed(&self) {
        self.overflowed.notified().await;
    }

    /// The end of the lane was written, or can't be.
    pub(super) fn set_ended(&self) {
        self.state.lock().is_ending = true;
        self.ended.notify_one();
    }

    /// Puts everything that is queued in place of what `frames` holds, which counts as written.
    /// The two buffers change places, so a busy lane allocates none.
    pub(super) fn take(&self, frames: &mut BytesMut) -> Taken {
        if frames.capacity() > SPARE_SIZE_MAX {
            *frames = BytesMut::new();
        }
        frames.clear();
        let mut state = self.state.lock();
        std::mem::swap(&mut state.frames, frames);
        let written = state.writing;
        state.sent_bytes += written.iter().sum::<usize>() as u64;
        for (waiting, written) in state.waiting.iter_mut().zip(written) {
            *waiting -= written;
        }
        state.writing = state.waiting;
        match (frames.is_empty(), state.is_ending) {
            (false, _) => Taken::Frames,
            (true, true) => Taken::End,
            (true, false) => Taken::Nothing,
        }
    }

    /// Adds what was queued since to what was taken.
    pub(super) fn take_more(&self, frames: &mut BytesMut) {
        let mut state = self.state.lock();
        frames.extend_from_slice(&state.frames);
        state.frames.clear();
        state.writing = state.waiting;
    }

    /// Waits until something was queued, or the lane ends.
    pub(super) async fn wait(&self) {
        self.wake.notified().await;
    }

    /// Checks whether a signal can be queued while `waiting` bytes of its class are. Small replies
    /// have more room than large ones, so that other calls still succeed while too many large
    /// replies wait.
    fn check_room(&self, waiting: usize, signal: &Signal) -> Result<(), RouteError> {
        let (size, limit) = (message_size(signal), self.limits.message_size_max);
        if size > limit {
            return Err(RouteError::TooLarge { size, limit });
        }
        let limit = self.limits.queue_size_max;
        let room = match signal {
            Signal::Message(_) | Signal::Flood { .. } => limit,
            Signal::Reply { .. } if size > SMALL_REPLY_SIZE_MAX => limit.saturating_mul(2),
            Signal::Reply { .. } => limit.saturating_mul(2).saturating_add(limit / 2),
            _ => return Ok(()),
        };
        if waiting + size > room {
            return Err(RouteError::Full);
        }
        Ok(())
    }
}

impl Class {
    const fn of(signal: &Signal) -> Self {
        match signal {
            Signal::Message(_) | Signal::Flood { .. } => Self::Message,
            _ => Self::Other,
        }
    }
}

/// A signal that the wire format has no form for reaches nobody on another node.
fn route_error(error: EncodeError) -> RouteError {
    tracing::debug!(%error, "signal to another node dropped");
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

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use noex_core::{Creation, Encoded};

    use super::*;

    const LIMITS: Limits = Limits {
        message_size_max: 100,
        queue_size_max: 1_000,
        silence_max: Duration::ZERO,
    };

    fn queue() -> (LaneQueue, Target) {
        queue_with(LIMITS)
    }

    fn queue_with(limits: Limits) -> (LaneQueue, Target) {
        let (local, remote) = (Creation::from_bits(1), Creation::from_bits(2));
        (
            LaneQueue::new(SessionEnds { local, remote }, limits),
            Target::Node(remote),
        )
    }

    fn message(size: usize) -> Signal {
        Signal::Message(Encoded::new(
            None,
            0,
            None,
            Vec::new(),
            Bytes::from(vec![0; size]),
        ))
    }

    fn reply(size: usize) -> Signal {
        let call = noex_core::CallRef::from_bits(1);
        let body = Bytes::from(vec![0; size]);
        Signal::Reply { call, body }
    }

    fn failure() -> Signal {
        let call = noex_core::CallRef::from_bits(1);
        let error = noex_core::CallError::ReplyQueueFull;
        Signal::CallFailed { call, error }
    }

    #[test]
    fn a_full_queue_refuses_messages_and_nothing_else() {
        let (queue, to) = queue();
        let fill = || std::iter::from_fn(|| queue.push(&to, &message(100)).ok()).count();
        assert!((5..10).contains(&fill()));
        assert_eq!(queue.push(&to, &message(100)), Err(RouteError::Full));
        assert_eq!(queue.push(&to, &reply(3)), Ok(()));
        let mut frames = BytesMut::new();
        assert!(matches!(queue.take(&mut frames), Taken::Frames));
        assert_eq!(
            queue.push(&to, &message(100)),
            Err(RouteError::Full),
            "it is being written"
        );
        assert!(matches!(queue.take(&mut frames), Taken::Nothing));
        assert!((5..10).contains(&fill()));
    }

    #[tokio::test]
    async fn far_too_much_of_what_is_never_refused_ends_the_lane() {
        let (queue, to) = queue();
        let taken = std::iter::from_fn(|| queue.push(&to, &failure()).ok()).count();
        assert!((60..150).contains(&taken), "{taken}");
        queue.overflowed().await;
        assert_eq!(queue.push(&to, &failure()), Err(RouteError::NoConnection));
        assert!(matches!(queue.take(&mut BytesMut::new()), Taken::End));
    }

    #[test]
    fn replies_that_find_no_room_are_refused_and_other_signals_are_not() {
        const LARGE: usize = 2 * SMALL_REPLY_SIZE_MAX;
        let (queue, to) = queue_with(Limits {
            message_size_max: LARGE,
            queue_size_max: 4 * LARGE,
            silence_max: Duration::ZERO,
        });
        for (size, room) in [(LARGE, 7), (SMALL_REPLY_SIZE_MAX, 5)] {
            let taken = std::iter::from_fn(|| queue.push(&to, &reply(size)).ok()).count();
            assert_eq!(taken, room);
            assert_eq!(queue.push(&to, &reply(size)), Err(RouteError::Full));
        }
        for signal in [message(LARGE), failure()] {
            assert_eq!(queue.push(&to, &signal), Ok(()));
        }
        // There is room again when everything is written.
        let mut frames = BytesMut::new();
        assert!(matches!(queue.take(&mut frames), Taken::Frames));
        assert_eq!(queue.push(&to, &reply(LARGE)), Err(RouteError::Full));
        queue.take_more(&mut frames);
        assert!(matches!(queue.take(&mut frames), Taken::Nothing));
        assert_eq!(queue.push(&to, &reply(LARGE)), Ok(()));
    }

    #[test]
    fn a_message_over_the_limit_is_refused_before_it_is_queued() {
        let (queue, to) = queue();
        let refused = queue.push(&to, &message(101));
        assert_eq!(
            refused,
            Err(RouteError::TooLarge {
                size: 101,
                limit: 100
            })
        );
        assert!(matches!(queue.take(&mut BytesMut::new()), Taken::Nothing));
    }

    #[test]
    fn an_ending_lane_writes_what_is_queued_and_takes_nothing_more() {
        let (queue, to) = queue();
        queue.push(&to, &message(1)).unwrap();
        queue.end();
        assert_eq!(queue.push(&to, &message(1)), Err(RouteError::NoConnection));
        let mut frames = BytesMut::new();
        assert!(matches!(queue.take(&mut frames), Taken::Frames));
        assert!(matches!(queue.take(&mut frames), Taken::End));
    }
}
