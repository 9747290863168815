//! Pure: how the messages of a receiver are put into a page, so that no sender waits for the backlog
//! of another. This is not part of the public API.
#![expect(clippy::exhaustive_structs, reason = "only noex-store uses them")]

use std::collections::VecDeque;
use std::iter::{Take, from_fn};
use std::ops::Range;

use bytes::Bytes;
use noex_core::sorted::SortedMap;

use super::auxiliary::{Message, MessageId, MessageNumber, NextAttempt, Receiver};
use super::auxiliary_tables::{PAGE_BYTES, PAGE_ROWS, size_of_messages};
use super::layouts::from_hex;
use super::{Key, RowLane, stored};

/// Sorts after the lanes of all timers, and before those of all senders.
pub const BEFORE_SENDERS: &[u8] = &from_hex::<2>(stored!(hex_before_senders));

/// Selects a page of ready messages and timers, which has two parts. The limits of a page hold for
/// each of them.
///
/// 1. The rows that wait for a time, ordered by time.
/// 2. The messages that are tried at once. They come from the first [`PAGE_ROWS`] lanes that have
///    such a message at their front, [in turns](in_turns).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MessageRead {
    /// Whose rows are read.
    pub receiver: Receiver,
    /// The first part only has rows that are due from this time on.
    pub from: NextAttempt,
    /// Nor has it rows that are due after this time.
    pub until: NextAttempt,
    /// The second part only has lanes that sort after this one.
    pub after: Bytes,
}

impl MessageRead {
    /// Leaves out the messages up to this `lane`.
    pub(crate) fn after_lane(mut self, lane: RowLane) -> Self {
        self.after = lane.0;
        self
    }
}

impl From<Receiver> for MessageRead {
    fn from(receiver: Receiver) -> Self {
        Self {
            receiver,
            from: NextAttempt::EARLIEST,
            until: NextAttempt::LATEST,
            after: Bytes::from_static(BEFORE_SENDERS),
        }
    }
}

/// Selects the first rows in a range of lanes, whether they are ready or not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RangeRead {
    /// The receiver.
    pub key: Key,
    /// The lanes.
    pub lanes: Range<Bytes>,
    /// The maximum number of rows. Their size has no limit, so it is 1 for rows that can be large.
    pub limit: usize,
}

/// Selects the rows of one lane, whether they are ready or not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LaneRead {
    /// The receiver.
    pub key: Key,
    /// The lane, and the lowest number that counts.
    pub from: MessageId,
    /// The maximum number of rows to count. It is at least 1.
    pub limit: usize,
}

impl LaneRead {
    pub(crate) const fn new(key: Key, from: MessageId, limit: usize) -> Self {
        Self { key, from, limit }
    }
}

/// The answer to a [`LaneRead`] that has found rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LaneFront {
    /// The number of the first row.
    pub number: MessageNumber,
    /// When the first row is tried.
    pub due: NextAttempt,
    /// How many rows there are.
    pub length: usize,
}

/// Returns how many messages each lane may have in a page with this many `lanes`.
#[must_use]
pub fn share_of(lanes: usize) -> usize {
    PAGE_ROWS.div_ceil(lanes.max(1))
}

/// Returns `true` if the store may have left rows out of a page with these.
pub(crate) fn has_reached_a_limit(rows: &[Message]) -> bool {
    let bytes = size_of_messages(rows);
    let mut lengths = SortedMap::<_, usize>::new();
    for row in rows.iter().filter(|row| row.due.is_at_once()) {
        *lengths.entry(&row.id.lane).or_default() += 1;
    }
    let share = share_of(lengths.len());
    rows.len() >= PAGE_ROWS
        || bytes >= PAGE_BYTES
        || lengths.values().any(|&length| length >= share)
}

/// Returns the first row of each lane, then the second of each, and so on, up to their
/// [share](share_of).
pub fn in_turns<L: Iterator>(lanes: Vec<L>) -> impl Iterator<Item = L::Item> {
    let share = share_of(lanes.len());
    let mut lanes: VecDeque<Take<L>> = lanes.into_iter().map(|lane| lane.take(share)).collect();
    from_fn(move || {
        loop {
            let mut lane = lanes.pop_front()?;
            if let Some(row) = lane.next() {
                lanes.push_back(lane);
                return Some(row);
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lanes_take_turns_and_a_long_one_gets_only_its_share() {
        let page: Vec<_> = in_turns(vec![0..1_000, 5_000..5_002]).collect();
        assert_eq!(page[..6], [0, 5_000, 1, 5_001, 2, 3]);
        assert_eq!(page.len(), PAGE_ROWS / 2 + 2);
    }
}
