//! `Shared`: the contents of a mailbox, in a form that can hide the type of its messages.

use std::num::NonZeroUsize;
use std::sync::OnceLock;
use std::task::Waker;

use super::Overflow;
use super::control::{Control, MailboxExtras, UNBOUND};
use super::items::AnyItems;
use super::phase::Phase;
use crate::inspect::{LastKind, MailboxInfo};
use crate::sync::{AtomicBool, AtomicU8, AtomicU32, Mutex, MutexGuard, Ordering};

/// By how many casts the start of a process may exceed the capacity of its own mailbox.
const START_CASTS_MAX: usize = 1_024;

/// The maximum total size of the encoded messages in a mailbox. Messages that hold flow control
/// credit may exceed it.
const ENCODED_BYTES_MAX: u32 = 8 * 1024 * 1024;

/// A flag of [`Header::pressure`]: senders wait for room.
pub(super) const ROOM_WANTED: u8 = 1;

/// A flag of [`Header::pressure`]: the server is [behind](super::Overload::is_behind).
pub(super) const BEHIND: u8 = 2;

/// A flag of [`Header::pressure`]: a sender may have a [claim](super::RoomClaim).
pub(super) const CLAIMED: u8 = 4;

/// A flag of [`Header::pressure`]: the process has reached [`Phase::Closed`].
pub(super) const CLOSED: u8 = 8;

/// A flag of [`Header::pressure`]: a stopping node watches whether the process makes progress. Like
/// the flags above, it makes the receiver update [`Header::taken`] for each item.
const WATCHED: u8 = 16;

/// A flag of [`Header::pressure`]: the process stops after the items that are queued now.
pub(super) const STOP_QUEUED: u8 = 32;

/// A flag of [`Header::pressure`]: no caller awaits the start of the process. After the process has
/// ended, the flag is only still set if its `init` did not succeed.
pub(super) const UNAWAITED: u8 = 64;

/// A flag of [`Header::pressure`]: another process gets the messages that this one leaves behind.
pub(super) const INHERITED: u8 = 128;

/// The flags that only share the byte of [`Header::pressure`], and ask for no exact length.
pub(super) const NOT_PRESSURE: u8 = STOP_QUEUED | UNAWAITED | INHERITED;

/// The two parts of a mailbox, with the items `Q`.
pub(crate) struct Shared<'a, Q: ?Sized> {
    pub(crate) header: &'a Header,
    pub(super) locked: &'a Mutex<Locked<Q>>,
}

impl<Q: ?Sized> Clone for Shared<'_, Q> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<Q: ?Sized> Copy for Shared<'_, Q> {}

/// A mailbox with any type of messages. Its methods are compiled only once.
pub(crate) type AnyMailbox<'a> = Shared<'a, dyn AnyItems + 'a>;

/// The part of a mailbox that is outside of its lock.
#[repr(C)]
pub(crate) struct Header {
    /// The waker of the process's task. Kept after the process has ended, as long as the `Process`
    /// is referenced.
    pub(super) task: OnceLock<Waker>,
    pub(super) capacity: u32,
    /// Flags of the pending control requests.
    pub(super) control_flags: AtomicU8,
    /// The flags from [`ROOM_WANTED`] to [`INHERITED`]. Written under the lock.
    pub(super) pressure: AtomicU8,
    /// The kind of the last message that the process took.
    pub(crate) last_kind: LastKind,
    /// Set if the queue is empty and the next push must wake the process. Written under the lock,
    /// with one exception: the receiver may clear it at any time, which makes its next poll take
    /// the lock.
    pub(super) wake_on_push: AtomicBool,
    /// The number of items that the receiver has taken and not handled yet. Written by the receiver
    /// only, and not for every item, so it can be slightly too high.
    pub(super) taken: AtomicU32,
    /// The size of the messages and floods from other nodes that the process has not handled yet.
    /// Senders increase it under the lock. The receiver decreases it without the lock.
    pub(super) encoded_bytes: AtomicU32,
}

/// The part of a mailbox that its lock protects. The items come last, so that a reference to it can
/// hide their type.
pub(super) struct Locked<Q: ?Sized> {
    pub(super) state: State,
    pub(super) items: Q,
}

pub(super) type Guard<'a, Q> = MutexGuard<'a, Locked<Q>>;

/// Everything under the lock except for the items.
pub(super) struct State {
    /// The number of items that the receiver has taken so far.
    pub(super) received: u64,
    pub(super) high_water: u32,
    pub(super) overflow: Overflow,
    pub(super) phase: Phase,
    pub(super) control: Option<Box<Control>>,
}

