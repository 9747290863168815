//! `Mailbox`: the message queue of a process, and the control requests that bypass it.

use std::fmt;
use std::num::NonZeroUsize;
use std::sync::OnceLock;
use std::task::Waker;

use super::control::{Control, MailboxExtras, UNBOUND};
use super::{Batch, Incoming};
use crate::inspect::{LastKind, MailboxInfo};
use crate::sync::{AtomicBool, AtomicU8, AtomicU32, Mutex, Ordering};

/// The default capacity of a mailbox, in messages.
pub const CAPACITY_DEFAULT: NonZeroUsize = NonZeroUsize::new(65_536).expect("not zero");

/// The maximum total size of the encoded messages in a mailbox. Messages that hold flow control
/// credit may exceed it.
const ENCODED_BYTES_MAX: u32 = 8 * 1024 * 1024;

/// The message queue of one process. Many senders push, and one receiver takes all queued messages
/// at once.
///
/// Items for the handler stay in the order in which they were pushed. Control requests, such as an
/// exit request, bypass the queue. The capacity limits messages and floods. Any other
/// [`Info`](super::Info) is always accepted, so that no notification is lost.
///
/// # Examples
/// ```
/// use noex_core::mailbox::{Mailbox, Overflow, PushError};
///
/// let mailbox = Mailbox::new(std::num::NonZeroUsize::MIN, Overflow::Refuse);
/// mailbox.push("first").unwrap();
/// assert!(matches!(mailbox.push("second"), Err(PushError::Full("second"))));
/// assert_eq!(mailbox.len(), 1);
/// ```
pub struct Mailbox<M> {
    pub(super) capacity: u32,
    /// Flags of the pending control requests.
    pub(super) control_flags: AtomicU8,
    pub(super) room_wanted: AtomicBool,
    last_kind: LastKind,
    /// Set if the queue is empty and the next push must wake the process. Written under the lock,
    /// with one exception: the receiver may clear it at any time, which makes its next poll take
    /// the lock.
    pub(super) wake_on_push: AtomicBool,
    /// The waker of the process's task. Kept after the process has ended, as long as the `Process`
    /// is referenced.
    pub(super) task: OnceLock<Waker>,
    pub(super) state: Mutex<State<M>>,
    /// The number of items that the receiver has taken and not handled yet. Written by the receiver
    /// only, and not for every item, so it can be slightly too high.
    pub(super) taken: AtomicU32,
    /// The size of the messages and floods from other nodes that the process has not handled yet.
    /// Senders increase it under the lock. The receiver decreases it without the lock.
    pub(super) encoded_bytes: AtomicU32,
}

pub(super) struct State<M> {
    /// The first item of the queue. Most messages find the queue empty, so `rest` is rarely used.
    pub(super) first: Option<Incoming<M>>,
    /// The items after `first`. Empty if `first` is `None`.
    pub(super) rest: Batch<M>,
    /// The number of items that the receiver has taken so far.
    pub(super) received: u64,
    pub(super) high_water: u32,
    pub(super) overflow: Overflow,
    /// Whether new messages are refused, because the process is about to end or has ended.
    pub(super) sealed: bool,
    /// Whether all new items are refused, including `Info` items, because the process has ended.
    pub(super) closed: bool,
    /// Whether links and monitors have been notified of the exit. No more observers are accepted
    /// then.
    pub(super) ended: bool,
    pub(super) control: Option<Box<Control>>,
}

/// Why a message was not queued. Contains the message.
#[expect(clippy::exhaustive_enums, reason = "a push has no other errors")]
pub enum PushError<M> {
    /// The mailbox is full.
    Full(M),
    /// The process has ended, or is about to end.
    Closed(M),
}

impl<M> fmt::Debug for PushError<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Full(_) => "Full",
            Self::Closed(_) => "Closed",
        })
    }
}

impl<M> fmt::Display for PushError<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Full(_) => "the mailbox is full",
            Self::Closed(_) => "the process has ended",
        })
    }
}

impl<M> std::error::Error for PushError<M> {}

impl<M> Mailbox<M> {
    /// Creates an empty mailbox that holds at most `capacity` messages.
    #[must_use]
    pub fn new(capacity: NonZeroUsize, overflow: Overflow) -> Self {
        let state = State {
            first: None,
            rest: Batch::new(),
            received: 0,
            high_water: 0,
            overflow,
            sealed: false,
            closed: false,
            ended: false,
            control: None,
        };
        Self {
            capacity: saturating_u32(capacity.get()),
            control_flags: AtomicU8::new(UNBOUND),
            room_wanted: AtomicBool::new(false),
            last_kind: LastKind::none(),
            wake_on_push: AtomicBool::new(false),
            task: OnceLock::new(),
            state: Mutex::new(state),
            taken: AtomicU32::new(0),
            encoded_bytes: AtomicU32::new(0),
        }
    }

    /// Returns the number of messages that wait to be handled.
    #[must_use]
    pub fn len(&self) -> usize {
        self.waiting(&self.state.lock())
    }

    /// Returns `true` if no message waits to be handled.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the largest number of messages that have waited at the same time.
    #[must_use]
    pub fn high_water(&self) -> usize {
        self.state.lock().high_water as usize
    }

    /// Returns the number of messages that were dropped because the mailbox was full.
    #[must_use]
    pub fn dropped(&self) -> u64 {
        self.with_extras(|extras| extras.dropped)
    }

