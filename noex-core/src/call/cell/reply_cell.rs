//! `ReplyCell`: the state of the cell, and the operations that both sides share.
//!
//! Code that reads a cell without owning it must read the word again afterwards. The data is only
//! valid if the generation has not changed.
#![expect(
    unsafe_code,
    reason = "measured: a lock and a reference count would make each call 50 % slower"
)]

use std::fmt;
use std::mem::{MaybeUninit, align_of, size_of};
use std::task::Waker;

use super::handle::Handle;
use super::receiver::{ReplyReceiver, WakerId};
use super::timeout_info::{Expiry, TimeoutInfo};
use crate::call::CallEdge;
use crate::call::pool::{self, Chunk};
use crate::id::CallRef;
use crate::node::LocalNode;
use crate::process::wake;
use crate::sync::{AtomicU64, Ordering, UnsafeCell};

// Flags of `ReplyCell::word`. The documentation of the parent module describes them.
const IN_USE: u64 = 1;
const SETTLED: u64 = 1 << 1;
pub(super) const PINNED: u64 = 1 << 2;
pub(super) const EXPIRED: u64 = 1 << 3;
pub(super) const ANSWERED: u64 = 1 << 4;
pub(super) const ENCODED: u64 = 1 << 5;
pub(super) const FAILED: u64 = 1 << 6;
pub(super) const CALLER_DONE: u64 = 1 << 7;
const WAKER_LOCKED: u64 = 1 << 8;
pub(super) const EXPORTED: u64 = 1 << 9;
pub(super) const REMOTE: u64 = 1 << 10;

/// The bit offset of the generation in `ReplyCell::word`. The flags use the bits below it.
const GENERATION: u32 = 16;

/// The size of the `body` field of a cell, in 64-bit words. A larger reply is boxed.
const BODY: usize = 7;

type Body = MaybeUninit<[u64; BODY]>;

/// Identifies a call whose reply handle was sent to another node: the caller's node, and the call's
/// number on that node.
pub(super) type Exported = (LocalNode, CallRef);

/// A reusable oneshot channel for the reply to a call. The documentation of the parent module
/// describes its states. The alignment keeps two cells from sharing a cache line.
#[repr(align(128))]
pub(crate) struct ReplyCell {
    pub(super) word: AtomicU64,
    /// The bits of a [`TimeoutInfo`].
    timeout_info: AtomicU64,
    /// The bits of an [`Expiry`].
    expiry: AtomicU64,
    pub(in crate::call) chunk: &'static Chunk,
    caller: UnsafeCell<Option<Waker>>,
    pub(super) waker_id: WakerId,
    /// Set if the reply handle was sent to another node. The handle writes this field before it
    /// sets `EXPORTED`.
    exported: UnsafeCell<Option<Box<Exported>>>,
    body: UnsafeCell<Body>,
}

// SAFETY: the parent module defines which thread may access each of the three `UnsafeCell`s at any
// time. The values in `body` are `Send`, because `Opened` requires it and `RemoteReplier` is.
// Those in `caller` and `exported` are always `Send`.
unsafe impl Sync for ReplyCell {}

/// Distinguishes the calls that use the same cell one after the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Generation(u64);

/// The status of a call, for code that only observes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallStatus {
    /// The caller is waiting.
    Waiting,
    /// The call timed out or deadlocked.
    Expired,
    /// The caller cancelled the call.
    Cancelled,
    /// The call was answered. The cell may be used by another call now.
    Ended,
}

/// A cell in which a call has begun, before the type of its reply is chosen.
#[must_use = "a cell is only recycled through its sides"]
pub(in crate::call) struct Opened(&'static ReplyCell);

impl Opened {
    /// Returns the two sides of the call.
    #[inline]
    pub(in crate::call) const fn into_sides<R: Send + 'static>(
        self,
    ) -> (ReplyReceiver<R>, Handle<R>) {
        (ReplyReceiver::of(self.0), Handle::of(self.0))
    }
}

