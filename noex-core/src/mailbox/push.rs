//! The senders' side of a mailbox.

use std::sync::Arc;
use std::task::Waker;

use bytes::Bytes;

use super::incoming::ItemRef;
use super::items::{AnyItems, Items};
use super::phase::Phase;
use super::shared::{CLAIMED, Guard, Header, STOP_QUEUED, Shared, State, saturating_u32};
use super::{
    AnyMailbox, CAPACITY_DEFAULT, Incoming, Info, Mailbox, Overflow, PushError, RoomClaim,
};
use crate::call::Inbound;
use crate::id::Creation;
use crate::inspect::MessageKind;
use crate::process::{discard, drop_contained, wake};
use crate::signal::Encoded;
use crate::sync::Ordering;

/// How many items are searched for an earlier wake-up. The search runs under the lock, so its time
/// must not grow with the mailbox.
const WAKE_UP_DISTANCE: usize = 64;

/// What a sender does if the mailbox would refuse its message.
#[derive(Clone, Copy)]
enum IfFull<'a> {
    Fail,
    /// Fails, and waits for its turn. It has a claim if it has waited before.
    Wait(Option<&'a RoomClaim>),
    Exceed,
}

/// What happens to a message from this node.
enum Admission {
    Queued,
    /// It is queued instead of the oldest message.
    Displacing,
    Full,
    Closed,
}

impl<M> Mailbox<M> {
    /// Queues a typed message. If the mailbox is full, its [`Overflow`] decides what happens. While
    /// calls or casts wait for room, the last free place is kept for them.
    ///
    /// # Errors
    /// Returns the message in a [`PushError`] if the mailbox refused it or the process has exited.
    pub fn push(&self, message: M) -> Result<(), PushError<M>> {
        self.push_as(MessageKind::Message, message)
    }

    /// Like [`push`](Self::push), for a call or a cast. A server that is stopping refuses a cast.
    ///
    /// # Errors
    /// Returns the message in a [`PushError`] if the mailbox refused it or the process has exited.
    #[doc(hidden)]
    pub fn push_as(&self, kind: MessageKind, message: M) -> Result<(), PushError<M>> {
        self.push_locked(self.locked.lock(), kind, message, IfFull::Fail)
    }

    /// Like [`push_as`](Self::push_as), but builds the message in place instead of moving it there.
    /// `make` runs under the lock of the mailbox, so it must only build the message.
    ///
    /// # Errors
    /// Returns the message in a [`PushError`] if the mailbox refused it or the process has exited.
    #[doc(hidden)]
    #[inline]
    pub fn push_with(
        &self,
        kind: MessageKind,
        make: impl FnOnce() -> M,
    ) -> Result<(), PushError<M>> {
        // Without optimization the message is moved anyway, and the code for it would be large.
        if cfg!(debug_assertions) {
            self.push_as(kind, make())
        } else {
            self.push_in_place(kind, make)
        }
    }

    /// Like [`push_as`](Self::push_as), for a sender that can wait. It leaves room for the senders that
    /// have waited longer.
    ///
    /// # Errors
    /// Returns the message in a [`PushError`] if it has to wait or the process has exited.
    #[doc(hidden)]
    pub fn push_in_turn(
        &self,
        kind: MessageKind,
        message: M,
        claim: Option<&RoomClaim>,
    ) -> Result<(), PushError<M>> {
        self.push_locked(self.locked.lock(), kind, message, IfFull::Wait(claim))
    }

    /// Like [`push`](Self::push), but exceeds the capacity instead of refusing the message.
    ///
    /// # Errors
    /// Returns the message in [`PushError::Closed`] if the process has exited.
    pub fn push_accepted(&self, message: M) -> Result<(), PushError<M>> {
        self.push_locked(
            self.locked.lock(),
            MessageKind::Message,
            message,
            IfFull::Exceed,
        )
    }

    /// Queues an item, even if the mailbox is full. Returns `false` if the process has exited.
    pub fn force_push(&self, item: Incoming<M>) -> bool {
        let mut locked = self.locked.lock();
        if locked.state.phase.is_closed() {
            drop(locked);
            drop_contained(item);
            return false;
        }
        self.header.charge(item.view());
        locked.items.push_back(item);
        self.shared().announce(locked);
        true
    }

