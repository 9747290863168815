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

/// The outcome of a call.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::call) enum Outcome<R> {
    Reply(R),
    Encoded(Payload),
    Failed(CallError),
    Expired,
}

/// Waits for the reply to a call. Dropping it cancels the call.
#[derive(Debug)]
pub(in crate::call) struct ReplyReceiver<R> {
    cell: Option<&'static ReplyCell>,
    reply: PhantomData<fn() -> R>,
}

impl<R> ReplyReceiver<R> {
    pub(super) const fn of(cell: &'static ReplyCell) -> Self {
        Self {
            cell: Some(cell),
            reply: PhantomData,
        }
    }

    #[cfg(test)]
    pub(in crate::call) fn poll(&mut self, caller: &Waker) -> Poll<Outcome<R>> {
        self.poll_located(caller, &mut None)
    }

    /// If the call fails after its handle was encoded, sets `holder` to the node that had it.
    #[inline]
    pub(in crate::call) fn poll_located(
        &mut self,
        caller: &Waker,
        holder: &mut Option<Creation>,
    ) -> Poll<Outcome<R>> {
        let Some(cell) = self.cell else {
            return Poll::Ready(Outcome::Failed(CallError::ReplyDropped));
        };

        let word = cell.word.load(Ordering::Acquire);
        if word & (ANSWERED | ENCODED | FAILED | PINNED) == ANSWERED {
            self.cell = None;
            // SAFETY: after `ANSWERED` is set, the body belongs to the caller, which takes it once.
            // Without `ENCODED` and `FAILED` it is an `R`.
            let reply = unsafe { cell.read_body() };
            cell.recycle();
            return Poll::Ready(Outcome::Reply(reply));
        }
        if word & ANSWERED != 0 {
            return Poll::Ready(self.take(cell, word, holder));
        }
        if word & EXPIRED != 0 {
            let over = expired_outcome(cell);
            let answered = self.cancel(holder);
            return Poll::Ready(answered.unwrap_or(over));
        }

        if !cell.waker_id.is(caller) {
            replace_waker(cell, word, caller);
        }
        Poll::Pending
    }

    /// Cancels the call. Returns the outcome if the call was answered in the meantime.
    #[cold]
    fn cancel(&mut self, holder: &mut Option<Creation>) -> Option<Outcome<R>> {
        let cell = self.cell?;
        // Keep the waker until this method returns, because dropping a waker can drop its task.
        let (mut word, _caller) = cell.settle();
        loop {
            if word & ANSWERED != 0 {
                return Some(self.take(cell, word, holder));
            }

            let exported = cell.exported(word);
            match cell.word.compare_exchange_weak(
                word,
                word | CALLER_DONE,
                Ordering::AcqRel,
                Ordering::Acquire,
            ) {
                Ok(_) => {
                    self.cell = None;
                    if let Some((node, call)) = exported.as_deref() {
                        *holder = node.cancel_call(*call);
                    }
                    return None;
                }
                Err(now) => word = now,
            }
        }
    }

    /// Takes the outcome of an answered call. The caller is done with the cell after that.
    #[cold]
    fn take(
        &mut self,
        cell: &'static ReplyCell,
        word: u64,
        holder: &mut Option<Creation>,
    ) -> Outcome<R> {
        debug_assert!(word & ANSWERED != 0, "the body belongs to the caller");
        self.cell = None;
        // SAFETY: after `ANSWERED` is set, the body belongs to the caller, which takes it once. The
        // flags tell its type: only the handle that was created with this caller writes an `R`.
        let outcome = unsafe {
            match word & (ENCODED | FAILED) {
                ENCODED => Outcome::Encoded(cell.read_body()),
                FAILED => {
                    let error;
                    (error, *holder) = cell.read_body::<Failure>();
                    Outcome::Failed(error)
                }
                _reply => Outcome::Reply(cell.read_body()),
            }
        };

        let over = expired_outcome(cell);
        // If `expire` has pinned the cell, it recycles the cell itself.
        let is_held =
            word & PINNED != 0 && cell.word.fetch_or(CALLER_DONE, Ordering::AcqRel) & PINNED != 0;
        if !is_held {
            cell.recycle();
        }

        match outcome {
            // Servers drop the handle of an expired call, which fails the call. Report the expiry
            // instead of that error.
            Outcome::Failed(_) if word & EXPIRED != 0 => over,
            outcome => outcome,
        }
    }
}

/// Returns the outcome of an expired call: a deadlock if it was marked as one, otherwise a
/// time-out.
fn expired_outcome<R>(cell: &ReplyCell) -> Outcome<R> {
    if cell.edge().is_deadlocked() {
        Outcome::Failed(CallError::Deadlock)
    } else {
        Outcome::Expired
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
        if self.cell.is_some() {
            drop(self.cancel(&mut None));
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