impl Generation {
    pub(super) const fn new(number: u64) -> Self {
        Self(number)
    }

    pub(in crate::call) const fn number(self) -> u64 {
        self.0
    }
}

impl ReplyCell {
    pub(in crate::call) fn new(chunk: &'static Chunk) -> Self {
        Self {
            word: AtomicU64::new(0),
            timeout_info: AtomicU64::new(0),
            expiry: AtomicU64::new(0),
            chunk,
            caller: UnsafeCell::new(None),
            waker_id: WakerId::new(),
            exported: UnsafeCell::new(None),
            body: UnsafeCell::new(MaybeUninit::uninit()),
        }
    }

    /// Begins a call. The cell must be free, as those from the pool are. `at` is the deadline of
    /// the call in nanoseconds since the start of the node, if it is already known.
    #[inline]
    pub(in crate::call) fn open(
        &'static self,
        timeout_info: TimeoutInfo,
        at: Option<u64>,
        caller: Waker,
    ) -> (Opened, Generation) {
        let before = self.word.load(Ordering::Relaxed);
        debug_assert_eq!(before & ((1 << GENERATION) - 1), 0, "the cell is free");
        let generation = Generation(before >> GENERATION);
        let expiry = at.map_or(Expiry::NotStarted(generation), Expiry::At);
        // `Release` ensures that a thread that reads one of these values and then `word` never sees
        // the state of an earlier call in `word`.
        self.timeout_info
            .store(timeout_info.bits(), Ordering::Release);
        self.expiry.store(expiry.bits(), Ordering::Release);
        self.waker_id.set(&caller);
        // SAFETY: only the thread that took a free cell from the pool accesses it.
        let former = unsafe { self.swap_caller(Some(caller)) };
        debug_assert!(former.is_none(), "settling takes the waker");
        self.word.store(before | IN_USE, Ordering::Release);
        (Opened(self), generation)
    }

    pub(in crate::call) fn status(&self, generation: Generation) -> CallStatus {
        let word = self.word.load(Ordering::Acquire);
        if word >> GENERATION != generation.0 || word & ANSWERED != 0 {
            CallStatus::Ended
        } else if word & EXPIRED != 0 {
            CallStatus::Expired
        } else if word & CALLER_DONE != 0 {
            CallStatus::Cancelled
        } else {
            CallStatus::Waiting
        }
    }

    /// Returns the generation of the current call, if its caller still waits.
    pub(in crate::call) fn waiting(&self) -> Option<Generation> {
        let word = self.word.load(Ordering::Acquire);
        let open = word & (IN_USE | SETTLED) == IN_USE;
        if open {
            Some(Generation(word >> GENERATION))
        } else {
            None
        }
    }

    /// Time-out of the current call. May belong to a later call if the cell was reused.
    pub(in crate::call) fn timeout_info(&self) -> TimeoutInfo {
        TimeoutInfo::from_bits(self.timeout_info.load(Ordering::Acquire))
    }

    /// Deadline of the current call. May belong to a later call if the cell was reused.
    pub(in crate::call) fn expiry(&self) -> Expiry {
        Expiry::from_bits(self.expiry.load(Ordering::Acquire))
    }

    /// Sets the deadline of a call to `at`, unless it already has one. Returns the cell's deadline,
    /// which belongs to another call if the cell was reused.
    pub(in crate::call) fn start(&self, generation: Generation, at: u64) -> Expiry {
        let not_started = Expiry::NotStarted(generation);
        let expiry = Expiry::At(at);
        let started = self.expiry.compare_exchange(
            not_started.bits(),
            expiry.bits(),
            Ordering::Relaxed,
            Ordering::Relaxed,
        );
        match started {
            Ok(_not_started) => expiry,
            Err(bits) => Expiry::from_bits(bits),
        }
    }

    /// Fails a call that is part of a deadlock, unless its wait is already over.
    pub(in crate::call) fn fail_deadlocked(&'static self, generation: Generation, edge: CallEdge) {
        // Mark the call first, because its caller reads the mark as soon as the call has expired.
        if self.edge().mark_deadlocked(edge) && !self.expire(generation) {
            self.edge().clear_deadlocked(edge);
        }
    }