    /// Like [`force_push`](Self::force_push), for many items. The process must not have ended.
    #[doc(hidden)]
    pub fn force_extend(&self, mut items: impl Iterator<Item = Incoming<M>>) {
        let Some(first) = items.next() else { return };
        self.force_push(first);
        let mut locked = self.locked.lock();
        for item in items {
            self.header.charge(item.view());
            locked.items.push_back(item);
        }
        self.shared().wake(locked);
    }

    /// Refuses further messages with [`PushError::Closed`]. The process still receives the messages
    /// that are queued, and any [`Info`].
    pub fn seal(&self) {
        self.as_any().seal();
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn push_in_place(
        &self,
        kind: MessageKind,
        make: impl FnOnce() -> M,
    ) -> Result<(), PushError<M>> {
        let mut locked = self.locked.lock();
        let header = &self.header;
        if locked.state.phase.is_sealed()
            || locked.state.restart().is_some()
            || !header.has_room(locked.items.len())
            || header.pressure.load(Ordering::Relaxed) & (CLAIMED | STOP_QUEUED) != 0
        {
            return self.push_locked(locked, kind, make(), IfFull::Fail);
        }
        let make = || Incoming::Message(make());
        if locked.items.first.is_none() {
            locked.items.first.get_or_insert_with(make);
        } else {
            locked.items.rest.push_with(make);
        }
        self.shared().announce(locked);
        Ok(())
    }

    fn push_locked(
        &self,
        mut locked: Guard<'_, Items<M>>,
        kind: MessageKind,
        message: M,
        if_full: IfFull<'_>,
    ) -> Result<(), PushError<M>> {
        let queued = locked.items.len();
        match self.header.admit(&mut locked.state, kind, queued, if_full) {
            Admission::Queued => {
                self.header.note_sender(&mut locked.state, queued);
                locked.items.push_back(Incoming::Message(message));
                self.shared().announce(locked);
            }
            Admission::Displacing => push_dropping_oldest(locked, Incoming::Message(message)),
            Admission::Full => return Err(PushError::Full(message)),
            Admission::Closed => return Err(PushError::Closed(message)),
        }
        Ok(())
    }
}

impl AnyMailbox<'_> {
    /// Queues a message from another node. A message that holds flow control credit, or was
    /// accepted before, ignores the limits on messages and bytes. For others, the capacity counts as
    /// at least `capacity_min`.
    pub(crate) fn push_encoded(
        &self,
        message: Box<Inbound>,
        capacity_min: usize,
    ) -> Result<(), PushError<Box<Inbound>>> {
        let header = &self.header;
        let size = saturating_u32(message.size());
        header.report_capacity(&message);

        let mut locked = self.locked.lock();
        if locked.state.phase.is_sealed()
            || (message.is_call() && header.refuses_calls(&mut locked.state))
        {
            return Err(PushError::Closed(message));
        }
        if message.protocol() == Encoded::WAKE_UP_PROTOCOL && has_wake_up(&locked.items) {
            // One is enough. Further ones would take the room and the credit of other messages.
            drop(locked);
            return Ok(());
        }
        if !message.is_accepted() && !header.has_room_for(locked.items.len(), size, capacity_min) {
            return Err(PushError::Full(message));
        }

        header.encoded_bytes.fetch_add(size, Ordering::Relaxed);
        locked.items.push_encoded(message);
        self.announce(locked);
        Ok(())
    }

    /// Like [`push_encoded`](Self::push_encoded) for each of the `casts`, which hold credit and are
    /// no wake-ups. Takes the lock only once. Takes none of them if the mailbox is sealed.
    #[expect(clippy::vec_box, reason = "the mailbox keeps the boxes")]
    pub(crate) fn push_casts(&self, casts: &mut Vec<Box<Inbound>>) {
        let header = &self.header;
        let mut size = 0;
        for cast in &*casts {
            header.report_capacity(cast);
            size += cast.size();
        }

        let mut locked = self.locked.lock();
        if locked.state.phase.is_sealed() {
            return;
        }
        header
            .encoded_bytes
            .fetch_add(saturating_u32(size), Ordering::Relaxed);
        for cast in casts.drain(..) {
            locked.items.push_encoded(cast);
        }
        self.announce(locked);
    }

    /// Queues a flooded message, if the limits on messages and bytes allow it. Returns `false` if
    /// it was not queued.
    pub(crate) fn push_flood(&self, from: Creation, payload: Bytes) -> bool {
        let size = saturating_u32(payload.len());
        let locked = self.locked.lock();
        if locked.state.phase.is_closed() || !self.header.has_room_for(locked.items.len(), size, 0)
        {
            return false;
        }
        self.enqueue_info(locked, Box::new(Info::Flood { from, payload }));
        true
    }

