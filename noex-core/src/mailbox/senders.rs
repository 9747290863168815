//! Pure: `Senders`, the tasks that wait for room in a mailbox.

use std::collections::VecDeque;
use std::task::Waker;

use crate::sorted::SortedSet;

/// The wakers of the waiting senders, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Senders {
    wakers: VecDeque<Waker>,
    /// The data addresses of the wakers. An overloaded server can have tens of thousands of senders,
    /// and a new one must not be compared with each of them.
    addresses: SortedSet<usize>,
}

impl Senders {
    /// Adds a sender, unless it already waits.
    pub(super) fn add(&mut self, sender: &Waker) {
        if self.position(sender).is_none() {
            self.addresses.insert(sender.data().addr());
            self.wakers.push_back(sender.clone());
        }
    }

    /// Removes a sender. The search is short for one that has timed out, because it is the oldest.
    pub(super) fn remove(&mut self, sender: &Waker) -> Option<Waker> {
        let index = self.position(sender)?;
        self.addresses.remove(&sender.data().addr());
        self.wakers.remove(index)
    }

    /// Removes the first `count` senders.
    pub(super) fn take(&mut self, count: usize) -> Vec<Waker> {
        let taken = Vec::from_iter(self.wakers.drain(..count.min(self.wakers.len())));
        for waker in &taken {
            self.addresses.remove(&waker.data().addr());
        }
        taken
    }

    pub(super) fn len(&self) -> usize {
        self.wakers.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.wakers.is_empty()
    }

    fn position(&self, sender: &Waker) -> Option<usize> {
        if !self.addresses.contains(&sender.data().addr()) {
            return None;
        }
        self.wakers.iter().position(|waker| waker.will_wake(sender))
    }
}
