//! Pure: `OldestFirst`, the order of a function without `per`. It keeps the jobs of the last pages
//! in the two lines of a [`Share`].
//!
//! The store sorts both by `due`, so a page can be full of one line. The queue then *looks ahead*
//! for the other one, from a position that only advances. If it passes a job, that job is still
//! found when it gets to the front.

use std::collections::VecDeque;
use std::mem;
use std::time::Duration;

use super::order::{Order, OrderNotice, Read};
use super::share::Share;
use crate::backend::StoredTime;
use crate::backend::auxiliary::NextAttempt;
use crate::jobs::rows::{LineKind, Page, StoredJob};

/// How long after its time a new job may become visible.
const COMMIT_TIME: Duration = Duration::from_secs(10);

/// How many pages are read after a first one to look ahead.
const EXTRA_PAGES_MAX: usize = 8;

#[derive(Debug)]
pub(super) struct OldestFirst {
    retries: Line,
    others: Line,
    /// No stored retry is due later. `None` if there is none.
    last_retry: Option<NextAttempt>,
    /// The line to look ahead for, and from where.
    ahead: Option<(LineKind, NextAttempt)>,
    /// How many more pages may be read for that.
    pages_left: usize,
    /// Whether jobs can expire. They must then be found while no place is free, too.
    gives_up: bool,
}

#[derive(Debug)]
struct Line {
    /// The earliest is first.
    rows: VecDeque<StoredJob>,
    /// Whether these are from a full page.
    may_have_rest: bool,
    /// No job of this line is expected between the first page and this time.
    position: NextAttempt,
}

impl Order for OldestFirst {
    fn handle_page(&mut self, page: Page) {
        for line in [&mut self.retries, &mut self.others] {
            line.rows.clear();
            line.may_have_rest = false;
        }
        for job in page.jobs {
            let line = self.line(job.line());
            line.rows.push_back(job);
            line.may_have_rest = page.is_full;
        }

        self.ahead = None;
        if page.is_full {
            let shorter = if self.retries.rows.len() < self.others.rows.len() {
                LineKind::Retry
            } else {
                LineKind::Other
            };
            let from = self.line(shorter).position.max(page.last);
            self.ahead = Some((shorter, from));
            self.pages_left = EXTRA_PAGES_MAX;
        }
    }

    fn waiting(&self) -> usize {
        self.retries.rows.len() + self.others.rows.len()
    }

    fn pop(&mut self, share: Share) -> Option<StoredJob> {
        let do_others_wait = !self.others.rows.is_empty() || self.others.may_have_rest;
        let kind = share.next([!self.retries.rows.is_empty(), do_others_wait]);
        self.line(kind).rows.pop_front()
    }

    fn poll_page(&mut self) -> bool {
        let mut is_exhausted = false;
        for line in [&mut self.retries, &mut self.others] {
            is_exhausted |= line.rows.is_empty() && mem::take(&mut line.may_have_rest);
        }
        is_exhausted
    }

    fn poll_read(&mut self, count: usize, _share: Share, now: StoredTime) -> Option<Read> {
        let (kind, from) = self.ahead.filter(|_| count > 0 || self.gives_up)?;
        let may_exist = kind == LineKind::Other || Some(from) <= self.last_retry;
        if may_exist && from.is_due_by(now) && self.pages_left > 0 {
            self.pages_left -= 1;
            return Some(Read::Page(from));
        }
        self.ahead = None;
        None
    }

    fn handle_notice(&mut self, notice: OrderNotice<'_>) {
        match notice {
            OrderNotice::Page(page, read_at) => self.handle_ahead(page, read_at),
            OrderNotice::LeftRetries => self.last_retry = Some(NextAttempt::LATEST),
            OrderNotice::Waits(kind, due) => self.expect(kind, due),
            OrderNotice::Ranges(_)
            | OrderNotice::Controls(_)
            | OrderNotice::Begun(..)
            | OrderNotice::Spawned(..)
            | OrderNotice::Adopted(..)
            | OrderNotice::Ended(..) => {}
        }
    }
}

impl OldestFirst {
    pub(super) const fn new(gives_up: bool) -> Self {
        Self {
            retries: Line::new(),
            others: Line::new(),
            last_retry: None,
            ahead: None,
            pages_left: 0,
            gives_up,
        }
    }

    /// Lets the next look ahead find a job that is `due` at this time.
    fn expect(&mut self, kind: LineKind, due: NextAttempt) {
        if kind == LineKind::Retry {
            // No other retry is ahead, so the position can jump to this one.
            if self.last_retry < Some(self.retries.position) {
                self.retries.position = due;
            }
            self.last_retry = self.last_retry.max(Some(due));
        }
        let line = self.line(kind);
        line.position = line.position.min(due);
    }

    fn handle_ahead(&mut self, page: Page, read_at: StoredTime) {
        let Some((kind, from)) = self.ahead.take() else {
            return;
        };
        let mut jobs = page.jobs;
        jobs.retain(|job| job.line() == kind);
        let line = self.line(kind);

        if let Some(first) = jobs.first() {
            line.position = first.due;
            line.may_have_rest = page.is_full;
            // Jobs with the same time can be in both pages.
            jobs.retain(|job| line.rows.iter().all(|known| known.row_id != job.row_id));
            line.rows.extend(jobs);
        } else if page.is_full && page.last.is_due_by(read_at) {
            // A page can't begin among the rows of one millisecond, so the rest of them is passed.
            let next = NextAttempt::at(from.time() + Duration::from_millis(1));
            let position = page.last.max(next);
            line.position = position;
            self.ahead = Some((kind, position));
        } else {
            // The line has no job up to now, except for those whose commit is on its way.
            let margin = match kind {
                LineKind::Retry => Duration::ZERO,
                LineKind::Other => COMMIT_TIME,
            };
            let passed = read_at.to_duration().saturating_sub(margin);
            line.position = NextAttempt::at(StoredTime::floor(passed));
        }
    }

    const fn line(&mut self, kind: LineKind) -> &mut Line {
        match kind {
            LineKind::Retry => &mut self.retries,
            LineKind::Other => &mut self.others,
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
