//! Pure: the lanes of the rows that a queue keeps beside its jobs.
//!
//! | row | lane |
//! |---|---|
//! | an *update* from attempts on another node | `UPDATE`, the id of their residence, its number |
//! | the *turn* of a key | `TURN`, when its last job began, the hash of the key |
//! | the *head* of a key | `KEY`, the hash |
//! | the *ticket* of a filed job | `KEY`, the hash, its line, the time of the job, its id |
//! | one or more steps | `SERIES`, the id of the job, the number of the series, its own number |
//! | a *purge* of such rows | `PURGE`, and the beginning of theirs |
//!
//! They sort just before the jobs. The prefixes are not valid UTF-8, so no timer has them.
//! The missing parts of a damaged lane are zeros.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use noex_gen_server::durable::JobId;

use super::auxiliary::{MessageId, NextAttempt};
use super::job_lane::JobLane;
use super::lane::TIMER;
use super::message_page::RangeRead;
use super::{Key, RowLane, Source};

pub(super) const UPDATE: [u8; 2] = [TIMER, 0xf7];
pub(super) const TURN: [u8; 2] = [TIMER, 0xf8];
pub(super) const KEY: [u8; 2] = [TIMER, 0xf9];
pub(super) const SERIES: [u8; 2] = [TIMER, 0xfa];
pub(super) const PURGE: [u8; 2] = [TIMER, 0xfb];

pub(super) const HEAD_SIZE: usize = KEY.len() + size_of::<KeyHash>();

/// Stands for the key of `per`, which can be long.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyHash([u8; 16]);

impl KeyHash {
    pub(crate) const MIN: Self = Self([0; 16]);

    /// `key` is JSON. With the name of `per`, no setting holds back the jobs that another one has
    /// filed.
    pub(crate) fn of(per: &str, key: &str) -> Self {
        let hash = blake3::hash(format!("{per}={key}").as_bytes());
        Self(bytes_at(hash.as_bytes(), 0))
    }

    /// Returns the key of a head or a turn.
    pub(crate) fn of_row(row: &MessageId) -> Self {
        let start = row.lane.len().saturating_sub(size_of::<Self>());
        Self(bytes_at(&row.lane, start))
    }

    /// Returns the form that the data of a job has.
    pub(crate) fn to_stored(self) -> Bytes {
        Bytes::copy_from_slice(&self.0)
    }

    pub(crate) fn from_stored(stored: &[u8]) -> Self {
        Self(bytes_at(stored, 0))
    }

    pub(crate) fn head(self) -> RowLane {
        RowLane::of_parts(&[&KEY, &self.0])
    }

    /// `began` is a time since 1970, and is stored in microseconds.
    pub(crate) fn turn(self, began: Duration) -> RowLane {
        RowLane::of_parts(&[&TURN, &(began.as_micros() as u64).to_be_bytes(), &self.0])
    }

    /// Returns the lanes of the tickets in one `line`. Lines are counted from 0.
    pub(crate) fn tickets(self, line: u8) -> Range<RowLane> {
        let start = |line: u8| RowLane::of_parts(&[&KEY, &self.0, &[line + 1]]);
        start(line)..start(line + 1)
    }

    pub(crate) fn ticket(self, line: u8, due: NextAttempt, job: JobId) -> RowLane {
        let due = due.to_stored().to_be_bytes();
        RowLane::of_parts(&[&KEY, &self.0, &[line + 1], &due, &job.to_bytes()])
    }
}

impl RowLane {
    pub(crate) const UPDATES: Range<Self> = Self::fixed(&UPDATE)..Self::fixed(&TURN);

    pub(crate) const TURNS: Range<Self> = Self::fixed(&TURN)..Self::fixed(&KEY);

    /// The lanes of all turns, heads and tickets.
    pub(crate) const KEY_ROWS: Range<Self> = Self::fixed(&TURN)..Self::fixed(&SERIES);

    /// Sorts just before all purges.
    pub(crate) const FIRST_PURGE: Self = Self::fixed(&PURGE);

    /// Returns the range that has only this lane.
    pub(crate) fn only(&self) -> Range<Self> {
        self.clone()..Self::of_parts(&[&self.0, &[0]])
    }

    /// Returns the time of a [turn](KeyHash::turn).
    pub(crate) fn time_of_turn(&self) -> Duration {
        Duration::from_micros(u64::from_be_bytes(bytes_at(&self.0, TURN.len())))
    }

