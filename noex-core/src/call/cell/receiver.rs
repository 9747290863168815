//! `ReplyReceiver`: the caller's side of a reply cell.
#![expect(
    unsafe_code,
    reason = "the caller reads the body that was written for it"
)]

use std::marker::PhantomData;
use std::sync::atomic::AtomicUsize;
use std::task::{Poll, Waker};

use super::handle::Failure;
use super::reply_cell::{ANSWERED, CALLER_DONE, ENCODED, EXPIRED, FAILED, PINNED, ReplyCell};
use crate::call::CallError;
use crate::codec::Payload;
use crate::id::Creation;
use crate::sync::Ordering;

/// The reply to a call.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::call) enum Reply<R> {
    Value(R),
    Encoded(Payload),
}

/// Waits for the reply to a call. Dropping it cancels the call.
#[derive(Debug)]
pub(in crate::call) struct ReplyReceiver<R> {
    side: CallerSide,
    reply: PhantomData<fn() -> R>,
}

/// The part of a [`ReplyReceiver`] that does not depend on the type of the reply. It has no cell
/// after the caller is done with it.
#[derive(Debug)]
struct CallerSide(Option<&'static ReplyCell>);

impl<R> ReplyReceiver<R> {
    pub(super) const fn of(cell: &'static ReplyCell) -> Self {
        Self {
            side: CallerSide(Some(cell)),
            reply: PhantomData,
        }
    }

    /// Waits until the call has failed, or has a reply to [`take`](Self::take). If it fails after its
    /// handle was encoded, sets `holder` to the node that had the handle.
    #[inline]
    pub(in crate::call) fn poll_replied(
        &mut self,
        caller: &Waker,
        holder: &mut Option<Creation>,
    ) -> Poll<Result<(), CallError>> {
        self.side.poll_replied(caller, holder)
    }

    /// Returns the cell, unless the caller is done with it.
    #[inline]
    pub(in crate::call) const fn cell(&self) -> Option<&'static ReplyCell> {
        self.side.0
    }

    /// Takes the reply, if there is one. The caller is done with the cell after that.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(in crate::call) fn take(&mut self) -> Option<Reply<R>> {
        match self.side.take_replied() {
            Some((cell, word)) if word & ENCODED == 0 => {
                // SAFETY: after `ANSWERED` is set, the body belongs to the caller, which takes it once.
                // Without `ENCODED` and `FAILED` it is an `R`: only the handle that was created with this
                // caller writes such a body.
                let reply = unsafe { cell.read_body() };
                leave(cell, word);
                Some(Reply::Value(reply))
            }
            Some((cell, word)) => {
                // SAFETY: the body belongs to the caller, and an `ENCODED` one is a `Payload`.
                let reply = unsafe { cell.read_body() };
                leave(cell, word);
                Some(Reply::Encoded(reply))
            }
            None => None,
        }
    }
}

impl CallerSide {
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn poll_replied(
        &mut self,
        caller: &Waker,
        holder: &mut Option<Creation>,
    ) -> Poll<Result<(), CallError>> {
        let Some(cell) = self.0 else {
            return Poll::Ready(Err(CallError::ReplyDropped));
        };

        let word = cell.word.load(Ordering::Acquire);
        if word & (ANSWERED | FAILED) == ANSWERED {
            return Poll::Ready(Ok(()));
        }
        if word & (ANSWERED | EXPIRED) != 0 {
            // The wait is over, so there is no waker.
            return Poll::Ready(self.cancel(holder, &mut None));
        }

        if !cell.waker_id.is(caller) {
            replace_waker(cell, word, caller);
        }
        Poll::Pending
    }

    /// If the call has a reply, gives up the cell, and returns it with its flags.
    #[inline]
    fn take_replied(&mut self) -> Option<(&'static ReplyCell, u64)> {
        let cell = self.0?;
        let word = cell.word.load(Ordering::Acquire);
        if word & (ANSWERED | FAILED) != ANSWERED {
            return None;
        }
        self.0 = None;
        Some((cell, word))
    }

