//! `RoomClaim`: the place of a sender among those that wait for room in a mailbox.
//!
//! A waiting sender is woken when there is room, and queues its message a moment later. In that
//! moment, other senders that can wait leave it a place. Casts don't wait, and only leave the last
//! free place, which keeps a steady stream of them from taking each one.

use std::sync::{Arc, Weak};
use std::task::Waker;
use std::time::Duration;

use tokio::time::sleep;

use super::control::Wakers;
use super::senders::{Number, Senders};
use super::shared::{CLAIMED, Header, ROOM_WANTED, State, saturating_u32};
use super::{AnyMailbox, Overflow};
use crate::node::{LocalNode, WeakNode};
use crate::process::is_mailbox_of_current_process;
use crate::sync::{Mutex, Ordering};
use crate::task;

/// A woken sender keeps its place for at least this long. A future can stop being polled without
/// being dropped, and must not close the mailbox to everyone else.
const PATIENCE: Duration = Duration::from_millis(10);

/// Each waiting sender adds this to the patience, so that waking all of them takes a small share of
/// the time.
const PATIENCE_PER_SENDER: Duration = Duration::from_micros(5);

/// A claim on room in a mailbox. While a claim exists, senders that don't wait leave one slot for
/// senders that do: the last free slot, or the last slot of the overdraft.
#[derive(Debug)]
pub struct RoomClaim {
    queue: Arc<Mutex<Queue>>,
    number: Number,
}

/// What the claims of one mailbox share. It has a lock of its own, so that a claim can be dropped
/// without its mailbox. That lock is taken after the mailbox's.
#[derive(Debug, Default)]
struct Queue {
    senders: Senders,
    /// Whether a task runs [`end_stalls`].
    is_watched: bool,
    /// The node that runs this task.
    node: Option<WeakNode>,
}

/// The mailbox's side of its claims.
#[derive(Debug, Default)]
pub(super) struct Claims {
    queue: Option<Arc<Mutex<Queue>>>,
    /// A copy of the flag [`ROOM_WANTED`]. It can stay set after the last sender has left.
    pub(super) is_room_wanted: bool,
}

impl Drop for RoomClaim {
    fn drop(&mut self) {
        let (_own, next) = self.queue.lock().senders.leave(self.number);
        drop(Wakers(next));
    }
}

impl Claims {
    /// Returns the senders to wake if the mailbox has this many `free` places.
    pub(super) fn wake(&mut self, free: usize) -> Wakers {
        let Some(shared) = &self.queue else {
            return Wakers(Vec::new());
        };
        let mut queue = shared.lock();
        let wakers = queue.senders.wake(free);
        self.is_room_wanted = queue.senders.asleep() > 0;

        if queue.senders.can_stall()
            && !queue.is_watched
            && let Some(node) = queue.node.as_ref().and_then(WeakNode::upgrade)
        {
            queue.is_watched = true;
            // Only a waker can panic there, and `Wakers` catches that.
            task::spawn(&node, end_stalls(Arc::downgrade(shared)));
        }
        Wakers(wakers)
    }

    /// Returns the number of senders that wait for their turn.
    pub(super) fn asleep(&self) -> usize {
        match &self.queue {
            Some(queue) if self.is_room_wanted => queue.lock().senders.asleep(),
            Some(_) | None => 0,
        }
    }

    fn new_claim(&mut self) -> RoomClaim {
        let queue = Arc::clone(self.queue.get_or_insert_default());
        let number = queue.lock().senders.next_number();
        RoomClaim { queue, number }
    }

    fn owns(&self, claim: &RoomClaim) -> bool {
        matches!(&self.queue, Some(queue) if Arc::ptr_eq(queue, &claim.queue))
    }

    fn exist(&self) -> bool {
        matches!(&self.queue, Some(queue) if Arc::strong_count(queue) > 1)
    }
}

/// Checks that the woken senders come, for as long as others wait behind them.
async fn end_stalls(queue: Weak<Mutex<Queue>>) {
    let mut patience = PATIENCE;
    loop {
        sleep(patience).await;
        let Some(shared) = queue.upgrade() else {
            return;
        };
        let mut queue = shared.lock();
        let _woken_when_dropped = Wakers(queue.senders.release_if_stalled());
        let can_stall = queue.senders.can_stall();
        queue.is_watched = can_stall;
        patience = PATIENCE + PATIENCE_PER_SENDER * saturating_u32(queue.senders.len());
        drop(queue);
        if !can_stall {
            return;
        }
    }
}