    /// Returns the `due` that the job of a ticket had before it was filed.
    pub(crate) fn due_of_ticket(&self) -> NextAttempt {
        NextAttempt::from_stored(u64::from_be_bytes(bytes_at(&self.0, HEAD_SIZE + 1)))
    }

    /// Returns the owner whose messages have this lane.
    pub(crate) fn source(&self) -> Source<'_> {
        Source::parse(&self.0)
    }

    const fn fixed(prefix: &'static [u8]) -> Self {
        Self(Bytes::from_static(prefix))
    }
}

impl MessageId {
    /// Returns the id of a row of steps. `numbers` are those of its series and of the row. With
    /// fewer numbers, the id sorts just before the rows that [are under](Self::is_under) it.
    pub(crate) fn of_steps(job: JobId, numbers: &[u32]) -> Self {
        let mut lane = [&SERIES[..], &job.to_bytes()].concat();
        for number in numbers {
            lane.extend(number.to_be_bytes());
        }
        RowLane(lane.into()).into_id()
    }

    pub(crate) fn of_update(residence: [u8; 16], number: u64) -> Self {
        RowLane::of_parts(&[&UPDATE, &residence, &number.to_be_bytes()]).into_id()
    }

    /// Returns `true` for a row of the job or the series that begins at `start`.
    pub(crate) fn is_under(&self, start: &Self) -> bool {
        self.lane.starts_with(&start.lane)
    }

    /// Returns the id of the purge that removes the steps under this id.
    pub(crate) fn purge(&self) -> Self {
        self.with_prefix(PURGE)
    }

    /// Returns the id under which this purge removes the steps.
    pub(crate) fn target_of_purge(&self) -> Self {
        self.with_prefix(SERIES)
    }

    /// Returns the lane of the owner of this job, or of this request to cancel one.
    pub(crate) fn owner(&self) -> RowLane {
        match JobLane::parse(&self.lane) {
            Some(job) => RowLane(self.lane.slice_ref(job.owner)),
            None => self.lane(),
        }
    }

    fn with_prefix(&self, prefix: [u8; 2]) -> Self {
        let rest = self.lane.get(prefix.len()..).unwrap_or_default();
        RowLane::of_parts(&[&prefix, rest]).into_id()
    }
}

impl RangeRead {
    pub(crate) fn new(key: Key, lanes: Range<RowLane>, limit: usize) -> Self {
        let lanes = lanes.start.0..lanes.end.0;
        Self { key, lanes, limit }
    }
}

fn bytes_at<const N: usize>(lane: &[u8], at: usize) -> [u8; N] {
    let found = lane.get(at..).and_then(<[u8]>::first_chunk);
    found.copied().unwrap_or([0; N])
}

#[cfg(test)]
mod tests {
    use super::super::RowKind;
    use super::*;

    #[test]
    fn each_row_of_a_queue_has_a_fixed_lane_and_its_own_kind() {
        let key = KeyHash([b'k'; 16]);
        let job = JobId::from_bytes([b'j'; 16]);
        let due = NextAttempt::from_stored(7);
        let began = Duration::from_micros(5);
        let series = MessageId::of_steps(job, &[3]);
        let check = |row: MessageId, kind, lane: &[u8]| {
            assert_eq!(row.kind(), kind);
            assert_eq!(row.lane, lane);
        };

        check(
            key.turn(began).into_id(),
            RowKind::Turn,
            b"\0\xf8\0\0\0\0\0\0\0\x05kkkkkkkkkkkkkkkk",
        );
        check(
            key.head().into_id(),
            RowKind::Head,
            b"\0\xf9kkkkkkkkkkkkkkkk",
        );
        check(
            key.ticket(1, due, job).into_id(),
            RowKind::Ticket,
            b"\0\xf9kkkkkkkkkkkkkkkk\x02\0\0\0\0\0\0\0\x07jjjjjjjjjjjjjjjj",
        );
        check(
            series.purge(),
            RowKind::Purge,
            b"\0\xfbjjjjjjjjjjjjjjjj\0\0\0\x03",
        );
        check(series, RowKind::Steps, b"\0\xfajjjjjjjjjjjjjjjj\0\0\0\x03");
        check(
            MessageId::of_update([b'r'; 16], 2),
            RowKind::Update,
            b"\0\xf7rrrrrrrrrrrrrrrr\0\0\0\0\0\0\0\x02",
        );
        assert_eq!(key.turn(began).time_of_turn(), began);
        assert_eq!(key.ticket(1, due, job).due_of_ticket(), due);
    }
}
