//! Pure: `Audit`, a slow walk through all heads and tickets of a queue.
//!
//! A job that is cancelled, parked, discarded or too old leaves its ticket, which names its owner.
//! A key drops such tickets when it gets to them, but a paused or slow key may never do so.
//!
//! It reads one page each second while all tickets have jobs, so a walk through a million takes
//! over an hour.

use std::mem;
use std::time::Duration;

use crate::backend::auxiliary_tables::{PAGE_BYTES, PAGE_ROWS};
use crate::backend::{KeyHash, RowLane};
use crate::jobs::rows::{Head, QueueRow, Sought, Write, only};

/// The pauses before a walk, and after a page that had nothing to remove.
const WALK_PAUSE: Duration = Duration::from_secs(10);
const PAGE_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Audit {
    /// When the next page is read, as a time since 1970.
    pub(super) due: Option<Duration>,
    /// The rows that wait for their jobs to be read.
    page: Vec<QueueRow>,
    /// The row after them. `None` at the end of a walk.
    next: Option<QueueRow>,
}

/// A key whose head was in a page.
pub(super) struct Audited {
    pub(super) key: KeyHash,
    pub(super) head: Head,
    pub(super) may_have_tickets: bool,
}

impl Audit {
    /// Keeps the walks going for as long as the store `may_have_keys`.
    pub(super) fn schedule(&mut self, may_have_keys: bool, now: Duration) {
        if may_have_keys {
            // The minimum also handles a clock that has gone back.
            self.due = Some(self.due.unwrap_or(Duration::MAX).min(now + WALK_PAUSE));
        } else {
            *self = Self::default();
        }
    }

    /// Takes the rows that were sought, as long as their jobs fit into one read. Returns `true` if
    /// the store has no head and no ticket at all.
    pub(super) fn handle_page(&mut self, rows: Vec<QueueRow>, now: Duration) -> bool {
        let is_first = self.next.take().is_none();
        let mut bytes = 0;
        for row in rows {
            if self.page.len() == PAGE_ROWS || bytes >= PAGE_BYTES {
                self.next = Some(row);
                break;
            }
            if let QueueRow::Ticket(ticket) = &row {
                bytes += ticket.size;
            }
            self.page.push(row);
        }
        self.due = match self.next {
            Some(_) => Some(now + PAGE_PAUSE),
            None => Some(now + WALK_PAUSE),
        };
        is_first && self.page.is_empty()
    }

    /// Takes the job of each ticket, and removes the tickets that have none.
    pub(super) fn handle_jobs(
        &mut self,
        found: Vec<Vec<QueueRow>>,
        writes: &mut Vec<Write>,
        now: Duration,
    ) -> Vec<Audited> {
        let mut jobs = found
            .into_iter()
            .map(|mut rows| rows.pop()?.into_filed_job());
        let mut keys = Vec::new();
        // The tickets of a key follow its head.
        for row in mem::take(&mut self.page) {
            match row {
                QueueRow::Head(row) => keys.push(Audited {
                    key: row.key,
                    head: row.head,
                    may_have_tickets: false,
                }),
                QueueRow::Ticket(ticket) => {
                    if jobs.next().flatten().is_none() {
                        writes.push(Write::removal(ticket.row_id()));
                        if self.next.is_some() {
                            self.due = Some(now);
                        }
                    } else if let Some(key) = keys.last_mut() {
                        key.may_have_tickets = true;
                    }
                }
                QueueRow::Job(_)
                | QueueRow::Discarded(_)
                | QueueRow::Cancellation(_)
                | QueueRow::Steps(..)
                | QueueRow::Purge(_)
                | QueueRow::Turn(_)
                | QueueRow::WronglyDue(_)
                | QueueRow::Update(..)
                | QueueRow::Unknown(_) => {}
            }
        }
        if let Some(key) = keys.last_mut() {
            key.may_have_tickets |= matches!(self.next, Some(QueueRow::Ticket(_)));
        }
        keys
    }

    /// Seeks the next page and the row after it, if that is due.
    pub(super) fn seek_page(&self, now: Duration) -> Vec<Sought> {
        if self.due.is_none_or(|due| due > now) {
            return Vec::new();
        }
        let from = self
            .next
            .as_ref()
            .map_or(RowLane::TURNS.end, |row| row.id().lane());
        vec![(from..RowLane::KEY_ROWS.end, PAGE_ROWS + 1)]
    }

    pub(super) fn seek_jobs(&self) -> Vec<Sought> {
        let mut jobs = Vec::new();
        for row in &self.page {
            if let QueueRow::Ticket(ticket) = row {
                jobs.push(only(&ticket.job));
            }
        }
        jobs
    }
}
