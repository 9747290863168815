//! Pure: `Cursors`, the numbers at which reads enter the busy lanes.
//!
//! While an old transaction is open, the indexes keep the messages that were handled, and a read from
//! the start of a lane passes them all. A *cursor* is the number that was at the front of its lane at
//! the last read. No lower one can appear: the commits of a lane's sender draw their numbers one after
//! the other, and a message that fails or is parked keeps its row. A lane with several writers gets no
//! cursor.
//!
//! Cursors are reset with each new lease or connection, because they could hide messages after a
//! restore or a move.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;
use noex_core::id::EncodedKey;
use noex_durable::backend::auxiliary::{
    JOB_KINDS, Message, MessageNumber, NextAttempt, OUTSIDE_LANE, Receiver, ReceiverSlot,
};
use noex_durable::backend::{Key, RowKind};

/// After how many messages a lane is busy. Passing fewer costs about as much as a cursor.
const BUSY_MESSAGES: usize = 256;

/// The most cursors for one receiver in a request, and the most receivers with cursors in a scan.
/// Each costs a step, even if its lane is empty.
const USED_MAX: usize = 16;

/// The most lanes that are remembered.
const LANES_MAX: usize = 16_384;

#[derive(Debug, Default)]
pub(crate) struct Cursors {
    /// Changes with each lease and connection, because the numbers may have gone back then.
    era: u64,
    receivers: BTreeMap<Receiver, Lanes>,
    /// The number of lanes of all receivers.
    count: usize,
}

type Lanes = BTreeMap<Bytes, Cursor>;

#[derive(Debug)]
struct Cursor {
    front: MessageNumber,
    highest: MessageNumber,
    /// How many different messages were read.
    messages: usize,
}

/// The cursors of some receivers, as the arrays of a statement.
#[derive(Debug, Default)]
pub(crate) struct CursorArrays {
    /// For each receiver, its first and its last position in the other two arrays, counted from 1.
    pub(crate) lows: Vec<i32>,
    pub(crate) highs: Vec<i32>,
    pub(crate) lanes: Vec<Vec<u8>>,
    pub(crate) numbers: Vec<i64>,
}

impl Cursors {
    /// Forgets the cursors of another era.
    pub(crate) fn enter(&mut self, era: u64) {
        if era != self.era {
            *self = Self {
                era,
                ..Self::default()
            };
        }
    }

    /// Records a page that was read in this era.
    pub(crate) fn handle_page(&mut self, receiver: &Receiver, page: &[Message]) {
        // Other queues pass requests on to a queue of jobs, so its lanes have several senders.
        if receiver.key.kind.starts_with(JOB_KINDS) {
            return;
        }

        // Only these are read from the front of their lane, and in its order. The result of a job
        // is alone in its lane.
        let at_once = page
            .iter()
            .filter(|message| message.due == NextAttempt::AT_ONCE)
            .filter(|message| {
                message.id.lane != OUTSIDE_LANE && message.id.kind() != RowKind::Result
            });
        let mut fronts = BTreeMap::new();
        for message in at_once {
            let number = message.id.number;
            let lanes = self.receivers.entry(receiver.clone()).or_default();
            let cursor = lanes.entry(message.id.lane.clone()).or_insert_with(|| {
                self.count += 1;
                Cursor {
                    front: number,
                    highest: number,
                    messages: 1,
                }
            });
            cursor.front = *fronts.entry(&message.id.lane).or_insert(number);
            if number > cursor.highest {
                cursor.highest = number;
                cursor.messages += 1;
            }
        }

        if self.count > LANES_MAX {
            self.forget_half();
        }
    }

    pub(crate) fn arrays<'a>(&self, receivers: impl Iterator<Item = &'a Receiver>) -> CursorArrays {
        let mut arrays = CursorArrays::default();
        for receiver in receivers {
            arrays.lows.push(arrays.lanes.len() as i32 + 1);
            let lanes = self.receivers.get(receiver).into_iter().flatten();
            let busy = lanes.filter(|(_, cursor)| cursor.is_busy());
            for (lane, front) in latest(busy.map(|(lane, cursor)| (lane, cursor.front))) {
                arrays.lanes.push(lane.to_vec());
                arrays.numbers.push(front.to_stored().cast_signed());
            }
            arrays.highs.push(arrays.lanes.len() as i32);
        }
        arrays
    }

    /// Returns receivers of `kind` that have a busy lane, in the order of their keys.
    pub(crate) fn busy_receivers(&self, kind: &str) -> Vec<Receiver> {
        let first = Receiver {
            key: Key::new(kind, EncodedKey::default()),
            slot: ReceiverSlot::NAMED,
        };
        let mut busy = Vec::new();
        for (receiver, lanes) in self.receivers.range(first..) {
            if *receiver.key.kind != *kind {
                break;
            }
            let cursors = lanes.values().filter(|cursor| cursor.is_busy());
            if let Some(front) = cursors.map(|cursor| cursor.front).max() {
                busy.push((receiver, front));
            }
        }
        latest(busy.into_iter()).into_keys().cloned().collect()
    }

    /// Keeps the busy lanes rather than the others, and then those with the latest messages.
    fn forget_half(&mut self) {
        let cursors = self.receivers.values().flat_map(Lanes::values);
        let mut ranks: Vec<_> = cursors.map(Cursor::rank).collect();
        debug_assert_eq!(ranks.len(), self.count, "each lane is counted once");
        ranks.sort_unstable();
        let median = ranks[ranks.len() / 2];
        self.receivers.retain(|_, lanes| {
            lanes.retain(|_, cursor| cursor.rank() > median);
            !lanes.is_empty()
        });
        self.count = self.receivers.values().map(Lanes::len).sum();
    }
}

impl Cursor {
    const fn is_busy(&self) -> bool {
        self.messages >= BUSY_MESSAGES
    }

    const fn rank(&self) -> (bool, MessageNumber) {
        (self.is_busy(), self.front)
    }
}

/// Returns the [`USED_MAX`] entries with the highest numbers.
fn latest<K: Ord>(all: impl Iterator<Item = (K, MessageNumber)>) -> BTreeMap<K, MessageNumber> {
    let mut all = Vec::from_iter(all);
    all.sort_unstable_by_key(|(_, number)| Reverse(*number));
    all.into_iter().take(USED_MAX).collect()
}
