//! `Batch`: a queue of mailbox items that occupies one word while it is empty.

use std::collections::VecDeque;

use super::Incoming;
use super::incoming::ItemRef;
use crate::process::drop_contained;

/// Mailbox items in the order in which they arrived. Most processes never have more than one
/// message at a time, so the buffer is only allocated when it is needed.
///
/// The methods of `VecDeque` are large, and are compiled again for each type of messages. So rare
/// operations are built from those that push and pop one item.
pub(crate) struct Batch<M>(Option<Box<Queue<M>>>);

/// Senders update the length of one queue for each message, while the receiver updates that of
/// another. The alignment keeps the two out of the same cache line. `Padded` would take twice the
/// memory, and is no faster here.
#[repr(align(64))]
struct Queue<M> {
    items: VecDeque<Incoming<M>>,
}

impl<M> Queue<M> {
    #[cold]
    fn with_capacity(capacity: usize) -> Box<Self> {
        Box::new(Self {
            items: VecDeque::with_capacity(capacity),
        })
    }
}

/// A [`Batch`] with any type of messages.
pub(super) trait AnyBatch {
    fn len(&self) -> usize;
    fn view(&self, index: usize) -> Option<ItemRef<'_>>;
    /// Moves some of the last items to the front, in their order. `is_moved` has a flag for each of
    /// the last items. The time does not depend on the number of the others.
    fn move_to_front(&mut self, is_moved: &[bool]);
}

impl<M> Batch<M> {
    pub(crate) const fn new() -> Self {
        Self(None)
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        match &self.0 {
            Some(queue) => queue.items.len(),
            None => 0,
        }
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether the capacity of the buffer is larger than `kept` items.
    #[inline]
    pub(super) fn has_capacity_above(&self, kept: usize) -> bool {
        matches!(&self.0, Some(queue) if queue.items.capacity() > kept)
    }

    #[inline]
    fn queue(&mut self) -> &mut VecDeque<Incoming<M>> {
        match self.0 {
            Some(ref mut queue) => &mut queue.items,
            None => &mut self.0.insert(Queue::with_capacity(0)).items,
        }
    }

    pub(crate) fn push_back(&mut self, incoming: Incoming<M>) {
        self.queue().push_back(incoming);
    }

    pub(crate) fn push_front(&mut self, incoming: Incoming<M>) {
        self.queue().push_front(incoming);
    }

    /// Appends the item that `make` returns. It is built in place: `push_back` would build it
    /// elsewhere and move it, at twice the cost.
    #[inline]
    pub(super) fn push_with(&mut self, make: impl FnOnce() -> Incoming<M>) {
        self.queue().extend(std::iter::once_with(make));
    }

    #[inline]
    pub(crate) fn pop_front(&mut self) -> Option<Incoming<M>> {
        match &mut self.0 {
            Some(queue) => queue.items.pop_front(),
            None => None,
        }
    }

    /// Removes an item. Moves the items before it, which the search for it has passed too.
    pub(crate) fn remove(&mut self, index: usize) -> Option<Incoming<M>> {
        let mut earlier = Self::new();
        while earlier.len() < index
            && let Some(item) = self.pop_front()
        {
            earlier.push_front(item);
        }
        let removed = self.pop_front();
        while let Some(item) = earlier.pop_front() {
            self.push_front(item);
        }
        removed
    }

    /// Removes the first item that `is_wanted`, after the first `skipped` ones. Moves the items
    /// before or after it, whichever are fewer.
    pub(crate) fn remove_matching(
        &mut self,
        skipped: usize,
        is_wanted: impl FnMut(&Incoming<M>) -> bool,
    ) -> Option<Incoming<M>> {
        let queue = &mut self.0.as_mut()?.items;
        let index = queue.iter().skip(skipped).position(is_wanted)?;
        queue.remove(skipped + index)
    }

    /// Exchanges the items and the buffers of two batches.
    #[inline]
    pub(super) fn swap(&mut self, other: &mut Self) {
        let own = self.0.take();
        self.0 = other.0.take();
        other.0 = own;
    }

    pub(crate) fn get(&self, index: usize) -> Option<&Incoming<M>> {
        match &self.0 {
            Some(queue) => queue.items.get(index),
            None => None,
        }
    }

    /// Moves all items of `other` to the end of this batch.
    pub(super) fn append(&mut self, other: &mut Self) {
        while let Some(item) = other.pop_front() {
            self.push_back(item);
        }
    }

    /// Frees unused memory, unless more than half of the buffer is in use.
    pub(crate) fn shrink(&mut self) {
        let is_mostly_used = !self.is_empty() && !self.has_capacity_above(2 * self.len() - 1);
        if is_mostly_used {
            return;
        }
        let mut old = Self(self.0.take());
        if !old.is_empty() {
            self.0 = Some(Queue::with_capacity(old.len()));
            self.append(&mut old);
        }
    }

    /// Frees the buffer if it is empty and its capacity is larger than `kept` items.
    #[inline]
    pub(super) fn shrink_above(&mut self, kept: usize) {
        if self.has_capacity_above(kept) && self.is_empty() {
            self.0 = None;
        }
    }
}

impl<M> AnyBatch for Batch<M> {
    fn len(&self) -> usize {
        self.len()
    }

    fn view(&self, index: usize) -> Option<ItemRef<'_>> {
        ItemRef::of(self.get(index))
    }

    fn move_to_front(&mut self, mut is_moved: &[bool]) {
        let mut staying = Self::new();
        while let [earlier @ .., is_last_moved] = is_moved
            && let Some(item) = self.queue().pop_back()
        {
            if *is_last_moved {
                self.push_front(item);
            } else {
                staying.push_front(item);
            }
            is_moved = earlier;
        }
        self.append(&mut staying);
    }
}

impl<M> Drop for Batch<M> {
    #[inline]
    fn drop(&mut self) {
        while let Some(item) = self.pop_front() {
            drop_contained(item);
        }
    }
}

#[cfg(all(test, not(noex_loom)))]
mod tests {
    use super::*;

    fn batch_of(count: usize) -> Batch<usize> {
        let mut batch = Batch::new();
        for number in 0..count {
            batch.push_back(Incoming::Message(number));
        }
        batch
    }

    fn numbers(mut batch: Batch<usize>) -> Vec<usize> {
        let mut numbers = Vec::new();
        while let Some(Incoming::Message(number)) = batch.pop_front() {
            numbers.push(number);
        }
        numbers
    }

    #[test]
    fn removing_an_item_keeps_the_order_of_the_others() {
        let mut batch = batch_of(5);
        assert!(matches!(batch.remove(3), Some(Incoming::Message(3))));
        assert!(batch.remove(4).is_none());
        assert_eq!(numbers(batch), [0, 1, 2, 4]);
    }

    #[test]
    fn items_that_move_to_the_front_keep_their_order_and_so_do_the_others() {
        let mut batch = batch_of(6);
        batch.move_to_front(&[true, false, true, false]);
        assert_eq!(numbers(batch), [2, 4, 0, 1, 3, 5]);
    }

    #[test]
    fn shrinking_keeps_the_items_and_frees_the_rest() {
        let mut batch = batch_of(4);
        batch.pop_front();
        batch.pop_front();
        batch.shrink();
        assert!(!batch.has_capacity_above(2));
        assert_eq!(numbers(batch), [2, 3]);
    }
}
