//! The receiver's side of a mailbox.

use std::mem;
use std::task::{Context, Poll};

use super::control::Wakers;
use super::incoming::ItemRef;
use super::items::{AnyItems, Items};
use super::phase::Phase;
use super::shared::{
    CLOSED, Guard, Header, Locked, NOT_PRESSURE, ROOM_WANTED, Shared, State, saturating_u32,
};
use super::{AnyMailbox, Batch, Incoming, Mailbox, Overflow};
use crate::inspect::MessageKind;
use crate::sync::Ordering;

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
        let header = &self.header;
        let mut locked = self.locked.lock();
        let Locked { state, items } = &mut *locked;
        if items.first.is_none() {
            self.sleep(locked, batch, cx);
            return Poll::Pending;
        }

        // Swap instead of assigning: `place` is `None`, but an assignment would still check for a
        // value to drop.
        mem::swap(place, &mut items.first);
        if matches!(state.overflow, Overflow::DropOldest) {
            // Leave the other items in the queue, so that newer messages can still displace them.
            items.first = items.rest.pop_front();
        } else {
            items.rest.swap(batch);
        }
        let left = batch.len();
        header.count_taken(state, 1 + left, left);

        if state.has_waiting_senders() {
            // Wake the waiting senders here, because `update_batch_len` checks for them without the
            // lock and can miss one.
            let queued = items.len();
            self.shared().wake_senders(locked, queued);
        } else if left == 0 && items.first.is_none() {
            // Setting `wake_on_push` lets the next poll skip the lock. Don't set it if that poll
            // has to free a large buffer.
            let kept =
                !batch.has_capacity_above(KEPT_MAX) && !items.rest.has_capacity_above(KEPT_MAX);
            header.wake_on_push.store(kept, Ordering::Relaxed);
        }
        Poll::Ready(())
    }

    /// Appends all queued items to `batch`. Used by `recv_matching`, which looks for a certain
    /// item.
    pub(crate) fn poll_more(&self, batch: &mut Batch<M>, cx: &Context<'_>) -> Poll<()> {
        let mut locked = self.locked.lock();
        let Locked { state, items } = &mut *locked;
        let count = items.len();
        if count == 0 {
            self.sleep(locked, batch, cx);
            return Poll::Pending;
        }
        items.move_to(batch);
        self.header.count_taken(state, count, batch.len());
        Poll::Ready(())
    }

    /// Moves all queued items to `batch`, and makes the next push wake the task of `cx`. The items
    /// keep their places in the mailbox, like the `held` ones that the receiver has taken before.
    pub(crate) fn take_held(&self, held: usize, batch: &mut Batch<M>, cx: &Context<'_>) {
        let mut locked = self.locked.lock();
        let Locked { state, items } = &mut *locked;
        let count = items.len();
        items.move_to(batch);
        items.rest.shrink_above(KEPT_MAX);
        state.received += count as u64;
        self.header.sleep(state, held + count, cx);
    }

    /// Frees the places of the items from [`Inbox::take_held`](crate::process::Inbox::take_held),
    /// except for the `held` ones that the receiver still has.
    #[doc(hidden)]
    pub fn release_held(&self, held: usize) {
        self.as_any().release_held(held);
    }

    /// Returns the kind of the last message that the receiver has taken.
    #[doc(hidden)]
    #[must_use]
    pub fn last_kind(&self) -> Option<MessageKind> {
        self.header.last_kind.get()
    }

    /// Returns the number of senders that wait for room.
    #[doc(hidden)]
    #[must_use]
    pub fn waiting_senders(&self) -> usize {
        match self.locked.lock().state.existing_extras() {
            Some(extras) => extras.claims.asleep(),
            None => 0,
        }
    }

    /// Removes the first item that `is_wanted`, which runs under the lock of the mailbox.
    #[doc(hidden)]
    pub fn take_first(
        &self,
        mut is_wanted: impl FnMut(&Incoming<M>) -> bool,
    ) -> Option<Incoming<M>> {
        self.take_first_wanted(&mut is_wanted)
    }

    /// Shows the first `count` items to `look`, which runs under the lock of the mailbox.
    #[doc(hidden)]
    pub fn peek(&self, count: usize, mut look: impl FnMut(&Incoming<M>)) {
        let locked = self.locked.lock();
        let mut index = 0;
        while index < count
            && let Some(item) = locked.items.get(index)
        {
            look(item);
            index += 1;
        }
    }

    /// Moves all items of the queue to the end of `batch`.
    pub(crate) fn take_all(&self, batch: &mut Batch<M>) {
        let mut items = mem::replace(&mut self.locked.lock().items, Items::new());
        items.move_to(batch);
    }

    /// Closes the mailbox and returns the items that are left in the queue.
    pub(crate) fn close(&self) -> impl Sized + use<M> {
        let mut locked = self.locked.lock();
        let left = mem::replace(&mut locked.items, Items::new());
        let waiting = self.header.close(&mut locked.state);
        drop(locked);
        drop(waiting);
        left
    }

    /// Frees unused memory of the queue.
    pub(crate) fn shrink(&self) {
        self.locked.lock().items.rest.shrink();
    }

    fn sleep(&self, mut locked: Guard<'_, Items<M>>, batch: &mut Batch<M>, cx: &Context<'_>) {
        self.header.sleep(&mut locked.state, batch.len(), cx);
        locked.items.rest.shrink_above(KEPT_MAX);
        batch.shrink_above(KEPT_MAX);
        self.shared().wake_senders(locked, 0);
    }

    /// The part of [`take_first`](Self::take_first) that is the same for all of its callers.
    fn take_first_wanted(
        &self,
        is_wanted: &mut dyn FnMut(&Incoming<M>) -> bool,
    ) -> Option<Incoming<M>> {
        let taken = self.locked.lock().items.remove_first(is_wanted);
        if let Some(taken) = &taken {
            self.header.release(taken.view());
        }
        taken
    }
}

