//! Pure: the rows with which a queue finds the waiting jobs of a function that has `per`.
//!
//! | row | what it says | sorted by |
//! |---|---|---|
//! | the *ticket* of a filed job | where the job is | key, line, the time of the job |
//! | the *head* of a key | where its tickets begin, and when its last job began | key |
//! | the *turn* of a key | the same as its head | when its last job began |
//!
//! None of them is ever due, so a release that does not know them leaves them alone.
//!
//! The key is not in the lane of a job, because a cancellation and the tools know only the ID and
//! the owner. Owners don't write tickets, because each job would pay for one, and a change of `per`
//! would leave the wrong ones.

use std::ops::Range;
use std::time::Duration;

use noex_core::codec::{decode_value, encode_value};
use serde::{Deserialize, Serialize};

use super::line_kind::LineKind;
use super::stored_job::StoredJob;
use super::write::Write;
use crate::backend::auxiliary::{Message, MessageId, MessageNumber, NextAttempt};
use crate::backend::{KeyHash, RowLane, StoredTime};

/// Lanes, and the most rows to read from them.
pub(crate) type Sought = (Range<RowLane>, usize);

/// What is stored for a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    /// Its pace, in microseconds.
    began: u64,
    pub(crate) was_retry: bool,
    /// For each line that may have tickets, a lane that sorts after none of them.
    pub(crate) fronts: [Option<RowLane>; 2],
}

/// A head or a turn that was read.
#[derive(Debug)]
pub(crate) struct HeadRow {
    pub(super) id: MessageId,
    pub(crate) key: KeyHash,
    pub(crate) head: Head,
}

/// Names a filed job.
#[derive(Debug)]
pub(crate) struct Ticket {
    /// Its own lane.
    pub(crate) place: RowLane,
    /// It is only assigned if the row is damaged.
    number: MessageNumber,
    /// The lane of the job, and the size of its data.
    pub(crate) job: RowLane,
    pub(crate) size: usize,
}

impl Head {
    pub(crate) fn new(began: Duration, last_begun: LineKind, fronts: [Option<RowLane>; 2]) -> Self {
        Self {
            began: began.as_micros() as u64,
            was_retry: last_begun == LineKind::Retry,
            fronts,
        }
    }

    pub(crate) const fn began(&self) -> Duration {
        Duration::from_micros(self.began)
    }

    pub(crate) fn writes(&self, key: KeyHash, now: StoredTime) -> [Write; 2] {
        let data = encode_value(self).expect("plain data can be encoded");
        self.ids(key).map(|id| Write::new(id, data.clone(), now))
    }

    pub(crate) fn removals(&self, key: KeyHash) -> [Write; 2] {
        self.ids(key).map(Write::removal)
    }

    fn ids(&self, key: KeyHash) -> [MessageId; 2] {
        [key.head(), key.turn(self.began())].map(RowLane::into_id)
    }
}

impl HeadRow {
    /// If it is damaged, both lines are read from their start.
    pub(super) fn decode(row: Message) -> Self {
        let Message { id, data, .. } = row;
        let key = KeyHash::of_row(&id);
        let head = decode_value(&data).unwrap_or_else(|_damaged| {
            let fronts = LineKind::ALL.map(|kind| Some(key.tickets(kind as u8).start));
            Head::new(id.lane().time_of_turn(), LineKind::Other, fronts)
        });
        Self { id, key, head }
    }
}

impl Ticket {
    /// Returns the ticket of a job that is not filed yet.
    pub(crate) fn new(key: KeyHash, kind: LineKind, job: &StoredJob) -> Self {
        Self {
            place: key.ticket(kind as u8, job.due, job.id),
            number: MessageNumber::TIMER,
            job: job.row_id.lane(),
            size: job.data.len(),
        }
    }

    /// A damaged ticket names no job.
    pub(super) fn decode(row: &Message) -> Self {
        let (job, size) = decode_value(&row.data).unwrap_or_default();
        Self {
            place: row.id.lane(),
            number: row.id.number,
            job,
            size,
        }
    }

    pub(crate) fn row_id(&self) -> MessageId {
        MessageId {
            number: self.number,
            ..self.place.clone().into_id()
        }
    }

    /// Returns the `due` that the job had before it was filed.
    pub(crate) fn due(&self) -> NextAttempt {
        self.place.due_of_ticket()
    }

    pub(crate) fn write(&self, now: StoredTime) -> Write {
        let data = encode_value(&(&self.job, self.size)).expect("plain data can be encoded");
        Write::new(self.place.clone().into_id(), data, now)
    }

    pub(crate) fn removal(&self) -> Write {
        Write::removal(self.place.clone().into_id())
    }
}

/// Seeks the row of one lane.
pub(crate) fn only(lane: &RowLane) -> Sought {
    (lane.only(), 1)
}
