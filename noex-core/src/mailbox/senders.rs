//! Pure: `Senders`, the order in which the senders that wait for room in a mailbox get it.
//!
//! ```text
//! asleep ──► woken ──► queues its message, or is cancelled
//!    ▲         │
//!    └─────────┘ finds no room, and keeps its number
//! ```
//!
//! If a woken sender does not come, all senders are *released*. A released sender is in neither
//! state, and may take any free place.
//!
//! A woken sender queues its message itself, so that a cancelled `cast_wait` is never sent. The
//! release is for a future that is kept but not polled, such as one in a `buffered` stream, which
//! would otherwise close a small mailbox to all other senders.

use std::task::Waker;

use crate::sorted::SortedMap;

/// Identifies a sender. The lowest number has waited longest.
pub(super) type Number = u64;

/// The senders that wait for room in one mailbox. Each woken sender has one free place reserved.
#[derive(Debug, Default)]
pub(super) struct Senders {
    next: Number,
    asleep: SortedMap<Number, Waker>,
    /// The value is `true` if the sender was already woken at the last check.
    woken: SortedMap<Number, bool>,
}

impl Senders {
    pub(super) const fn next_number(&mut self) -> Number {
        self.next += 1;
        self.next
    }

    /// Makes a sender wait for its turn. Returns its previous waker.
    pub(super) fn sleep(&mut self, sender: Number, waker: Waker) -> Option<Waker> {
        self.woken.remove(&sender);
        self.asleep.insert(sender, waker)
    }

    /// Records that a sender tries to queue its message, which ends its reservation. Returns the
    /// number of free places that it must leave to others.
    pub(super) fn take_turn(&mut self, sender: Number) -> usize {
        if self.asleep.contains_key(&sender) {
            return self.len() - 1;
        }
        self.woken.remove(&sender);
        0
    }

    /// Removes a sender. Returns its own waker, and that of the sender which inherits its place.
    pub(super) fn leave(&mut self, sender: Number) -> (Option<Waker>, Vec<Waker>) {
        let reserved = self.woken.len();
        self.woken.remove(&sender);
        (self.asleep.remove(&sender), self.wake(reserved))
    }

    /// Returns the senders to wake if the mailbox has this many `free` places.
    pub(super) fn wake(&mut self, free: usize) -> Vec<Waker> {
        let mut wakers = Vec::new();
        while self.woken.len() < free
            && let Some((sender, waker)) = self.asleep.pop_first()
        {
            self.woken.insert(sender, false);
            wakers.push(waker);
        }
        wakers
    }

    /// Releases all senders if a woken one has not come since the previous check, and returns those
    /// to wake. The senders that are still polled then wait again in their order, without the others.
    pub(super) fn release_if_stalled(&mut self) -> Vec<Waker> {
        let mut is_stalled = false;
        for was_woken in self.woken.values_mut() {
            is_stalled |= std::mem::replace(was_woken, true);
        }
        if !is_stalled {
            return Vec::new();
        }
        self.woken.clear();
        std::mem::take(&mut self.asleep).into_values().collect()
    }

    /// Whether a sender that is woken but never comes would block others.
    pub(super) const fn can_stall(&self) -> bool {
        !self.woken.is_empty() && !self.asleep.is_empty()
    }

    pub(super) const fn asleep(&self) -> usize {
        self.asleep.len()
    }

    pub(super) const fn len(&self) -> usize {
        self.asleep.len() + self.woken.len()
    }
}

#[cfg(all(test, not(noex_loom)))]
mod tests {
    use super::*;

    fn senders(count: usize) -> Senders {
        let mut senders = Senders::default();
        for _ in 0..count {
            let sender = senders.next_number();
            senders.sleep(sender, Waker::noop().clone());
        }
        senders
    }

    fn woken(senders: &Senders) -> Vec<Number> {
        senders.woken.keys().copied().collect()
    }

    #[test]
    fn each_free_place_wakes_one_sender_once() {
        let mut senders = senders(5);
        assert_eq!(senders.wake(2).len(), 2);
        assert_eq!(senders.wake(2).len(), 0);
        assert_eq!(woken(&senders), [1, 2]);
        assert_eq!(senders.take_turn(2), 0);
        assert_eq!(senders.take_turn(3), 3);
    }

    #[test]
    fn a_sender_that_finds_no_room_stays_the_first() {
        let mut senders = senders(3);
        senders.wake(1);
        senders.take_turn(1);
        senders.sleep(1, Waker::noop().clone());
        senders.wake(1);
        assert_eq!(woken(&senders), [1]);
    }

    #[test]
    fn only_a_woken_sender_passes_a_place_on_when_it_leaves() {
        let mut senders = senders(4);
        senders.wake(1);
        assert_eq!(senders.leave(2).1.len(), 0);
        assert_eq!(senders.leave(1).1.len(), 1);
        assert_eq!(woken(&senders), [3]);
    }

    #[test]
    fn all_senders_are_released_if_one_has_not_come_at_the_second_check() {
        let mut senders = senders(4);
        senders.wake(1);
        assert_eq!(senders.release_if_stalled().len(), 0);
        assert_eq!(senders.release_if_stalled().len(), 3);
        assert_eq!(senders.len(), 0);
        assert_eq!(senders.take_turn(1), 0);
    }
}
