//! Pure: `OldestFirst`, the jobs of a queue that are due, and which of them is next.
//!
//! *Retries* wait in one line, and all other jobs in a second one. A retry goes first, because it
//! is older. But while other jobs wait, retries take at most half of the places.
//!
//! The store sorts both by `due`, so a page can be full of one line. The queue then *looks ahead*
//! for the other one, from a position that only advances. If it passes a job, that job is still
//! found when it gets to the front.

use std::collections::VecDeque;
use std::mem;
use std::time::Duration;

use crate::backend::StoredTime;
use crate::backend::auxiliary::{Message, MessageId, NextAttempt};

/// How long after its time a new job may become visible.
const COMMIT_TIME: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct OldestFirst {
    retries: Line,
    others: Line,
    /// No stored retry is due later. `None` if there is none.
    last_retry: Option<NextAttempt>,
    /// The line to look ahead for, and from where.
    ahead: Option<(Kind, NextAttempt)>,
    /// The line of the last job that has begun.
    last_begun: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Retry,
    Other,
}

#[derive(Debug)]
struct Line {
    /// The earliest is first.
    rows: VecDeque<Message>,
    /// Whether these are from a full page.
    may_have_rest: bool,
    /// No job of this line is expected between the first page and this time.
    position: NextAttempt,
}

/// What decides whether a retry may go before other jobs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Share {
    /// How many of the `places` retries have.
    pub(crate) taken: usize,
    pub(crate) places: usize,
    /// Whether they only get every second beginning. Under a rate, they may never fill their
    /// places.
    pub(crate) alternates: bool,
}

/// The times of a page.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Extent {
    pub(crate) last: NextAttempt,
    pub(crate) is_full: bool,
}

impl Kind {
    pub(crate) const ALL: [Self; 2] = [Self::Retry, Self::Other];

    /// Returns the line that gets a free place. `is_waiting` has an entry for each line.
    pub(crate) fn next(is_waiting: [bool; 2], last_begun: Self, share: Share) -> Self {
        let [do_retries_wait, do_others_wait] = is_waiting;
        let is_their_turn = last_begun == Self::Other;
        let has_share = match share.places {
            1 => is_their_turn,
            places => share.taken < places / 2 && (is_their_turn || !share.alternates),
        };
        if do_retries_wait && (has_share || !do_others_wait) {
            Self::Retry
        } else {
            Self::Other
        }
    }

    /// A job that was interrupted is due since it was stored, and is no retry.
    pub(crate) fn of(due: NextAttempt, since: StoredTime, failures: u32) -> Self {
        if failures > 0 && due.time() != since {
            Self::Retry
        } else {
            Self::Other
        }
    }

    pub(crate) fn of_row(row: &Message) -> Self {
        Self::of(row.due, row.since, row.failures)
    }
}

impl OldestFirst {
    pub(crate) const fn new() -> Self {
        Self {
            retries: Line::new(),
            others: Line::new(),
            last_retry: None,
            ahead: None,
            last_begun: Kind::Other,
        }
    }

    /// Records that an earlier queue has left jobs, which may be retries.
    pub(crate) const fn expect_any_retry(&mut self) {
        self.last_retry = Some(NextAttempt::LATEST);
    }

    /// Records that the queue stores a job that is `due` at this time.
    pub(crate) fn expect(&mut self, kind: Kind, due: NextAttempt) {
        if kind == Kind::Retry {
            if self.last_retry < Some(self.retries.position) {
                self.retries.position = due;
            }
            self.last_retry = self.last_retry.max(Some(due));
        }
        let line = self.line(kind);
        line.position = line.position.min(due);
    }

    /// Takes the due jobs of the first page, the earliest first.
    pub(crate) fn handle_first_page(&mut self, jobs: Vec<Message>, extent: Extent) {
        self.clear();
        for job in jobs {
            let line = self.line(Kind::of_row(&job));
            line.rows.push_back(job);
            line.may_have_rest = extent.is_full;
        }

        if extent.is_full {
            let shorter = if self.retries.rows.len() < self.others.rows.len() {
                Kind::Retry
            } else {
                Kind::Other
            };
            let from = self.line(shorter).position.max(extent.last);
            self.ahead = Some((shorter, from));
        }
    }

