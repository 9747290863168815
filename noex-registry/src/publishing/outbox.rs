//! Pure: `Outbox`, the items for one other node, which are kept until it has answered them.
//!
//! ```text
//!   notices ─► queue ─► unanswered ── sent, and sent again if a probe shows a loss ──►
//! ```
//!
//! About 1 MiB is on its way at a time, which is 20 MB/s at a round trip of 50 ms. A batch is not
//! repeated after a timeout, because that would add load to a link that is only slow.
//!
//! A batch is no call, because stalled servers can use up the credit, and a node that drains
//! refuses calls. No process receives the batches, because its mailbox would drop them when many
//! nodes send at once.

use std::collections::VecDeque;
use std::mem;
use std::time::{Duration, Instant};

use noex_core::sorted::SortedSet;

use super::limits::Limits;
use super::message::{
    Answer, BATCH_SIZE_MAX, Batch, Item, Message, PART_SIZE_MAX, StreamNotice, Value,
};

/// How long the outbox waits for an answer before it asks. Only the answer to a probe makes it
/// repeat batches, so a slow link carries none of them twice.
const PROBE_INTERVAL: Duration = Duration::from_millis(200);

/// The room for items that an empty queue keeps after a burst.
const IDLE_CAPACITY: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Outbox {
    /// The notices that follow the queue. As a set, they stay bounded while the outbox is full.
    notices: SortedSet<StreamNotice>,
    queue: VecDeque<Item>,
    unanswered: VecDeque<Batch>,
    /// For the first of the unanswered batches, the value of the counter when they were sent.
    sent_at: VecDeque<u64>,
    /// The size of the queue and the unanswered batches.
    size: usize,
    probe_at: Option<Instant>,
}

impl Outbox {
    pub(super) fn push_notice(&mut self, notice: StreamNotice) {
        self.notices.insert(notice);
    }

    /// Fixes the place of the notices so far, so that later ones are not sorted before them.
    pub(super) fn queue_notices(&mut self) {
        for notice in mem::take(&mut self.notices) {
            self.push(Item::Notice(notice));
        }
    }

    pub(super) fn push_value(&mut self, mut value: Value) {
        self.queue_notices();
        let mut offset = 0;
        while value.bytes.len() > PART_SIZE_MAX {
            let bytes = value.bytes.split_to(PART_SIZE_MAX);
            self.push(Item::Part { offset, bytes });
            offset += PART_SIZE_MAX;
        }
        self.push(Item::Value { offset, value });
    }

    pub(super) fn handle_answer(&mut self, answer: &Answer) {
        let is_answered = |batch: &mut Batch| batch.number <= answer.batch;
        while let Some(batch) = self.unanswered.pop_front_if(is_answered) {
            self.size -= batch.items.iter().map(Item::size).sum::<usize>();
            self.sent_at.pop_front();
            self.probe_at = None;
        }

        // A session keeps the order. So a batch is lost if a later probe has arrived without it.
        if self.sent_at.front().is_some_and(|at| *at < answer.probe) {
            self.sent_at.clear();
        }
    }

    /// Returns the next batch or probe. `counter` is the last number that this node has used.
    pub(super) fn poll_message(
        &mut self,
        counter: &mut u64,
        limits: Limits,
        now: Instant,
    ) -> Option<Message> {
        if self.can_add_batch(limits) {
            *counter += 1;
            self.add_batch(*counter);
        }
        if let Some(batch) = self.unanswered.get(self.sent_at.len()) {
            self.sent_at.push_back(*counter);
            return Some(Message::Batch(batch.clone()));
        }

        if self.unanswered.is_empty() {
            self.probe_at = None;
            return None;
        }
        if now < *self.probe_at.get_or_insert(now + PROBE_INTERVAL) {
            return None;
        }
        self.probe_at = Some(now + PROBE_INTERVAL);
        *counter += 1;
        Some(Message::Probe(*counter))
    }

    pub(super) const fn poll_timeout(&self) -> Option<Instant> {
        self.probe_at
    }

    pub(super) const fn size(&self) -> usize {
        self.size
    }

    pub(super) fn can_add_batch(&self, limits: Limits) -> bool {
        let has_items = !self.queue.is_empty() || !self.notices.is_empty();
        has_items && self.unanswered.len() < limits.batches
    }

    pub(super) fn has_values(&self) -> bool {
        let unanswered = self.unanswered.iter().flat_map(|batch| &*batch.items);
        let mut items = unanswered.chain(&self.queue);
        items.any(|item| matches!(item, Item::Value { .. }))
    }

    fn add_batch(&mut self, number: u64) {
        if self.queue.is_empty() {
            self.queue_notices();
        }

        let mut size = 0;
        let mut count = 0;
        for item in &self.queue {
            size += item.size();
            if size > BATCH_SIZE_MAX {
                break;
            }
            count += 1;
        }
        debug_assert!(count > 0, "each item fits into a batch");

        self.unanswered.push_back(Batch {
            number,
            after: self.unanswered.back().map_or(0, |batch| batch.number),
            items: self.queue.drain(..count).collect(),
        });
        if self.queue.is_empty() {
            self.queue.shrink_to(IDLE_CAPACITY);
        }
    }

    fn push(&mut self, item: Item) {
        self.size += item.size();
        self.queue.push_back(item);
    }
}
