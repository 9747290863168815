//! Pure: the rows with which a queue finds the waiting jobs of a function that has `per`.
//!
//! | row | lane |
//! |---|---|
//! | the *turn* of a key | `TURN`, its pace, the hash of the key |
//! | the *head* of a key, which has the same data | `KEY`, the hash |
//! | the *ticket* of a filed job | `KEY`, the hash, its line, the time of the job, its id |
//!
//! None of them is ever due, so a release that does not know them leaves them alone.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use noex_core::codec::{decode_value, encode_value};
use serde::{Deserialize, Serialize};

use super::pace::Pace;
use super::share::Kind;
use crate::backend::auxiliary::{Message, MessageId, MessageNumber, NextAttempt};
use crate::backend::{JobLane, StoredTime};
use crate::jobs::rows::{Write, write};

/// These sort just before the lanes of series.
const TURN: [u8; 2] = [0, 0xf8];
const KEY: [u8; 2] = [0, 0xf9];
const END: [u8; 2] = [0, 0xfa];

/// Lanes, and the most rows to read from them.
pub(crate) type Sought = (Range<Bytes>, usize);

/// Stands for the key of `per`, which can be long.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyHash([u8; 16]);

/// What is stored for a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    /// Its pace, in microseconds.
    began: u64,
    pub(crate) was_retry: bool,
    /// For each line that may have tickets, a lane that sorts after none of them.
    pub(crate) fronts: [Option<Bytes>; 2],
}

/// Names a filed job.
#[derive(Debug)]
pub(crate) struct Ticket {
    pub(crate) lane: Bytes,
    /// The lane of the job, and the size of its data.
    pub(crate) job: Bytes,
    pub(crate) size: usize,
}

impl KeyHash {
    pub(crate) const MIN: Self = Self([0; 16]);

    /// `key` is JSON. With the name of `per`, no setting holds back the jobs that another one has
    /// filed.
    pub(crate) fn of(per: &str, key: &str) -> Self {
        let hash = blake3::hash(format!("{per}={key}").as_bytes());
        Self(bytes_at(hash.as_bytes(), 0))
    }

    pub(crate) fn head(self) -> Sought {
        only(&self.lane(&[]))
    }

    pub(crate) fn turn(self, pace: Pace) -> Bytes {
        let time = micros(pace).to_be_bytes();
        [&TURN[..], &time, &self.0].concat().into()
    }

    /// Returns the lanes of the tickets in one line.
    pub(crate) fn tickets(self, kind: Kind) -> Range<Bytes> {
        self.lane(&[kind as u8 + 1])..self.lane(&[kind as u8 + 2])
    }

    fn lane(self, rest: &[u8]) -> Bytes {
        [&KEY[..], &self.0, rest].concat().into()
    }
}

impl Head {
    pub(crate) fn new(pace: Pace, last_begun: Kind, fronts: [Option<Bytes>; 2]) -> Self {
        Self {
            began: micros(pace),
            was_retry: last_begun == Kind::Retry,
            fronts,
        }
    }

    /// Takes a head or a turn. If it is damaged, both lines are read from their start.
    pub(crate) fn decode(row: &Message) -> (KeyHash, Self) {
        let lane = &row.id.lane;
        let key = KeyHash(bytes_at(lane, lane.len().saturating_sub(16)));
        let head = decode_value(&row.data).unwrap_or_else(|_damaged| {
            let fronts = Kind::ALL.map(|kind| Some(key.tickets(kind).start));
            Self::new(pace_of_turn(lane), Kind::Other, fronts)
        });
        (key, head)
    }

    pub(crate) const fn pace(&self) -> Pace {
        Pace(Duration::from_micros(self.began))
    }

    pub(crate) fn writes(&self, key: KeyHash, now: StoredTime) -> [Write; 2] {
        let data = encode_value(self).expect("plain data can be encoded");
        self.ids(key).map(|id| write(id, data.clone(), now))
    }

    pub(crate) fn removals(&self, key: KeyHash) -> [Write; 2] {
        self.ids(key).map(|id| (id, None))
    }

    fn ids(&self, key: KeyHash) -> [MessageId; 2] {
        [key.lane(&[]), key.turn(self.pace())].map(id_of)
    }
}

impl Ticket {
    /// Returns the ticket of a job that is not filed yet.
    pub(crate) fn new(key: KeyHash, kind: Kind, job: &Message) -> Self {
        let id = JobLane::parse(&job.id.lane).expect("it is a job").id;
        let due = job.due.to_stored().to_be_bytes();
        Self {
            lane: [&key.tickets(kind).start[..], &due, &id.to_bytes()]
                .concat()
                .into(),
            job: job.id.lane.clone(),
            size: job.data.len(),
        }
    }

    /// A damaged ticket names no job.
    pub(crate) fn decode(row: Message) -> Self {
        let (job, size) = decode_value(&row.data).unwrap_or_default();
        let lane = row.id.lane;
        Self { lane, job, size }
    }

    /// Returns the `due` that the job had before it was filed.
    pub(crate) fn due(&self) -> NextAttempt {
        let at = KEY.len() + size_of::<KeyHash>() + 1;
        NextAttempt::from_stored(u64::from_be_bytes(bytes_at(&self.lane, at)))
    }

    pub(crate) fn write(&self, now: StoredTime) -> Write {
        let data = encode_value(&(&self.job, self.size)).expect("plain data can be encoded");
        write(id_of(self.lane.clone()), data, now)
    }

    pub(crate) fn removal(&self) -> Write {
        (id_of(self.lane.clone()), None)
    }
}

/// Returns the lanes of the turns `from` one on.
pub(crate) const fn turns_from(from: Bytes) -> Range<Bytes> {
    from..Bytes::from_static(&KEY)
}

pub(crate) fn pace_of_turn(lane: &[u8]) -> Pace {
    let began = u64::from_be_bytes(bytes_at(lane, TURN.len()));
    Pace(Duration::from_micros(began))
}

/// Returns the lanes of all turns, heads and tickets.
pub(crate) const fn all_turn_rows() -> Range<Bytes> {
    Bytes::from_static(&TURN)..Bytes::from_static(&END)
}

/// Returns `true` for a turn, a head or a ticket.
pub(crate) fn is_turn_row(id: &MessageId) -> bool {
    all_turn_rows().contains(&id.lane)
}

/// Seeks the row of one lane.
pub(crate) fn only(lane: &Bytes) -> Sought {
    (lane.clone()..[lane, &[0][..]].concat().into(), 1)
}

const fn id_of(lane: Bytes) -> MessageId {
    let number = MessageNumber::TIMER;
    MessageId { lane, number }
}

const fn micros(pace: Pace) -> u64 {
    pace.0.as_micros() as u64
}

/// Returns zeros if the `lane` is too short.
fn bytes_at<const N: usize>(lane: &[u8], at: usize) -> [u8; N] {
    let found = lane.get(at..).and_then(<[u8]>::first_chunk);
    found.copied().unwrap_or([0; N])
}