    /// Returns the state of the mailbox at one moment.
    pub(crate) fn info(&self) -> MailboxInfo {
        let state = self.state.lock();
        let extras = state.control.as_deref().and_then(Control::existing_extras);
        let len = self.waiting(&state);
        let encoded_bytes = self.encoded_bytes.load(Ordering::Relaxed) as usize;
        MailboxInfo {
            len,
            bytes: len * size_of::<Incoming<M>>() + encoded_bytes,
            high_water: state.high_water as usize,
            capacity: self.capacity(),
            dropped: extras.map_or(0, |extras| extras.dropped),
            handled: state.received - u64::from(self.taken.load(Ordering::Relaxed)),
            skipped_calls: extras.map(|extras| extras.skipped).unwrap_or_default(),
        }
    }

    /// Runs `f` with the [`MailboxExtras`], or returns the default value if there are none.
    pub(super) fn with_extras<R: Default>(&self, f: impl FnOnce(&MailboxExtras) -> R) -> R {
        let state = self.state.lock();
        match state.control.as_deref().and_then(Control::existing_extras) {
            Some(extras) => f(extras),
            None => R::default(),
        }
    }

    /// Whether the process waits for a message.
    #[doc(hidden)]
    #[must_use]
    pub fn is_receiver_waiting(&self) -> bool {
        self.wake_on_push.load(Ordering::Relaxed) && !self.last_kind.is_handling()
    }

    /// The kind of the last message that the process took.
    #[inline]
    pub(crate) const fn last_kind(&self) -> &LastKind {
        &self.last_kind
    }

    /// Returns the maximum number of messages that may wait, or `None` if there is no limit.
    #[must_use]
    pub fn capacity(&self) -> Option<usize> {
        if self.capacity == u32::MAX {
            None
        } else {
            Some(self.capacity as usize)
        }
    }

    /// Returns the number of messages that the process has taken out of its mailbox. Can lag by a
    /// few messages while the process is busy.
    #[must_use]
    pub fn handled(&self) -> u64 {
        self.info().handled
    }

    /// Returns `true` if the process has ended.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.state.lock().closed
    }

    /// Returns `true` if the mailbox is full, and refuses messages because of that.
    #[must_use]
    pub fn is_refusing(&self) -> bool {
        let state = self.state.lock();
        state.overflow == Overflow::Refuse && !self.has_room(&state)
    }

    /// Returns `true` if the process has ended or is about to end, and takes no more messages.
    #[must_use]
    pub fn is_sealed(&self) -> bool {
        self.state.lock().sealed
    }

    pub(super) fn waiting(&self, state: &State<M>) -> usize {
        let first = usize::from(state.first.is_some());
        first + state.rest.len() + self.taken.load(Ordering::Relaxed) as usize
    }

    pub(super) fn has_room(&self, state: &State<M>) -> bool {
        self.waiting(state) < self.capacity as usize
    }

    /// Whether there is room for a message of `size` bytes from another node. A message that is
    /// larger than the limit on bytes is accepted if no other message from another node is queued.
    pub(super) fn has_room_for(&self, state: &State<M>, size: u32) -> bool {
        let queued = self.encoded_bytes.load(Ordering::Relaxed);
        let over = queued > 0 && queued.saturating_add(size) > ENCODED_BYTES_MAX;
        !over && self.has_room(state)
    }
}

/// Converts a count to `u32`, saturating at the maximum.
pub(super) const fn saturating_u32(count: usize) -> u32 {
    if count > u32::MAX as usize {
        u32::MAX
    } else {
        count as u32
    }
}

impl<M> State<M> {
    pub(super) fn push_back(&mut self, item: Incoming<M>) {
        match self.first {
            None => self.first = Some(item),
            Some(_) => self.rest.push_back(item),
        }
    }

    /// Removes the first item that `is_wanted`.
    pub(super) fn remove_first(
        &mut self,
        is_wanted: &mut dyn FnMut(&Incoming<M>) -> bool,
    ) -> Option<Incoming<M>> {
        let mut index = 0;
        while !is_wanted(self.get(index)?) {
            index += 1;
        }
        match index {
            0 => std::mem::replace(&mut self.first, self.rest.pop_front()),
            _ => self.rest.remove(index - 1),
        }
    }

    pub(super) fn get(&self, index: usize) -> Option<&Incoming<M>> {
        match index {
            0 => self.first.as_ref(),
            _ => self.rest.get(index - 1),
        }
    }

    pub(super) fn control(&mut self) -> &mut Control {
        self.control.get_or_insert_default()
    }

    /// Whether senders wait for room.
    #[inline]
    pub(super) fn has_waiting_senders(&self) -> bool {
        matches!(&self.control, Some(control) if control.has_waiting_senders())
    }
}

impl<M> fmt::Debug for Mailbox<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mailbox")
            .field("len", &self.len())
            .finish_non_exhaustive()
    }
}

/// What happens to a message from this node if the mailbox is full. Messages from other nodes are
/// not affected: flow control refuses them on the sending node.
///
/// # Examples
/// A process that needs only the latest reading of a sensor:
/// ```
/// use std::num::NonZeroUsize;
///
/// use noex::prelude::*;
/// use noex::process::Overflow;
/// # struct Gauge;
/// # #[noex::server]
/// # impl Gauge {
/// #     fn init() -> Self { Self }
/// #     #[cast] fn show(&self, degrees: f64) { println!("{degrees}"); }
/// # }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let gauge = Gauge::start(())
///     .mailbox_capacity(NonZeroUsize::MIN)
///     .mailbox_overflow(Overflow::DropOldest)
///     .await?;
/// gauge.show(19.5)?;
/// gauge.show(19.6)?; // replaces 19.5 if that is still queued
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum Overflow {
    /// The message is returned to the sender. A call waits for room until its deadline.
    #[default]
    Refuse,
    /// The oldest message in the queue is dropped to make room. If that is a call, it fails with
    /// [`CallError::Full`](crate::CallError::Full).
    DropOldest,
}