impl<M> Batch<M> {
    /// Frees the buffer if it is empty, and larger than a mailbox keeps.
    pub(crate) fn shrink_if_large(&mut self) {
        self.shrink_above(KEPT_MAX);
    }
}

impl AnyMailbox<'_> {
    /// Records that `left` items remain in the batch, and wakes the senders that have room now.
    #[inline]
    pub(crate) fn update_batch_len(&self, left: usize) {
        let header = &self.header;
        let pressure = header.pressure.load(Ordering::Relaxed);
        // Don't write the length for every message, because each write costs the senders a cache
        // miss. An outdated length makes the mailbox look slightly fuller, which only matters if it
        // is small, senders are waiting for room, or the server is behind.
        if left.is_multiple_of(UPDATE_INTERVAL)
            || pressure & !NOT_PRESSURE != 0
            || (header.capacity as usize) < UPDATE_INTERVAL * UPDATE_INTERVAL
        {
            header.publish_batch_len(left);
        }
        if left == 0 && header.wake_on_push.load(Ordering::Relaxed) {
            // `recv_matching` set the flag while the batch still held messages. These are gone now,
            // so the next poll has to take the lock to wake senders and free memory.
            header.wake_on_push.store(false, Ordering::Relaxed);
        }
        if pressure & ROOM_WANTED != 0 {
            self.wake_senders_of_batch();
        }
    }

    fn release_held(&self, held: usize) {
        let header = &self.header;
        let locked = self.locked.lock();
        // The items that a stopping receiver has taken all at once were never counted.
        let taken = header.taken.load(Ordering::Relaxed) as usize;
        header.publish_batch_len(held.min(taken));
        let queued = locked.items.len();
        self.wake_senders(locked, queued);
    }

    #[cold]
    fn wake_senders_of_batch(&self) {
        let locked = self.locked.lock();
        let queued = locked.items.len();
        self.wake_senders(locked, queued);
    }
}

impl<Q: ?Sized> Shared<'_, Q> {
    /// Releases the lock, and wakes the senders that have room if `queued` items are in the queue.
    #[inline]
    pub(super) fn wake_senders(&self, mut locked: Guard<'_, Q>, queued: usize) {
        if locked.state.has_waiting_senders() {
            let _woken_when_dropped = self.header.take_senders(&mut locked.state, queued);
            drop(locked);
        }
    }
}

impl Header {
    /// Returns `true` if the queue is still empty and the next push wakes the task of `cx`. Takes
    /// no lock, and can return `false` for an empty queue.
    #[inline]
    pub(crate) fn is_still_empty(&self, cx: &Context<'_>) -> bool {
        let quiet = self.wake_on_push.load(Ordering::Relaxed) && self.is_task(cx);
        if quiet {
            self.last_kind.set_idle();
        }
        quiet
    }

