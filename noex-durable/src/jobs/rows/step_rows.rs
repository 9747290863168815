//! Pure: `Series`, the rows for the steps of a job that has too many for its own row.
//!
//! | row | lane |
//! |---|---|
//! | one or more steps | `SERIES`, the id of the job, the number of the series, its own number |
//! | a *purge*: the queue must remove such rows | `PURGE`, and the beginning of theirs |
//!
//! Neither is ever due, so a release that does not know them leaves them alone.

use bytes::Bytes;
use noex_core::codec::encode_value;
use noex_gen_server::durable::JobId;

use super::row::{JobRow, Step, StoredSteps};
use crate::backend::StoredTime;
use crate::backend::auxiliary::{Message, MessageId, MessageNumber, NextAttempt};

/// These sort just before the lanes of jobs. They are not valid UTF-8, so no timer has them.
const SERIES: [u8; 2] = [0, 0xfa];
const PURGE: [u8; 2] = [0, 0xfb];

/// A row to store, or to remove.
pub(crate) type Write = (MessageId, Option<Message>);

/// The rows with the steps of one job. Its number is that of the attempt that has begun it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Series {
    job: JobId,
    number: u32,
}

impl Series {
    pub(crate) const fn new(job: JobId, number: u32) -> Self {
        Self { job, number }
    }

    /// Returns an id that sorts just before its rows.
    pub(crate) fn start(self) -> MessageId {
        id_of(self.job, &[self.number])
    }

    pub(crate) fn row_id(self, index: u32) -> MessageId {
        id_of(self.job, &[self.number, index])
    }

    pub(crate) fn write(self, index: u32, steps: &[Step], now: StoredTime) -> Write {
        let data = encode_value(&steps).expect("plain data can be encoded");
        write(self.row_id(index), data, now)
    }

    pub(crate) fn purge(self, now: StoredTime) -> Write {
        write(with_prefix(PURGE, &self.start()), Bytes::new(), now)
    }
}

impl JobRow {
    pub(crate) const fn series(&self) -> Option<Series> {
        match self.data.steps {
            StoredSteps::InSeries(number) => Some(Series::new(self.id, number)),
            StoredSteps::InRow(_) => None,
        }
    }
}

/// Returns the purge of each series that the job may have.
pub(crate) fn purge_all(job: JobId, now: StoredTime) -> Write {
    write(with_prefix(PURGE, &start_of_job(job)), Bytes::new(), now)
}

/// Returns an id that sorts just before all series of a job.
pub(crate) fn start_of_job(job: JobId) -> MessageId {
    id_of(job, &[])
}

/// Returns an id that sorts just before all purges.
pub(crate) fn start_of_purges() -> MessageId {
    with_prefix(PURGE, &MessageId::MIN)
}

/// Returns an id that sorts just before the rows that a `purge` removes.
pub(crate) fn target_of(purge: &MessageId) -> MessageId {
    with_prefix(SERIES, purge)
}

pub(crate) fn is_purge(id: &MessageId) -> bool {
    id.lane.starts_with(&PURGE)
}

/// Returns `true` for a row of a series, and for a purge.
pub(crate) fn is_step_row(id: &MessageId) -> bool {
    id.lane.starts_with(&SERIES) || is_purge(id)
}

pub(crate) fn write(id: MessageId, data: Bytes, now: StoredTime) -> Write {
    let row = Message {
        since: now,
        ..Message::timer(id, NextAttempt::LATEST, data)
    };
    (row.id.clone(), Some(row))
}

fn with_prefix(prefix: [u8; 2], id: &MessageId) -> MessageId {
    let rest = id.lane.get(prefix.len()..).unwrap_or_default();
    MessageId {
        lane: [&prefix[..], rest].concat().into(),
        number: MessageNumber::TIMER,
    }
}

fn id_of(job: JobId, numbers: &[u32]) -> MessageId {
    let mut lane = [&SERIES[..], &job.to_bytes()].concat();
    for number in numbers {
        lane.extend(number.to_be_bytes());
    }
    MessageId {
        lane: lane.into(),
        number: MessageNumber::TIMER,
    }
}