impl AnyMailbox<'_> {
    pub(crate) fn len(&self) -> usize {
        self.header.waiting(self.locked.lock().items.len())
    }

    /// Returns the state of the mailbox at one moment.
    pub(crate) fn info(&self) -> MailboxInfo {
        let header = &self.header;
        let locked = self.locked.lock();
        let extras = locked.state.existing_extras();
        let len = header.waiting(locked.items.len());
        let encoded_bytes = header.encoded_bytes.load(Ordering::Relaxed) as usize;
        MailboxInfo {
            len,
            bytes: len * locked.items.item_size() + encoded_bytes,
            high_water: locked.state.high_water as usize,
            capacity: header.capacity(),
            dropped: extras.map_or(0, |extras| extras.dropped),
            handled: header.handled(&locked.state),
            skipped_calls: extras.map(|extras| extras.skipped).unwrap_or_default(),
        }
    }

    /// Returns a count that from now on changes with each item that the process takes.
    pub(crate) fn watch_progress(&self) -> u64 {
        let locked = self.locked.lock();
        self.header.pressure.fetch_or(WATCHED, Ordering::Relaxed);
        self.header.handled(&locked.state)
    }

    /// Records that the exit signal of the parent is about to be queued, which stops a server.
    pub(crate) fn note_queued_stop(&self) {
        let _locked = self.locked.lock();
        self.header
            .pressure
            .fetch_or(STOP_QUEUED, Ordering::Relaxed);
    }

    /// Returns `true` from the moment at which the process is asked to exit, or begins to by itself.
    pub(crate) fn is_exiting(&self) -> bool {
        self.locked.lock().state.phase.is_exiting()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.locked.lock().state.phase.is_closed()
    }

    #[inline]
    pub(crate) fn is_sealed(&self) -> bool {
        self.locked.lock().state.phase.is_sealed()
    }

    pub(super) fn is_refusing(&self) -> bool {
        let locked = self.locked.lock();
        locked.state.overflow == Overflow::Refuse
            && !self.header.has_room(locked.items.len())
            && !self
                .header
                .has_room_for_start(&locked.state, locked.items.len())
    }
}

impl Header {
    #[inline]
    pub(super) fn new(capacity: NonZeroUsize) -> Self {
        Self {
            capacity: saturating_u32(capacity.get()),
            control_flags: AtomicU8::new(UNBOUND),
            pressure: AtomicU8::new(0),
            last_kind: LastKind::none(),
            wake_on_push: AtomicBool::new(false),
            task: OnceLock::new(),
            taken: AtomicU32::new(0),
            encoded_bytes: AtomicU32::new(0),
        }
    }

    #[inline]
    pub(crate) fn is_receiver_waiting(&self) -> bool {
        self.wake_on_push.load(Ordering::Relaxed) && !self.last_kind.is_handling()
    }

    #[inline]
    pub(crate) fn is_behind(&self) -> bool {
        self.pressure.load(Ordering::Relaxed) & BEHIND != 0
    }

    #[inline]
    pub(crate) fn is_stop_queued(&self) -> bool {
        self.pressure.load(Ordering::Relaxed) & STOP_QUEUED != 0
    }

    /// Like [`AnyMailbox::is_closed`], but takes no lock, and so orders no other access.
    #[inline]
    pub(crate) fn is_closed(&self) -> bool {
        self.pressure.load(Ordering::Relaxed) & CLOSED != 0
    }

    pub(super) const fn capacity(&self) -> Option<usize> {
        if self.capacity == u32::MAX {
            None
        } else {
            Some(self.capacity as usize)
        }
    }

    pub(super) fn handled(&self, state: &State) -> u64 {
        state.received - u64::from(self.taken.load(Ordering::Relaxed))
    }

    /// Returns `true` if the sender is the start of this mailbox's own process, and may exceed the
    /// capacity. A restart can inherit a full mailbox, and would then fail each time.
    pub(super) fn has_room_for_start(&self, state: &State, queued: usize) -> bool {
        self.handled(state) == 0
            && self.waiting(queued) < (self.capacity as usize).saturating_add(START_CASTS_MAX)
            && crate::process::is_mailbox_of_current_child(std::ptr::from_ref(self).addr())
    }

    /// Returns the number of items that wait to be handled, if `queued` items are in the queue.
    #[inline]
    pub(super) fn waiting(&self, queued: usize) -> usize {
        queued + self.taken.load(Ordering::Relaxed) as usize
    }

    #[inline]
    pub(super) fn has_room(&self, queued: usize) -> bool {
        self.waiting(queued) < self.capacity as usize
    }

    /// Whether there is room for a message of `size` bytes from another node. A message that is
    /// larger than the limit on bytes is accepted if no other message from another node is queued.
    /// The capacity counts as at least `capacity_min`.
    pub(super) fn has_room_for(&self, queued: usize, size: u32, capacity_min: usize) -> bool {
        let bytes = self.encoded_bytes.load(Ordering::Relaxed);
        let over = bytes > 0 && bytes.saturating_add(size) > ENCODED_BYTES_MAX;
        !over && (self.has_room(queued) || self.waiting(queued) < capacity_min)
    }
}

impl State {
    #[inline]
    pub(super) const fn new(overflow: Overflow) -> Self {
        Self {
            received: 0,
            high_water: 0,
            overflow,
            phase: Phase::Running,
            control: None,
        }
    }

    pub(super) fn control(&mut self) -> &mut Control {
        self.control.get_or_insert_default()
    }

    pub(super) fn extras(&mut self) -> &mut MailboxExtras {
        self.control().extras()
    }

    pub(super) fn existing_extras(&self) -> Option<&MailboxExtras> {
        self.control.as_deref()?.existing_extras()
    }

    /// Whether senders wait for room.
    #[inline]
    pub(super) fn has_waiting_senders(&self) -> bool {
        matches!(&self.control, Some(control) if control.has_waiting_senders())
    }
}

/// Converts a count to `u32`, saturating at the maximum.
#[inline]
pub(super) const fn saturating_u32(count: usize) -> u32 {
    if count > u32::MAX as usize {
        u32::MAX
    } else {
        count as u32
    }
}
