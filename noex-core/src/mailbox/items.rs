//! `Items`: the items of a mailbox that its receiver has not taken yet.

use std::mem;

use super::incoming::ItemRef;
use super::{Batch, Incoming, Info};
use crate::call::Inbound;
use crate::process::drop_contained;

/// The queue of a mailbox.
pub(crate) struct Items<M> {
    /// The first item of the queue. Most messages find the queue empty, so `rest` is rarely used.
    pub(super) first: Option<Incoming<M>>,
    /// The items after `first`. Empty if `first` is `None`.
    pub(super) rest: Batch<M>,
}

/// [`Items`] with any type of messages.
pub(crate) trait AnyItems {
    fn len(&self) -> usize;
    /// Returns the size of an item in bytes, without the memory that it owns.
    fn item_size(&self) -> usize;
    fn view(&self, index: usize) -> Option<ItemRef<'_>>;
    fn push_encoded(&mut self, inbound: Box<Inbound>);
    fn push_info(&mut self, info: Box<Info>);
}

impl<M> Items<M> {
    pub(super) const fn new() -> Self {
        Self {
            first: None,
            rest: Batch::new(),
        }
    }

    pub(super) fn push_back(&mut self, item: Incoming<M>) {
        match self.first {
            None => self.first = Some(item),
            Some(_) => self.rest.push_back(item),
        }
    }

    /// Removes the first item that `is_wanted`.
    pub(super) fn remove_first(
        &mut self,
        is_wanted: &mut dyn FnMut(&Incoming<M>) -> bool,
    ) -> Option<Incoming<M>> {
        let mut index = 0;
        while let Some(item) = self.get(index) {
            if is_wanted(item) {
                return match index {
                    0 => mem::replace(&mut self.first, self.rest.pop_front()),
                    _ => self.rest.remove(index - 1),
                };
            }
            index += 1;
        }
        None
    }

    /// Moves all items to the end of `batch`.
    pub(super) fn move_to(&mut self, batch: &mut Batch<M>) {
        if let Some(first) = self.first.take() {
            batch.push_back(first);
        }
        batch.append(&mut self.rest);
    }

    pub(super) fn get(&self, index: usize) -> Option<&Incoming<M>> {
        match index {
            0 => self.first.as_ref(),
            _ => self.rest.get(index - 1),
        }
    }
}

impl<M> AnyItems for Items<M> {
    #[inline]
    fn len(&self) -> usize {
        usize::from(self.first.is_some()) + self.rest.len()
    }

    fn item_size(&self) -> usize {
        size_of::<Incoming<M>>()
    }

    fn view(&self, index: usize) -> Option<ItemRef<'_>> {
        ItemRef::of(self.get(index))
    }

    fn push_encoded(&mut self, inbound: Box<Inbound>) {
        self.push_back(Incoming::Encoded(inbound));
    }

    fn push_info(&mut self, info: Box<Info>) {
        self.push_back(Incoming::Info(info));
    }
}

impl<M> Drop for Items<M> {
    #[inline]
    fn drop(&mut self) {
        if let Some(first) = self.first.take() {
            drop_contained(first);
        }
    }
}
