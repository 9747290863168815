//! `Batch`: a queue of mailbox items that occupies one word while it is empty.

use std::collections::VecDeque;

use super::Incoming;
use crate::process::drop_contained;

/// Mailbox items in the order in which they arrived. Most processes never have more than one
/// message at a time, so the buffer is only allocated when it is needed.
#[expect(
    clippy::box_collection,
    reason = "an empty batch takes one word instead of four"
)]
pub(crate) struct Batch<M>(Option<Box<VecDeque<Incoming<M>>>>);

impl<M> Batch<M> {
    pub(crate) const fn new() -> Self {
        Self(None)
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        match &self.0 {
            Some(queue) => queue.len(),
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
        matches!(&self.0, Some(queue) if queue.capacity() > kept)
    }

    #[inline]
    pub(super) fn queue(&mut self) -> &mut VecDeque<Incoming<M>> {
        self.0.get_or_insert_default()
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
        self.0.as_mut()?.pop_front()
    }

    pub(crate) fn remove(&mut self, index: usize) -> Option<Incoming<M>> {
        self.0.as_mut()?.remove(index)
    }

    pub(crate) fn get(&self, index: usize) -> Option<&Incoming<M>> {
        match &self.0 {
            Some(queue) => queue.get(index),
            None => None,
        }
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &Incoming<M>> {
        self.0.iter().flat_map(|queue| queue.iter())
    }

    /// Moves all items of `other` to the end of this batch.
    pub(super) fn append(&mut self, other: &mut Self) {
        if let Some(other) = &mut other.0 {
            self.queue().append(other);
        }
    }

    /// Frees unused memory.
    pub(crate) fn shrink(&mut self) {
        match &mut self.0 {
            Some(queue) if !queue.is_empty() => queue.shrink_to_fit(),
            empty => *empty = None,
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

impl<M> Drop for Batch<M> {
    #[inline]
    fn drop(&mut self) {
        while let Some(item) = self.pop_front() {
            drop_contained(item);
        }
    }
}
