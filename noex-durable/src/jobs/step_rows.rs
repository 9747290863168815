//! Pure: `Series`, the rows for the steps of a job that has too many for its own row.
//!
//! | row | lane | due |
//! |---|---|---|
//! | one or more steps | `PREFIX`, the id of the job, the number of the series, its own number | never |
//! | a *purge* | the beginning of the lanes that the queue must remove | at once |

use bytes::Bytes;
use noex_core::codec::encode_value;
use noex_gen_server::durable::JobId;

use super::row::{JobRow, Step, StoredSteps};
use crate::backend::StoredTime;
use crate::backend::auxiliary::{Message, MessageId, MessageNumber, NextAttempt};

/// It sorts just before the lanes of jobs. Like these, it is not valid UTF-8, so no timer has it.
const PREFIX: [u8; 2] = [0, 0xfb];

/// A row to store, or to remove.
pub(super) type Write = (MessageId, Option<Message>);

/// The rows with the steps of one job. Its number is that of the attempt that has begun it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Series {
    job: JobId,
    number: u32,
}

impl Series {
    pub(super) const fn new(job: JobId, number: u32) -> Self {
        Self { job, number }
    }

    /// Returns an id that sorts just before its rows.
    pub(super) fn start(self) -> MessageId {
        id_of(self.job, &[self.number])
    }

    pub(super) fn row_id(self, index: u32) -> MessageId {
        id_of(self.job, &[self.number, index])
    }

    pub(super) fn write(self, index: u32, steps: &[Step], now: StoredTime) -> Write {
        let data = encode_value(&steps).expect("plain data can be encoded");
        let row = Message {
            since: now,
            ..Message::timer(self.row_id(index), NextAttempt::LATEST, data)
        };
        (row.id.clone(), Some(row))
    }

    pub(super) fn purge(self, now: StoredTime) -> Write {
        purge(self.start(), now)
    }
}

impl JobRow {
    pub(super) const fn series(&self) -> Option<Series> {
        match self.data.steps {
            StoredSteps::InSeries(number) => Some(Series::new(self.id, number)),
            StoredSteps::InRow(_) => None,
        }
    }
}

/// Returns the purge of each series that the job may have.
pub(super) fn purge_all(job: JobId, now: StoredTime) -> Write {
    purge(id_of(job, &[]), now)
}

/// Returns `true` for a row of a series, and for a purge.
pub(crate) fn is_step_row(id: &MessageId) -> bool {
    id.lane.starts_with(&PREFIX) && !id.has_number()
}

fn purge(id: MessageId, now: StoredTime) -> Write {
    let row = Message {
        since: now,
        ..Message::timer(id, NextAttempt::EARLIEST, Bytes::new())
    };
    (row.id.clone(), Some(row))
}

fn id_of(job: JobId, numbers: &[u32]) -> MessageId {
    let mut lane = [&PREFIX[..], &job.to_bytes()].concat();
    for number in numbers {
        lane.extend(number.to_be_bytes());
    }
    MessageId {
        lane: lane.into(),
        number: MessageNumber::TIMER,
    }
}
