//! Pure: `Page`, the earliest rows of a queue, and `PagePart`, which selects them.

use std::ops::RangeInclusive;

use noex_core::sorted::sort_by;

use super::queue_row::QueueRow;
use super::stored_job::StoredJob;
use super::write::Write;
use crate::backend::StoredTime;
use crate::backend::auxiliary::{Message, NextAttempt};
use crate::backend::auxiliary_tables::PAGE_BYTES;
use crate::backend::message_page::has_reached_a_limit;

#[derive(Debug)]
pub(crate) struct Page {
    /// The earliest is first. An order only gets those that are due and just need a place.
    pub(crate) jobs: Vec<StoredJob>,
    /// The queue handles these itself.
    pub(crate) others: Vec<QueueRow>,
    /// The times of the first row and the last one, whether or not they are among the `jobs`.
    pub(crate) first: NextAttempt,
    pub(crate) last: NextAttempt,
    /// When the newest row with a time was created.
    pub(crate) newest: StoredTime,
    /// Whether the store may have left out rows with a time, and requests to cancel.
    pub(crate) is_full: bool,
    pub(crate) is_full_of_requests: bool,
}

/// The store sorts the jobs that an operator has made due first, then the filed ones by their age,
/// and then all others. The first two groups are the *front*.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PagePart {
    /// All rows from this position on.
    From(NextAttempt),
    /// The same, without the front.
    AfterFront(NextAttempt),
    Front,
    /// The front, without the filed jobs that were stored after this second.
    FrontUntil(StoredTime),
}

impl Page {
    /// Takes the rows of each part. Returns `None` if no part was read.
    pub(crate) fn decode(parts: Vec<Vec<Message>>) -> Option<Self> {
        // Each part has the same requests to cancel, besides its rows with a time.
        let mut parts = parts.into_iter();
        let mut timed = parts.next()?;
        let requests = Vec::from_iter(timed.extract_if(.., |row| row.due.is_at_once()));
        timed.extend(parts.flatten().filter(|row| !row.due.is_at_once()));

        let times = timed.iter().map(|row| row.due);
        let newest = timed.iter().map(|row| row.since).max();
        let mut page = Self {
            jobs: Vec::with_capacity(timed.len()),
            others: Vec::new(),
            first: times.clone().min().unwrap_or(NextAttempt::LATEST),
            last: times.max().unwrap_or(NextAttempt::EARLIEST),
            newest: newest.unwrap_or(StoredTime::ZERO),
            is_full: has_reached_a_limit(&timed),
            is_full_of_requests: has_reached_a_limit(&requests),
        };

        let requests = requests.into_iter().filter(|row| !row.id.is_job());
        for row in requests.chain(timed) {
            if row.id.kind().is_internal() {
                let write = Write::new(row.id, row.data, row.since);
                page.others.push(QueueRow::WronglyDue(write));
                continue;
            }
            match QueueRow::decode(row) {
                QueueRow::Job(job) => page.jobs.push(job),
                other => page.others.push(other),
            }
        }
        sort_by(&mut page.jobs, |one, other| {
            (one.due, &one.row_id).cmp(&(other.due, &other.row_id))
        });
        Some(page)
    }

    /// Returns the page that the store would return if it had only this new `job`.
    pub(crate) fn with_only(job: StoredJob) -> Self {
        Self {
            first: job.due,
            last: job.due,
            newest: job.since,
            is_full: job.data.len() >= PAGE_BYTES,
            is_full_of_requests: false,
            jobs: vec![job],
            others: Vec::new(),
        }
    }
}

impl PagePart {
    pub(crate) fn encode(self) -> RangeInclusive<NextAttempt> {
        match self {
            Self::From(start) => start..=NextAttempt::LATEST,
            Self::AfterFront(start) => start.max(NextAttempt::AFTER_FILED)..=NextAttempt::LATEST,
            Self::Front => NextAttempt::EARLIEST..=NextAttempt::LAST_FILED,
            Self::FrontUntil(since) => NextAttempt::EARLIEST..=NextAttempt::filed(since),
        }
    }
}