    /// Ends the wait of a call that timed out or deadlocked, and wakes the caller. Returns `false`
    /// if the wait was already over.
    pub(in crate::call) fn expire(&'static self, generation: Generation) -> bool {
        let mut word = self.word.load(Ordering::Acquire);
        loop {
            let open = word >> GENERATION == generation.0 && word & (IN_USE | SETTLED) == IN_USE;
            if !open {
                return false;
            }
            let held = if word & WAKER_LOCKED == 0 { PINNED } else { 0 };
            let expired = word | SETTLED | EXPIRED | held;
            match self.word.compare_exchange_weak(
                word,
                expired,
                Ordering::AcqRel,
                Ordering::Acquire,
            ) {
                // The caller is replacing its waker right now. It will see `SETTLED` and poll
                // again, so it needs no wake-up.
                Ok(_) if held == 0 => return true,
                Ok(_) => break,
                Err(now) => word = now,
            }
        }

        // SAFETY: `SETTLED` was set here while neither it nor `WAKER_LOCKED` was set. The cell is
        // not recycled while `PINNED` is set.
        let caller = unsafe { self.swap_caller(None) };
        let before = self.word.fetch_and(!PINNED, Ordering::AcqRel);
        debug_assert!(before & PINNED != 0, "a pinned cell is not recycled");
        if before & ANSWERED != 0 && before & CALLER_DONE != 0 {
            self.recycle();
        }
        if let Some(caller) = caller {
            wake(caller);
        }
        true
    }

    /// Sets `SETTLED`, which ends the wait. Called by both the caller and the handle. Returns the
    /// flags and the caller's waker. The waker is `None` if the wait was already over, or if the
    /// caller is replacing it.
    pub(super) fn settle(&self) -> (u64, Option<Waker>) {
        let before = self.word.fetch_or(SETTLED, Ordering::AcqRel);
        let is_first = before & (SETTLED | WAKER_LOCKED) == 0;
        let caller = if is_first {
            // SAFETY: `SETTLED` was set here while neither it nor `WAKER_LOCKED` was set. The cell
            // is not recycled before this side is done with it.
            unsafe { self.swap_caller(None) }
        } else {
            None
        };
        (before | SETTLED, caller)
    }

    /// Replaces the caller's waker. Called by the caller. Returns `false` if the state of the cell
    /// is no longer `word`, which the caller has read before. In this case, the caller must poll
    /// again.
    pub(super) fn change_caller(&self, word: u64, caller: Waker) -> bool {
        let is_busy = word & SETTLED == 0
            && self
                .word
                .compare_exchange(
                    word,
                    word | WAKER_LOCKED,
                    Ordering::AcqRel,
                    Ordering::Relaxed,
                )
                .is_ok();
        if !is_busy {
            return false;
        }

        self.waker_id.set(&caller);
        // SAFETY: `WAKER_LOCKED` was set while `SETTLED` was not, so the waker belongs to the
        // caller.
        let former = unsafe { self.swap_caller(Some(caller)) };
        let before = self.word.fetch_and(!WAKER_LOCKED, Ordering::AcqRel);
        debug_assert!(
            before & WAKER_LOCKED != 0,
            "only the caller unlocks its waker"
        );
        if before & SETTLED == 0 {
            drop(former);
            return true;
        }

        // SAFETY: `SETTLED` was set while the waker was locked, so the waker still belongs to the
        // caller.
        let missed = unsafe { self.swap_caller(None) };
        // No other thread will wake the caller now, but the reply may not have arrived yet. Clear
        // the waker id, so that every poll calls this method, gets `false`, and schedules another
        // poll until the reply arrives.
        self.waker_id.clear();
        drop((former, missed));
        false
    }