    /// Queues `info`, even if the mailbox is full. Returns `false` if the process has ended.
    pub(crate) fn push_info(&self, info: Info) -> bool {
        let info = Box::new(info);
        let locked = self.locked.lock();
        if locked.state.phase.is_closed() {
            drop(locked);
            drop_contained(info);
            return false;
        }
        self.enqueue_info(locked, info);
        true
    }

    /// Queues a message that was in the mailbox of an earlier process, so no limit applies again.
    pub(crate) fn inherit_encoded(&self, message: Box<Inbound>) {
        let mut locked = self.locked.lock();
        self.header.charge(ItemRef::Encoded(&message));
        locked.items.push_encoded(message);
        self.announce(locked);
    }

    /// Refuses further messages. Returns the number of items in the queue.
    pub(crate) fn seal(&self) -> usize {
        let mut locked = self.locked.lock();
        locked.state.phase.advance(Phase::Sealed);
        let queued = locked.items.len();
        self.wake_senders(locked, queued);
        queued
    }
}

impl<Q: AnyItems + ?Sized> Shared<'_, Q> {
    /// Queues `info` and wakes the process if it waits.
    pub(super) fn enqueue_info(&self, mut locked: Guard<'_, Q>, info: Box<Info>) {
        self.header.charge(ItemRef::Info(&info));
        if ItemRef::Info(&info).is_stop() {
            let pressure = &self.header.pressure;
            pressure.fetch_or(STOP_QUEUED, Ordering::Relaxed);
        }
        locked.items.push_info(info);
        self.announce(locked);
    }

    /// Counts a new item, and wakes the process if it waits.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn announce(&self, mut locked: Guard<'_, Q>) {
        let queued = locked.items.len();
        if self.header.count_pushed(&mut locked.state, queued) {
            self.wake(locked);
        }
    }

    /// Wakes the process. Releases the lock first, so that the process doesn't have to wait for it.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn wake(&self, mut locked: Guard<'_, Q>) {
        let receiver = self.header.end_sleep(&mut locked.state);
        drop(locked);
        self.header.wake(receiver);
    }
}

impl Header {
    /// Decides what happens to a message from this node that finds `queued` items in the queue.
    #[inline]
    fn admit(
        &self,
        state: &mut State,
        kind: MessageKind,
        queued: usize,
        if_full: IfFull<'_>,
    ) -> Admission {
        if state.phase.is_sealed() || (kind == MessageKind::Call && self.refuses_calls(state)) {
            return Admission::Closed;
        }
        if self.is_stop_queued() && kind == MessageKind::Cast && self.refuses_late_cast(state) {
            return Admission::Closed;
        }
        let to_leave = match if_full {
            IfFull::Fail => self.claimed_places(state),
            IfFull::Wait(claim) => self.senders_ahead(state, queued, claim),
            IfFull::Exceed => 0,
        };
        if self.has_room(queued + to_leave) {
            Admission::Queued
        } else {
            self.admit_to_full(state, queued, to_leave, if_full)
        }
    }

    #[cold]
    fn admit_to_full(
        &self,
        state: &mut State,
        queued: usize,
        to_leave: usize,
        if_full: IfFull<'_>,
    ) -> Admission {
        if state.overflow == Overflow::DropOldest {
            state.extras().dropped += 1;
            return Admission::Displacing;
        }
        if self.has_room_for_start(state, queued) || self.take_overdraft(state, queued, to_leave) {
            return Admission::Queued;
        }
        match if_full {
            IfFull::Fail | IfFull::Wait(_) => Admission::Full,
            IfFull::Exceed => Admission::Queued,
        }
    }

    /// Returns how many local messages the mailbox accepts if `queued` items are in the queue.
    pub(super) fn free_places(&self, state: &State, queued: usize) -> usize {
        let room = (self.capacity as usize).saturating_sub(self.waiting(queued));
        room.max(self.overdraft_left(state))
    }

    /// Returns `true` if a local message may exceed the capacity. Other nodes can keep a mailbox
    /// full, because messages with credit are always accepted. So that local senders are not
    /// starved, they may then queue up to `capacity` extra messages. This overdraft is renewed once
    /// the receiver has handled the messages that were queued when it began.
    fn take_overdraft(&self, state: &mut State, queued: usize, to_leave: usize) -> bool {
        if self.overdraft_left(state) <= to_leave {
            return false;
        }
        let handled = self.handled(state);
        let waiting = self.waiting(queued) as u64;
        let (until, count) = &mut state.extras().overdraft;
        if handled >= *until {
            *until = handled + waiting;
            *count = 0;
        }
        *count += 1;
        true
    }

