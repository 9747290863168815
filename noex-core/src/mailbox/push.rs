//! The senders' side of a mailbox.

use std::sync::Arc;
use std::task::Context;

use bytes::Bytes;

use super::queue::{State, saturating_u32};
use super::{CAPACITY_DEFAULT, Incoming, Info, Mailbox, Overflow, PushError};
use crate::call::Inbound;
use crate::id::Creation;
use crate::process::{discard, drop_contained};
use crate::signal::Encoded;
use crate::sync::{MutexGuard, Ordering};

/// How many items are searched for an earlier wake-up. The search runs under the lock, so its time
/// must not grow with the mailbox.
const WAKE_UP_DISTANCE: usize = 64;

impl<M> Mailbox<M> {
    /// Queues a typed message. If the mailbox is full, its [`Overflow`] decides what happens.
    ///
    /// # Errors
    /// Returns the message in a [`PushError`] if the mailbox refused it or the process has ended.
    pub fn push(&self, message: M) -> Result<(), PushError<M>> {
        self.push_locked(self.state.lock(), message)
    }

    /// Like [`push`](Self::push), but builds the message in place instead of moving it there.
    /// `make` runs under the lock of the mailbox, so it must only build the message.
    ///
    /// # Errors
    /// Returns the message in a [`PushError`] if the mailbox refused it or the process has ended.
    #[inline]
    pub fn push_with(&self, make: impl FnOnce() -> M) -> Result<(), PushError<M>> {
        let mut state = self.state.lock();
        if state.sealed || !self.has_room(&state) {
            return self.push_locked(state, make());
        }
        let make = || Incoming::Message(make());
        if state.first.is_none() {
            state.first.get_or_insert_with(make);
        } else {
            state.rest.push_with(make);
        }
        self.announce(state);
        Ok(())
    }

    fn push_locked(
        &self,
        mut state: MutexGuard<'_, State<M>>,
        message: M,
    ) -> Result<(), PushError<M>> {
        if state.sealed {
            return Err(PushError::Closed(message));
        }
        if self.has_room(&state) || self.take_overdraft(&mut state) {
            self.enqueue(state, Incoming::Message(message));
            return Ok(());
        }
        match state.overflow {
            Overflow::Refuse => Err(PushError::Full(message)),
            Overflow::DropOldest => {
                self.push_dropping_oldest(state, Incoming::Message(message));
                Ok(())
            }
        }
    }

    /// Like [`push`](Self::push), but if the mailbox refuses the message, wakes the task of `cx`
    /// when there is room again.
    ///
    /// # Errors
    /// Returns the message in a [`PushError`] if the mailbox refused it or the process has ended.
    pub fn poll_push(&self, message: M, cx: &Context<'_>) -> Result<(), PushError<M>> {
        match self.push(message) {
            Err(PushError::Full(message)) => {
                let mut state = self.state.lock();
                if self.has_room(&state) || state.sealed {
                    drop(state);
                    return self.poll_push(message, cx);
                }
                state.control().wait_for_room(cx.waker());
                self.room_wanted.store(true, Ordering::Relaxed);
                Err(PushError::Full(message))
            }
            outcome => outcome,
        }
    }

    /// Like [`push`](Self::push), but exceeds the capacity instead of refusing the message.
    ///
    /// # Errors
    /// Returns the message in [`PushError::Closed`] if the process has ended.
    pub fn push_accepted(&self, message: M) -> Result<(), PushError<M>> {
        let message = match self.push(message) {
            Err(PushError::Full(message)) => message,
            outcome => return outcome,
        };
        let state = self.state.lock();
        if state.sealed {
            return Err(PushError::Closed(message));
        }
        self.enqueue(state, Incoming::Message(message));
        Ok(())
    }

    /// Returns `true` if a local message may exceed the capacity. Other nodes can keep a mailbox
    /// full, because messages with credit are always accepted. So that local senders are not
    /// starved, they may then queue up to `capacity` extra messages. This overdraft is renewed once
    /// the receiver has handled the messages that were queued when it began.
    #[cold]
    fn take_overdraft(&self, state: &mut State<M>) -> bool {
        if self.encoded_bytes.load(Ordering::Relaxed) == 0 || state.overflow != Overflow::Refuse {
            return false;
        }
        let handled = state.received - u64::from(self.taken.load(Ordering::Relaxed));
        let queued = self.waiting(state) as u64;
        let (until, count) = &mut state.control().extras().overdraft;
        if handled >= *until {
            *until = handled + queued;
            *count = 0;
        }
        *count = count.saturating_add(1);
        *count <= self.capacity
    }

    /// Queues a message from another node. A message that holds flow control credit, or was
    /// accepted before, ignores the limits on messages and bytes.
    pub(crate) fn push_encoded(
        &self,
        message: Box<Inbound>,
    ) -> Result<(), PushError<Box<Inbound>>> {
        let size = saturating_u32(message.size());
        if let Some(account) = message.account()
            && self.capacity as usize != CAPACITY_DEFAULT.get()
        {
            Arc::clone(account).set_capacity(self.capacity);
        }

        let state = self.state.lock();
        if state.sealed {
            return Err(PushError::Closed(message));
        }
        if message.protocol() == Encoded::WAKE_UP_PROTOCOL && has_wake_up(&state) {
            // One is enough. Further ones would take the room and the credit of other messages.
            drop(state);
            return Ok(());
        }
        if !message.is_accepted() && !self.has_room_for(&state, size) {
            return Err(PushError::Full(message));
        }

        self.encoded_bytes.fetch_add(size, Ordering::Relaxed);
        self.enqueue(state, Incoming::Encoded(message));
        Ok(())
    }

