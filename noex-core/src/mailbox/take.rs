//! The receiver's side of a mailbox.

use std::task::{Context, Poll, Waker};

use super::queue::{State, saturating_u32};
use super::{Batch, Incoming, Mailbox, Overflow};
use crate::process::Contained;
use crate::sync::{MutexGuard, Ordering};

/// The number of messages after which the receiver of a large mailbox updates `taken`.
const UPDATE_INTERVAL: usize = 64;

/// The largest capacity that an empty buffer may keep. Larger buffers are freed when empty.
const KEPT_MAX: usize = 256;

impl<M> Mailbox<M> {
    /// Moves the first item into `place` and the others into `batch`. Both must be empty.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn poll_recv(
        &self,
        place: &mut Option<Incoming<M>>,
        batch: &mut Batch<M>,
        cx: &Context<'_>,
    ) -> Poll<()> {
        debug_assert!(batch.is_empty(), "earlier messages are received first");
        let mut state = self.state.lock();
        if state.first.is_none() {
            self.sleep(state, batch, cx);
            return Poll::Pending;
        }

        // Swap instead of assigning: `place` is `None`, but an assignment would still check for a
        // value to drop.
        std::mem::swap(place, &mut state.first);
        if matches!(state.overflow, Overflow::DropOldest) {
            // Leave the other items in the queue, so that newer messages can still displace them.
            state.first = state.rest.pop_front();
        } else {
            std::mem::swap(&mut state.rest, batch);
        }
        state.received += 1 + batch.len() as u64;
        self.taken
            .store(saturating_u32(batch.len()), Ordering::Relaxed);

        if state.has_waiting_senders() {
            // Wake the waiting senders here, because `update_batch_len` checks for them without the
            // lock and can miss one.
            let room = (self.capacity as usize).saturating_sub(batch.len());
            self.wake_any_senders(state, room);
        } else if batch.is_empty() && state.first.is_none() {
            // Setting `wake_on_push` lets the next poll skip the lock. Don't set it if that poll
            // has to free a large buffer.
            let kept =
                !batch.has_capacity_above(KEPT_MAX) && !state.rest.has_capacity_above(KEPT_MAX);
            self.wake_on_push.store(kept, Ordering::Relaxed);
        }
        Poll::Ready(())
    }

    /// Returns `true` if the queue is still empty and the next push wakes the task of `cx`. Takes
    /// no lock, and can return `false` for an empty queue.
    #[inline]
    pub(crate) fn is_still_empty(&self, cx: &Context<'_>) -> bool {
        let quiet = self.wake_on_push.load(Ordering::Relaxed) && self.is_task(cx);
        if quiet {
            self.last_kind().set_idle();
        }
        quiet
    }

    #[inline]
    fn is_task(&self, cx: &Context<'_>) -> bool {
        let task = self.task.get();
        task.is_some_and(|task| task.will_wake(cx.waker()))
    }

    /// Appends all queued items to `batch`. Used by `recv_matching`, which looks for a certain
    /// item.
    pub(crate) fn poll_more(&self, batch: &mut Batch<M>, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.state.lock();
        let Some(first) = state.first.take() else {
            self.sleep(state, batch, cx);
            return Poll::Pending;
        };
        state.received += 1 + state.rest.len() as u64;
        batch.push_back(first);
        batch.append(&mut state.rest);
        self.taken
            .store(saturating_u32(batch.len()), Ordering::Relaxed);
        Poll::Ready(())
    }

    fn sleep(&self, mut state: MutexGuard<'_, State<M>>, batch: &mut Batch<M>, cx: &Context<'_>) {
        self.wake_on_push.store(true, Ordering::Relaxed);
        self.last_kind().set_idle();
        if !self.is_task(cx) {
            // Some combinators, such as `FuturesUnordered`, poll with a waker of their own.
            state.control().receiver = Some(cx.waker().clone());
        }
        self.taken
            .store(saturating_u32(batch.len()), Ordering::Relaxed);
        state.rest.shrink_above(KEPT_MAX);
        batch.shrink_above(KEPT_MAX);
        // Wake all senders: if only one was woken, and it was cancelled, the others would keep
        // waiting.
        self.wake_senders(state, usize::MAX);
    }

    /// Publishes the number of items `left` in the batch, so that the reported length of the mailbox
    /// is exact.
    pub(crate) fn publish_batch_len(&self, left: usize) {
        self.taken.store(saturating_u32(left), Ordering::Relaxed);
    }

    /// Records that `left` items remain in the batch, and wakes a sender that waits for room.
    #[inline]
    pub(crate) fn update_batch_len(&self, left: usize) {
        let wanted = self.room_wanted.load(Ordering::Relaxed);
        // Don't write the length for every message, because each write costs the senders a cache
        // miss. An outdated length makes the mailbox look slightly fuller, which only matters if it
        // is small or senders are waiting for room.
        if left.is_multiple_of(UPDATE_INTERVAL)
            || wanted
            || (self.capacity as usize) < UPDATE_INTERVAL * UPDATE_INTERVAL
        {
            self.taken.store(saturating_u32(left), Ordering::Relaxed);
        }
        if left == 0 && self.wake_on_push.load(Ordering::Relaxed) {
            // `recv_matching` set the flag while the batch still held messages. These are gone now,
            // so the next poll has to take the lock to wake senders and free memory.
            self.wake_on_push.store(false, Ordering::Relaxed);
        }
        if wanted {
            self.wake_senders(self.state.lock(), 1);
        }
    }

    /// Wakes the first `room` of the waiting senders.
    #[inline]
    pub(super) fn wake_senders(&self, state: MutexGuard<'_, State<M>>, room: usize) {
        if state.has_waiting_senders() {
            self.wake_any_senders(state, room);
        }
    }

    #[cold]
    fn wake_any_senders(&self, mut state: MutexGuard<'_, State<M>>, room: usize) {
        let senders = state.control().take_senders(room);
        let wanted = state.has_waiting_senders();
        self.room_wanted.store(wanted, Ordering::Relaxed);
        drop(state);
        senders.into_iter().for_each(Waker::wake);
    }

    /// Reduces `encoded_bytes` by the size of an item that is about to be handled.
    #[inline]
    pub(crate) fn release(&self, taken: &Incoming<M>) {
        if !matches!(taken, Incoming::Message(_)) {
            let size = saturating_u32(taken.encoded_size());
            self.encoded_bytes.fetch_sub(size, Ordering::Relaxed);
        }
    }

    /// Removes the first item that `is_wanted`, which runs under the lock of the mailbox.
    #[doc(hidden)]
    pub fn take_first(
        &self,
        mut is_wanted: impl FnMut(&Incoming<M>) -> bool,
    ) -> Option<Incoming<M>> {
        let taken = self.state.lock().remove_first(&mut is_wanted)?;
        self.release(&taken);
        Some(taken)
    }

    /// Shows the first `count` items to `look`, which runs under the lock of the mailbox.
    #[doc(hidden)]
    pub fn peek(&self, count: usize, mut look: impl FnMut(&Incoming<M>)) {
        let state = self.state.lock();
        for index in 0..count {
            match state.get(index) {
                Some(item) => look(item),
                None => return,
            }
        }
    }

    /// Moves all items of the queue to the end of `batch`.
    pub(crate) fn take_all(&self, batch: &mut Batch<M>) {
        let mut state = self.state.lock();
        let mut rest = std::mem::replace(&mut state.rest, Batch::new());
        let first = state.first.take();
        drop(state);
        if let Some(first) = first {
            batch.push_back(first);
        }
        batch.append(&mut rest);
    }

    /// Closes the mailbox and returns the items that are left in the queue.
    pub(crate) fn close(&self) -> impl Sized + use<M> {
        let mut state = self.state.lock();
        state.sealed = true;
        state.closed = true;
        let rest = std::mem::replace(&mut state.rest, Batch::new());
        let left = (state.first.take().map(Contained::new), rest);
        let control = state.control.as_mut().map(|control| control.close());
        self.taken.store(0, Ordering::Relaxed);
        drop(state);
        drop(control);
        left
    }

    /// Frees unused memory of the queue.
    pub(crate) fn shrink(&self) {
        self.state.lock().rest.shrink();
    }
}