    fn overdraft_left(&self, state: &State) -> usize {
        if self.encoded_bytes.load(Ordering::Relaxed) == 0 {
            return 0;
        }
        let used = match state.existing_extras().map(|extras| extras.overdraft) {
            Some((until, count)) if self.handled(state) < until => count,
            Some(_) | None => 0,
        };
        (self.capacity - used) as usize
    }

    /// Tells the node that has sent `message` the capacity, unless that is the default.
    #[inline]
    fn report_capacity(&self, message: &Inbound) {
        if let Some(account) = message.account()
            && self.capacity as usize != CAPACITY_DEFAULT.get()
        {
            Arc::clone(account).set_capacity(self.capacity);
        }
    }

    /// Increases `encoded_bytes` by the size of an item that is about to be queued.
    pub(super) fn charge(&self, item: ItemRef<'_>) {
        let size = saturating_u32(item.encoded_size());
        if size > 0 {
            self.encoded_bytes.fetch_add(size, Ordering::Relaxed);
        }
    }

    /// Records that the queue has grown to `queued` items. Returns `true` if the process must be
    /// woken.
    #[inline]
    fn count_pushed(&self, state: &mut State, queued: usize) -> bool {
        let waiting = saturating_u32(self.waiting(queued));
        // Skip writes that change nothing: the receiver reads the same cache line for each message.
        if waiting > state.high_water {
            state.high_water = waiting;
        }
        self.wake_on_push.load(Ordering::Relaxed)
    }

    /// Records that the process no longer waits. Returns the waker of the receiver, if it has one
    /// of its own.
    #[inline]
    fn end_sleep(&self, state: &mut State) -> Option<Waker> {
        self.wake_on_push.store(false, Ordering::Relaxed);
        state.control.as_mut()?.receiver.take()
    }

    /// Wakes the task and the `receiver`: some combinators, such as `FuturesUnordered`, only poll a
    /// future if its own waker was called.
    #[inline]
    fn wake(&self, receiver: Option<Waker>) {
        if let Some(task) = self.task.get() {
            task.wake_by_ref();
        }
        if let Some(receiver) = receiver {
            wake(receiver);
        }
    }
}

/// Drops the oldest message in the queue, and queues `incoming`. If the queue holds no message,
/// drops `incoming` instead.
#[cold]
fn push_dropping_oldest<M>(mut locked: Guard<'_, Items<M>>, incoming: Incoming<M>) {
    let items = &mut locked.items;
    let dropped = match items.remove_first(&mut |item| matches!(item, Incoming::Message(_))) {
        Some(oldest) => {
            items.push_back(incoming);
            oldest
        }
        None => incoming,
    };
    // Release the lock first, because dropping a call wakes its caller.
    drop(locked);
    discard(dropped);
}

/// Returns `true` if one of the newest items is a wake-up.
#[cold]
fn has_wake_up(items: &dyn AnyItems) -> bool {
    let end = items.len();
    for index in end.saturating_sub(WAKE_UP_DISTANCE)..end {
        if let Some(ItemRef::Encoded(inbound)) = items.view(index)
            && inbound.protocol() == Encoded::WAKE_UP_PROTOCOL
        {
            return true;
        }
    }
    false
}

#[cfg(all(test, not(noex_loom)))]
mod tests {
    use std::num::NonZeroUsize;

    use super::*;

    #[test]
    fn messages_that_are_built_in_place_keep_their_order_and_the_limits() {
        let mailbox = Mailbox::new(NonZeroUsize::new(3).unwrap(), Overflow::Refuse);
        for number in 0..3 {
            mailbox
                .push_in_place(MessageKind::Message, || number)
                .unwrap();
        }
        assert_eq!(mailbox.high_water(), 3);
        let refused = mailbox.push_in_place(MessageKind::Message, || 3);
        assert!(matches!(refused, Err(PushError::Full(3))));
        for number in 0..3 {
            let taken = mailbox.take_first(|_| true);
            assert!(matches!(taken, Some(Incoming::Message(taken)) if taken == number));
        }
        mailbox.seal();
        let refused = mailbox.push_in_place(MessageKind::Message, || 4);
        assert!(matches!(refused, Err(PushError::Closed(4))));
    }
}