    /// Queues a flooded message, if the limits on messages and bytes allow it. Returns `false` if
    /// it was not queued.
    pub(crate) fn push_flood(&self, from: Creation, payload: Bytes) -> bool {
        let size = saturating_u32(payload.len());
        let state = self.state.lock();
        if state.closed || !self.has_room_for(&state, size) {
            return false;
        }
        self.encoded_bytes.fetch_add(size, Ordering::Relaxed);
        let info = Box::new(Info::Flood { from, payload });
        self.enqueue(state, Incoming::Info(info));
        true
    }

    /// Queues an item, even if the mailbox is full. Returns `false` if the process has ended.
    pub fn force_push(&self, item: Incoming<M>) -> bool {
        let size = saturating_u32(item.encoded_size());
        let state = self.state.lock();
        if state.closed {
            drop(state);
            drop_contained(item);
            return false;
        }
        self.encoded_bytes.fetch_add(size, Ordering::Relaxed);
        self.enqueue(state, item);
        true
    }

    /// Like [`force_push`](Self::force_push), for many items. The process must not have ended.
    #[doc(hidden)]
    pub fn force_extend(&self, mut items: impl Iterator<Item = Incoming<M>>) {
        let Some(first) = items.next() else { return };
        self.force_push(first);
        let mut state = self.state.lock();
        for item in items {
            let size = saturating_u32(item.encoded_size());
            self.encoded_bytes.fetch_add(size, Ordering::Relaxed);
            state.push_back(item);
        }
        self.wake(state);
    }

    pub(crate) fn push_info(&self, info: Info) -> bool {
        self.force_push(Incoming::Info(Box::new(info)))
    }

    /// Refuses further messages with [`PushError::Closed`]. The process still receives the messages
    /// that are queued, and any [`Info`].
    pub fn seal(&self) {
        let mut state = self.state.lock();
        state.sealed = true;
        self.wake_senders(state, usize::MAX);
    }

    /// Queues an item and wakes the process if it waits.
    #[inline]
    pub(super) fn enqueue(&self, mut state: MutexGuard<'_, State<M>>, item: Incoming<M>) {
        state.push_back(item);
        self.announce(state);
    }

    /// Counts a new item, and wakes the process if it waits. Releases the lock before that, so that the
    /// process doesn't have to wait for the lock.
    #[inline]
    fn announce(&self, mut state: MutexGuard<'_, State<M>>) {
        let waiting = saturating_u32(self.waiting(&state));
        // Skip writes that change nothing: the receiver reads the same cache line for each message.
        if waiting > state.high_water {
            state.high_water = waiting;
        }
        if self.wake_on_push.load(Ordering::Relaxed) {
            self.wake(state);
        }
    }

    /// Wakes the process after releasing the lock.
    #[inline]
    pub(super) fn wake(&self, mut state: MutexGuard<'_, State<M>>) {
        self.wake_on_push.store(false, Ordering::Relaxed);
        // Call both wakers: some combinators, such as `FuturesUnordered`, only poll a future if its
        // own waker was called.
        let receiver = match &mut state.control {
            Some(control) => control.receiver.take(),
            None => None,
        };
        drop(state);
        if let Some(task) = self.task.get() {
            task.wake_by_ref();
        }
        if let Some(receiver) = receiver {
            receiver.wake();
        }
    }

    /// Drops the oldest message in the queue, and queues `incoming`.
    #[cold]
    fn push_dropping_oldest(&self, mut state: MutexGuard<'_, State<M>>, incoming: Incoming<M>) {
        let oldest = state.remove_first(&mut |item| matches!(item, Incoming::Message(_)));
        if oldest.is_some() {
            state.push_back(incoming);
            self.drop_one(state, oldest);
        } else {
            // The queue holds no message that could be dropped instead.
            self.drop_one(state, Some(incoming));
        }
    }

    /// Counts and drops a message. Releases the lock first, because dropping a call wakes its
    /// caller.
    #[cold]
    fn drop_one(&self, mut state: MutexGuard<'_, State<M>>, dropped: Option<Incoming<M>>) {
        state.control().extras().dropped += 1;
        drop(state);
        discard(dropped);
    }
}

/// Returns `true` if one of the newest items is a wake-up.
#[cold]
fn has_wake_up<M>(state: &State<M>) -> bool {
    let end = 1 + state.rest.len();
    for index in end.saturating_sub(WAKE_UP_DISTANCE)..end {
        if let Some(Incoming::Encoded(inbound)) = state.get(index)
            && inbound.protocol() == Encoded::WAKE_UP_PROTOCOL
        {
            return true;
        }
    }
    false
}
