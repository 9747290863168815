//! Pure: the rows with which a queue finds the waiting jobs of a function that has `per`.
//!
//! | row | what it says | sorted by |
//! |---|---|---|
//! | the *ticket* of a filed job | where the job is | key, line, the time of the job |
//! | the *head* of a key | where its tickets begin, and when its last job began | key |
//! | the *turn* of a key | the same as its head | when its last job began |
//!
//! None of them is ever due, so a release that does not know them leaves them alone.

use std::ops::Range;
use std::time::Duration;

use noex_core::codec::{decode_value, encode_value};
use serde::{Deserialize, Serialize};

use super::pace::Pace;
use super::share::Kind;
use crate::backend::auxiliary::{Message, MessageId, NextAttempt};
use crate::backend::{KeyHash, Lane, StoredTime};
use crate::jobs::rows::{Write, write};

/// Lanes, and the most rows to read from them.
pub(crate) type Sought = (Range<Lane>, usize);

/// What is stored for a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Head {
    /// Its pace, in microseconds.
    began: u64,
    pub(super) was_retry: bool,
    /// For each line that may have tickets, a lane that sorts after none of them.
    pub(super) fronts: [Option<Lane>; 2],
}

/// Names a filed job.
#[derive(Debug)]
pub(super) struct Ticket {
    /// Its own lane.
    pub(super) place: Lane,
    /// The lane of the job, and the size of its data.
    pub(super) job: Lane,
    pub(super) size: usize,
}

impl Head {
    pub(super) fn new(pace: Pace, last_begun: Kind, fronts: [Option<Lane>; 2]) -> Self {
        Self {
            began: micros(pace),
            was_retry: last_begun == Kind::Retry,
            fronts,
        }
    }

    /// Takes a head or a turn. If it is damaged, both lines are read from their start.
    pub(super) fn decode(row: &Message) -> (KeyHash, Self) {
        let key = KeyHash::of_row(&row.id);
        let head = decode_value(&row.data).unwrap_or_else(|_damaged| {
            let fronts = Kind::ALL.map(|kind| Some(key.tickets(kind as u8).start));
            Self::new(pace_of_turn(&row.id.lane()), Kind::Other, fronts)
        });
        (key, head)
    }

    pub(super) const fn pace(&self) -> Pace {
        Pace(Duration::from_micros(self.began))
    }

    pub(super) fn writes(&self, key: KeyHash, now: StoredTime) -> [Write; 2] {
        let data = encode_value(self).expect("plain data can be encoded");
        self.ids(key).map(|id| write(id, data.clone(), now))
    }

    pub(super) fn removals(&self, key: KeyHash) -> [Write; 2] {
        self.ids(key).map(|id| (id, None))
    }

    fn ids(&self, key: KeyHash) -> [MessageId; 2] {
        [key.head(), key.turn(self.began)].map(Lane::into_id)
    }
}

impl Ticket {
    /// Returns the ticket of a job that is not filed yet.
    pub(super) fn new(key: KeyHash, kind: Kind, job: &Message) -> Self {
        let id = job.id.job_id().expect("it is a job");
        Self {
            place: key.ticket(kind as u8, job.due, id),
            job: job.id.lane(),
            size: job.data.len(),
        }
    }

    /// A damaged ticket names no job.
    pub(super) fn decode(row: &Message) -> Self {
        let (job, size) = decode_value(&row.data).unwrap_or_default();
        let place = row.id.lane();
        Self { place, job, size }
    }

    /// Returns the `due` that the job had before it was filed.
    pub(super) fn due(&self) -> NextAttempt {
        self.place.due_of_ticket()
    }

    pub(super) fn write(&self, now: StoredTime) -> Write {
        let data = encode_value(&(&self.job, self.size)).expect("plain data can be encoded");
        write(self.place.clone().into_id(), data, now)
    }

    pub(super) fn removal(&self) -> Write {
        (self.place.clone().into_id(), None)
    }
}

pub(super) fn turn_of(key: KeyHash, pace: Pace) -> Lane {
    key.turn(micros(pace))
}

pub(super) fn pace_of_turn(turn: &Lane) -> Pace {
    Pace(Duration::from_micros(turn.time_of_turn()))
}

/// Seeks the row of one lane.
pub(crate) fn only(lane: &Lane) -> Sought {
    (lane.only(), 1)
}

const fn micros(pace: Pace) -> u64 {
    pace.0.as_micros() as u64
}
