//! The event queue, ordered by time and then by insertion.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::time::At;

/// The scheduled events.
#[derive(Debug)]
pub(crate) struct Queue<E> {
    order: BinaryHeap<Reverse<(At, u64, u32)>>,
    events: Vec<Option<E>>,
    free: Vec<u32>,
    last: u64,
}

impl<E> Queue<E> {
    /// Creates an empty queue.
    pub(crate) const fn new() -> Self {
        Self {
            order: BinaryHeap::new(),
            events: Vec::new(),
            free: Vec::new(),
            last: 0,
        }
    }

    /// Schedules an event.
    pub(crate) fn push(&mut self, at: At, event: E) {
        let index = self.free.pop().unwrap_or_else(|| {
            self.events.push(None);
            u32::try_from(self.events.len() - 1).expect("fewer than 4 billion events wait")
        });
        self.events[index as usize] = Some(event);
        self.last += 1;
        self.order.push(Reverse((at, self.last, index)));
    }

    /// Removes and returns the next event, unless it is after `until`.
    pub(crate) fn pop(&mut self, until: At) -> Option<(At, E)> {
        let Reverse((at, _, index)) = *self.order.peek()?;
        if at > until {
            return None;
        }
        self.order.pop();
        let event = self.events[index as usize].take();
        self.free.push(index);
        Some((at, event.expect("every entry in `order` has an event")))
    }
}