    /// Returns the node and the number of the call, if its handle was sent to another node. Must be
    /// called by the caller, before it sets `CALLER_DONE`.
    pub(super) fn exported(&self, word: u64) -> Option<Box<Exported>> {
        if word & EXPORTED == 0 {
            return None;
        }
        // SAFETY: the field is written once, before `EXPORTED` is set, and cleared when both sides
        // are done with the cell.
        self.exported.with(|place| unsafe { (*place).clone() })
    }

    /// Records that the handle is sent to another node. Returns the previous flags.
    ///
    /// # Safety
    /// Must be called by the side that has the handle, and only once for each call.
    pub(super) unsafe fn export(&self, to: Box<Exported>) -> u64 {
        // SAFETY: the caller reads the field only after `EXPORTED` is set.
        let former = self
            .exported
            .with_mut(|place| unsafe { (*place).replace(to) });
        debug_assert!(former.is_none(), "a handle is exported once");
        self.word.fetch_or(EXPORTED, Ordering::AcqRel)
    }

    /// Returns the cell to the pool. Both sides must be done with it.
    #[inline]
    pub(super) fn recycle(&'static self) {
        let word = self.word.load(Ordering::Relaxed);
        if word & EXPORTED == 0 {
            self.free(word);
        } else {
            self.recycle_exported(word);
        }
    }

    #[cold]
    fn recycle_exported(&'static self, word: u64) {
        // SAFETY: both sides are done with the cell. Other threads only read its atomic fields.
        let exported = unsafe { self.exported.with_mut(|place| (*place).take()) };
        self.free(word);
        // Drop `exported` last, because it may hold the last reference to the node.
        drop(exported);
    }

    #[inline]
    fn free(&'static self, word: u64) {
        let next = ((word >> GENERATION) + 1) << GENERATION;
        self.word.store(next, Ordering::Release);
        pool::release(self);
    }

    /// Makes loom check that no other thread can access the cell.
    #[cfg(noex_loom)]
    pub(in crate::call) fn assert_free(&self) {
        self.caller.with_mut(|_| ());
        self.exported.with_mut(|_| ());
        self.body.with_mut(|_| ());
    }

    /// Replaces the waker of the caller, and returns the previous one.
    ///
    /// # Safety
    /// The waker must belong to the calling thread.
    unsafe fn swap_caller(&self, caller: Option<Waker>) -> Option<Waker> {
        // SAFETY: the caller of this function guarantees that the waker belongs to this thread.
        self.caller
            .with_mut(|place| unsafe { std::mem::replace(&mut *place, caller) })
    }

    /// Writes `value` to the body.
    ///
    /// # Safety
    /// The body must belong to the calling thread, and be empty.
    #[inline]
    pub(super) unsafe fn write_body<T>(&self, value: T) {
        self.body.with_mut(|body| {
            if const { fits::<T>() } {
                // SAFETY: the value fits, and the body belongs to the calling thread.
                unsafe { body.cast::<T>().write(value) }
            } else {
                // SAFETY: a box always fits, and the body belongs to the calling thread.
                unsafe { body.cast::<Box<T>>().write(Box::new(value)) }
            }
        });
    }

    /// Takes the value out of the body.
    ///
    /// # Safety
    /// The body must belong to the calling thread, and contain a `T` that was not read before.
    #[inline]
    pub(super) unsafe fn read_body<T>(&self) -> T {
        self.body.with_mut(|body| {
            if const { fits::<T>() } {
                // SAFETY: `write_body` puts a `T` of this size in place.
                unsafe { body.cast::<T>().read() }
            } else {
                // SAFETY: `write_body` puts a `T` of this size in a box.
                *unsafe { body.cast::<Box<T>>().read() }
            }
        })
    }
}

const fn fits<T>() -> bool {
    size_of::<T>() <= size_of::<Body>() && align_of::<T>() <= align_of::<Body>()
}

impl fmt::Debug for ReplyCell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = self.word.load(Ordering::Relaxed);
        write!(f, "ReplyCell({:#b})", word & ((1 << GENERATION) - 1))
    }
}