impl AnyMailbox<'_> {
    /// Wakes `sender` when it is its turn to queue a message that was just refused. Only the loom
    /// models have no `node`.
    pub(crate) fn wait_for_room(
        &self,
        claim: &mut Option<RoomClaim>,
        sender: &Waker,
        node: Option<&LocalNode>,
    ) {
        let mut locked = self.locked.lock();
        let _dropped_after_the_lock =
            self.header
                .add_sender(&mut locked.state, claim, sender, node);
        // There may be room by now.
        let queued = locked.items.len();
        self.wake_senders(locked, queued);
    }

    pub(super) fn claim_room(&self) -> RoomClaim {
        let mut locked = self.locked.lock();
        self.header.pressure.fetch_or(CLAIMED, Ordering::Relaxed);
        locked.state.extras().claims.new_claim()
    }

    pub(super) fn is_last_place_claimed(&self) -> bool {
        if !self.header.may_be_claimed() {
            return false;
        }
        let locked = self.locked.lock();
        self.header.claims_apply(&locked.state) && !self.header.has_room(locked.items.len() + 1)
    }
}

impl Header {
    /// Returns `false` if there is no claim. It can return `true` after the last one was dropped.
    #[inline]
    pub(super) fn may_be_claimed(&self) -> bool {
        self.pressure.load(Ordering::Relaxed) & CLAIMED != 0
    }

    /// Returns the number of places that a sender must leave empty if it does not wait: 0 or 1.
    #[inline]
    pub(super) fn claimed_places(&self, state: &State) -> usize {
        usize::from(self.may_be_claimed() && self.claims_apply(state))
    }

    /// Returns the number of places that a sender must leave empty if it can wait, and finds `queued`
    /// items in the queue. With a `claim`, the sender uses up its turn.
    pub(super) fn senders_ahead(
        &self,
        state: &State,
        queued: usize,
        claim: Option<&RoomClaim>,
    ) -> usize {
        if !self.may_be_claimed() || !self.update_claimed(state) {
            return 0;
        }
        let Some(claims) = state.existing_extras().map(|extras| &extras.claims) else {
            return 0;
        };
        let ahead = match (claim, &claims.queue) {
            (Some(claim), _) if claims.owns(claim) => {
                claim.queue.lock().senders.take_turn(claim.number)
            }
            // With room for every claim, the second lock is not needed.
            (_, Some(queue)) if self.has_room(queued + Arc::strong_count(queue)) => return 0,
            (_, Some(queue)) => queue.lock().senders.len(),
            (_, None) => 0,
        };
        if self.is_exempt(state) { 0 } else { ahead }
    }

    /// Makes `sender` wait for its turn. The caller must drop the result after releasing the lock.
    pub(super) fn add_sender(
        &self,
        state: &mut State,
        claim: &mut Option<RoomClaim>,
        sender: &Waker,
        node: Option<&LocalNode>,
    ) -> impl Sized + use<> {
        let claims = &mut state.extras().claims;
        let for_other_mailbox = claim.take_if(|claim| !claims.owns(claim));
        let claim = claim.get_or_insert_with(|| claims.new_claim());
        claims.is_room_wanted = true;
        self.pressure
            .fetch_or(CLAIMED | ROOM_WANTED, Ordering::Relaxed);

        let mut queue = claim.queue.lock();
        if queue.node.is_none() {
            queue.node = node.map(LocalNode::downgrade);
        }
        let previous = queue.senders.sleep(claim.number, sender.clone());
        (for_other_mailbox, previous)
    }

    /// Returns `true` if the running code must respect a claim, although it does not wait.
    #[cold]
    fn claims_apply(&self, state: &State) -> bool {
        // The holder of a claim may not be polled any more, and must not close an idle mailbox.
        let is_idle = self.is_receiver_waiting();
        self.update_claimed(state) && !is_idle && !self.is_exempt(state)
    }

    /// Returns `true` if the running code need not leave room to others.
    fn is_exempt(&self, state: &State) -> bool {
        // A server that drives itself with casts needs the place of the message that it handles.
        let is_own = is_mailbox_of_current_process(std::ptr::from_ref(self).addr());
        is_own || state.overflow != Overflow::Refuse
    }

    /// Returns `true` if a claim exists. Otherwise clears the flag, which a dropped claim can't do.
    fn update_claimed(&self, state: &State) -> bool {
        let extras = state.existing_extras();
        let is_claimed = extras.is_some_and(|extras| extras.claims.exist());
        if !is_claimed {
            self.pressure.fetch_and(!CLAIMED, Ordering::Relaxed);
        }
        is_claimed
    }
}