    /// Ends the call, unless it has a reply, which then stays in the cell. The error is that of the
    /// handle, or else that of an expired call. If the call still had its waker, that is moved to
    /// `waker`, because dropping a waker can drop its task.
    #[cold]
    fn cancel(
        &mut self,
        holder: &mut Option<Creation>,
        waker: &mut Option<Waker>,
    ) -> Result<(), CallError> {
        let Some(cell) = self.0 else {
            return Err(CallError::ReplyDropped);
        };
        let mut word;
        (word, *waker) = cell.settle();
        let expiry = expiry_error(cell, word);
        while word & ANSWERED == 0 {
            let exported = cell.exported(word);
            match cell.word.compare_exchange_weak(
                word,
                word | CALLER_DONE,
                Ordering::AcqRel,
                Ordering::Acquire,
            ) {
                Ok(_) => {
                    self.0 = None;
                    if let Some((node, call)) = exported.as_deref() {
                        *holder = node.cancel_call(*call);
                    }
                    return Err(expiry);
                }
                Err(now) => word = now,
            }
        }
        if word & FAILED == 0 {
            return Ok(());
        }

        self.0 = None;
        // SAFETY: after `ANSWERED` is set, the body belongs to the caller, which takes it once. A
        // `FAILED` one is a `Failure`.
        let (error, last_holder) = unsafe { cell.read_body::<Failure>() };
        *holder = last_holder;
        leave(cell, word);
        // Servers drop the handle of an expired call, which fails the call. Report the expiry instead
        // of that error.
        Err(if word & EXPIRED == 0 { error } else { expiry })
    }
}

/// Releases the cell for the caller, after it has taken the body.
#[inline]
fn leave(cell: &'static ReplyCell, word: u64) {
    // If `expire` has pinned the cell, it recycles the cell itself.
    let is_held =
        word & PINNED != 0 && cell.word.fetch_or(CALLER_DONE, Ordering::AcqRel) & PINNED != 0;
    if !is_held {
        cell.recycle();
    }
}

/// Returns the error of an expired call: a deadlock if it was marked as one, `Full` if it was still
/// waiting for a worker of a pool, and otherwise a timeout.
fn expiry_error(cell: &ReplyCell, word: u64) -> CallError {
    if cell.edge().is_deadlocked() {
        CallError::Deadlock
    } else if word & EXPIRED != 0 && cell.edge().is_unassigned() {
        CallError::Full
    } else {
        CallError::Timeout
    }
}

/// Replaces the cell's waker, because the receiver was polled with a different one.
#[cold]
fn replace_waker(cell: &'static ReplyCell, word: u64, caller: &Waker) {
    if !cell.change_caller(word, caller.clone()) {
        // The state of the call has changed: poll again.
        caller.wake_by_ref();
    }
}

impl<R> Drop for ReplyReceiver<R> {
    #[inline]
    fn drop(&mut self) {
        if self.side.0.is_some() {
            let mut waker = None;
            if self.side.cancel(&mut None, &mut waker).is_ok() {
                drop(self.take());
            }
        }
    }
}

/// Identifies the waiting task in the same way as [`Waker::will_wake`]. The caller compares this id
/// instead of the cell's waker, which another thread may take at any time.
#[derive(Debug)]
pub(super) struct WakerId([AtomicUsize; 2]);

impl WakerId {
    pub(super) const fn new() -> Self {
        Self([AtomicUsize::new(0), AtomicUsize::new(0)])
    }

    #[inline]
    pub(super) fn set(&self, waker: &Waker) {
        self.store(parts_of(waker));
    }

    /// Clears the id, so that no waker matches it.
    pub(super) fn clear(&self) {
        self.store([0, 0]);
    }

    #[inline]
    fn is(&self, waker: &Waker) -> bool {
        let task = self.0.each_ref().map(|part| part.load(Ordering::Relaxed));
        task == parts_of(waker)
    }

    #[inline]
    fn store(&self, parts: [usize; 2]) {
        for (place, part) in self.0.iter().zip(parts) {
            place.store(part, Ordering::Relaxed);
        }
    }
}

/// The values that [`Waker::will_wake`] compares.
fn parts_of(waker: &Waker) -> [usize; 2] {
    let vtable = std::ptr::from_ref(waker.vtable());
    [waker.data().addr(), vtable.addr()]
}