    /// Returns `true` if the queue is still empty, and no control flag is set.
    #[inline]
    pub(crate) fn is_quiet(&self) -> bool {
        self.wake_on_push.load(Ordering::Relaxed) && self.control_flags() == 0
    }

    /// Publishes the number of items `left` in the batch, so that the reported length of the
    /// mailbox is exact.
    #[inline]
    pub(crate) fn publish_batch_len(&self, left: usize) {
        self.taken.store(saturating_u32(left), Ordering::Relaxed);
    }

    /// Reduces `encoded_bytes` by the size of an item that is about to be handled.
    #[inline]
    pub(crate) fn release(&self, taken: ItemRef<'_>) {
        if !matches!(taken, ItemRef::Message) {
            let size = saturating_u32(taken.encoded_size());
            if size > 0 {
                self.encoded_bytes.fetch_sub(size, Ordering::Relaxed);
            }
        }
    }

    #[inline]
    fn is_task(&self, cx: &Context<'_>) -> bool {
        let task = self.task.get();
        task.is_some_and(|task| task.will_wake(cx.waker()))
    }

    /// Records that the receiver has taken `count` items, and that its batch has `left` items now.
    #[inline]
    fn count_taken(&self, state: &mut State, count: usize, left: usize) {
        state.received += count as u64;
        self.publish_batch_len(left);
    }

    /// Makes the next push wake the task of `cx`. The batch still has `left` items.
    #[inline]
    fn sleep(&self, state: &mut State, left: usize, cx: &Context<'_>) {
        self.wake_on_push.store(true, Ordering::Relaxed);
        self.last_kind.set_idle();
        if !self.is_task(cx) {
            // Some combinators, such as `FuturesUnordered`, poll with a waker of their own.
            state.control().receiver = Some(cx.waker().clone());
        }
        self.publish_batch_len(left);
    }

    #[cold]
    fn take_senders(&self, state: &mut State, queued: usize) -> Wakers {
        let is_sealed = state.phase.is_sealed();
        let free = if is_sealed {
            usize::MAX
        } else {
            self.free_places(state, queued)
        };
        let extras = state.extras();
        let mut wakers = extras.claims.wake(free);
        if !extras.claims.is_room_wanted {
            self.pressure.fetch_and(!ROOM_WANTED, Ordering::Relaxed);
        }
        if is_sealed || self.wake_on_push.load(Ordering::Relaxed) {
            wakers.0.extend(extras.pool_worker.watcher.take());
        }
        wakers
    }

    /// Refuses all further items. The caller must drop the result after releasing the lock.
    #[inline]
    fn close(&self, state: &mut State) -> impl Sized + use<> {
        state.phase.advance(Phase::Closed);
        self.pressure.fetch_or(CLOSED, Ordering::Relaxed);
        let waiting = state.control.as_mut().map(|control| control.close());
        self.publish_batch_len(0);
        waiting
    }
}

#[cfg(all(test, not(noex_loom)))]
mod tests {
    use std::num::NonZeroUsize;
    use std::task::Waker;

    use super::*;

    /// Receives until the queue is empty, and returns the number of messages.
    fn drain(mailbox: &Mailbox<usize>, batch: &mut Batch<usize>) -> usize {
        let cx = Context::from_waker(Waker::noop());
        let mut count = 0;
        loop {
            let mut place = batch.pop_front();
            if place.is_some() {
                mailbox.as_any().update_batch_len(batch.len());
            } else if mailbox.header().is_still_empty(&cx)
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
        mailbox.as_any().bind_task(Waker::noop());
        let mut batch = Batch::new();
        let has_capacity_above = |batch: &Batch<usize>| {
            let kept = mailbox
                .locked
                .lock()
                .items
                .rest
                .has_capacity_above(KEPT_MAX);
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
        mailbox.as_any().bind_task(Waker::noop());
        let mut batch = Batch::new();
        for number in 0..KEPT_MAX {
            mailbox.push(number).unwrap();
        }
        drain(&mailbox, &mut batch);
        let has_capacity_above = |batch: &Batch<usize>| {
            let kept = mailbox.locked.lock().items.rest.has_capacity_above(0);
            kept || batch.has_capacity_above(0)
        };
        assert!(has_capacity_above(&batch), "a small buffer is kept");
        batch.shrink();
        mailbox.shrink();
        assert!(!has_capacity_above(&batch));
    }
}