    /// Returns the time from which another page must be read, if any.
    pub(crate) fn poll_ahead(&self, now: StoredTime) -> Option<NextAttempt> {
        let (kind, from) = self.ahead?;
        let may_exist = kind == Kind::Other || Some(from) <= self.last_retry;
        if may_exist && from.is_due_by(now) {
            Some(from)
        } else {
            None
        }
    }

    /// Takes the due jobs of that page, which was read at the time `now`.
    pub(crate) fn handle_ahead(&mut self, mut jobs: Vec<Message>, extent: Extent, now: StoredTime) {
        let Some((kind, from)) = self.ahead.take() else {
            return;
        };
        jobs.retain(|job| Kind::of_row(job) == kind);
        let line = self.line(kind);

        if let Some(first) = jobs.first() {
            line.position = first.due;
            line.may_have_rest = extent.is_full;
            // Jobs with the same time can be in both pages.
            jobs.retain(|job| line.rows.iter().all(|known| known.id != job.id));
            line.rows.extend(jobs);
        } else if extent.is_full && extent.last.is_due_by(now) {
            // A page can't begin among the rows of one millisecond, so the rest of them is passed.
            let next = NextAttempt::at(from.time() + Duration::from_millis(1));
            let position = extent.last.max(next);
            line.position = position;
            self.ahead = Some((kind, position));
        } else {
            let margin = match kind {
                Kind::Retry => Duration::ZERO,
                Kind::Other => COMMIT_TIME,
            };
            let passed = now.to_duration().saturating_sub(margin);
            line.position = NextAttempt::at(StoredTime::floor(passed));
        }
    }

    /// Returns the job for a free place.
    pub(crate) fn pop(&mut self, share: Share) -> Option<(Message, Kind)> {
        let do_others_wait = !self.others.rows.is_empty() || self.others.may_have_rest;
        let is_waiting = [!self.retries.rows.is_empty(), do_others_wait];
        let kind = Kind::next(is_waiting, self.last_begun, share);
        Some((self.line(kind).rows.pop_front()?, kind))
    }

    pub(crate) const fn handle_begun(&mut self, kind: Kind) {
        self.last_begun = kind;
    }

    /// Returns `true`, once, if a line is empty and the store may have more for it.
    pub(crate) fn poll_exhausted(&mut self) -> bool {
        let mut is_exhausted = false;
        for line in [&mut self.retries, &mut self.others] {
            is_exhausted |= line.rows.is_empty() && mem::take(&mut line.may_have_rest);
        }
        is_exhausted
    }

    pub(crate) fn remove(&mut self, row: &MessageId) {
        for line in [&mut self.retries, &mut self.others] {
            line.rows.retain(|job| job.id != *row);
        }
    }

    pub(crate) fn clear(&mut self) {
        self.ahead = None;
        for line in [&mut self.retries, &mut self.others] {
            line.rows.clear();
            line.may_have_rest = false;
        }
    }

    /// Returns `true` if the jobs of the last pages have all begun, and no others were due.
    pub(crate) fn is_drained(&self) -> bool {
        self.len() == 0 && !self.retries.may_have_rest && !self.others.may_have_rest
    }

    pub(crate) fn len(&self) -> usize {
        self.retries.rows.len() + self.others.rows.len()
    }

    const fn line(&mut self, kind: Kind) -> &mut Line {
        match kind {
            Kind::Retry => &mut self.retries,
            Kind::Other => &mut self.others,
        }
    }
}

impl Line {
    const fn new() -> Self {
        Self {
            rows: VecDeque::new(),
            may_have_rest: false,
            position: NextAttempt::EARLIEST,
        }
    }
}