#[cfg(all(test, not(noex_loom)))]
mod tests {
    use std::num::NonZeroUsize;

    use super::*;

    /// Receives until the queue is empty, and returns the number of messages.
    fn drain(mailbox: &Mailbox<usize>, batch: &mut Batch<usize>) -> usize {
        let cx = Context::from_waker(Waker::noop());
        let mut count = 0;
        loop {
            let mut place = batch.pop_front();
            if place.is_some() {
                mailbox.update_batch_len(batch.len());
            } else if mailbox.is_still_empty(&cx)
                || mailbox.poll_recv(&mut place, batch, &cx).is_pending()
            {
                return count;
            }
            count += 1;
        }
    }

    #[test]
    fn the_memory_of_a_burst_is_freed_after_it_is_handled() {
        let mailbox = Mailbox::new(NonZeroUsize::MAX, Overflow::Refuse);
        mailbox.bind_task(Waker::noop());
        let mut batch = Batch::new();
        let has_capacity_above = |batch: &Batch<usize>| {
            let kept = mailbox.state.lock().rest.has_capacity_above(KEPT_MAX);
            kept || batch.has_capacity_above(KEPT_MAX)
        };
        for burst in [KEPT_MAX * 4, 1, KEPT_MAX * 4] {
            for number in 0..burst {
                mailbox.push(number).unwrap();
            }
            assert_eq!(has_capacity_above(&batch), burst > 1);
            assert_eq!(drain(&mailbox, &mut batch), burst);
            assert!(!has_capacity_above(&batch));
        }
        // `recv_matching` skips all messages, and `recv` takes them later.
        for number in 0..KEPT_MAX * 4 {
            mailbox.push(number).unwrap();
        }
        let cx = Context::from_waker(Waker::noop());
        assert!(mailbox.poll_more(&mut batch, &cx).is_ready());
        assert!(mailbox.poll_more(&mut batch, &cx).is_pending());
        assert_eq!(drain(&mailbox, &mut batch), KEPT_MAX * 4);
        assert!(!has_capacity_above(&batch));
    }

    #[test]
    fn a_process_that_hibernates_keeps_no_queue() {
        let mailbox = Mailbox::new(NonZeroUsize::MAX, Overflow::Refuse);
        mailbox.bind_task(Waker::noop());
        let mut batch = Batch::new();
        for number in 0..KEPT_MAX {
            mailbox.push(number).unwrap();
        }
        drain(&mailbox, &mut batch);
        let has_capacity_above = |batch: &Batch<usize>| {
            let kept = mailbox.state.lock().rest.has_capacity_above(0);
            kept || batch.has_capacity_above(0)
        };
        assert!(has_capacity_above(&batch), "a small buffer is kept");
        batch.shrink();
        mailbox.shrink();
        assert!(!has_capacity_above(&batch));
    }
}
