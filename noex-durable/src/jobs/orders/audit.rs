//! Pure: `Audit`, a slow walk through all heads and tickets of a queue.
//!
//! A job that is cancelled, parked, discarded or too old leaves its ticket, which names its owner.
//! A key drops such tickets when it gets to them, but a paused or slow key may never do so.

use std::mem;
use std::time::Duration;

use super::turn_rows::{Head, Sought, Ticket, only};
use crate::backend::auxiliary::Message;
use crate::backend::auxiliary_tables::{PAGE_BYTES, PAGE_ROWS};
use crate::backend::{KeyHash, Lane, RowKind};
use crate::jobs::rows::Write;

/// The pauses before a walk, and after a page that had nothing to remove.
const WALK_PAUSE: Duration = Duration::from_secs(10);
const PAGE_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Audit {
    /// When the next page is read, as a time since 1970.
    pub(super) due: Option<Duration>,
    /// The rows that wait for their jobs to be read.
    page: Vec<Message>,
    /// The row after them. `None` at the end of a walk.
    next: Option<Message>,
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
    pub(super) fn handle_page(&mut self, rows: Vec<Message>, now: Duration) -> bool {
        let is_first = self.next.take().is_none();
        let mut bytes = 0;
        for row in rows {
            if self.page.len() == PAGE_ROWS || bytes >= PAGE_BYTES {
                self.next = Some(row);
                break;
            }
            if is_ticket(&row) {
                bytes += Ticket::decode(&row).size;
            }
            self.page.push(row);
        }
        self.due = Some(
            now + if self.next.is_some() {
                PAGE_PAUSE
            } else {
                WALK_PAUSE
            },
        );
        is_first && self.page.is_empty()
    }

    /// Takes the job of each ticket, and removes the tickets that have none.
    pub(super) fn handle_jobs(
        &mut self,
        found: Vec<Vec<Message>>,
        writes: &mut Vec<Write>,
        now: Duration,
    ) -> Vec<Audited> {
        let mut jobs = found.into_iter().map(|mut rows| rows.pop());
        let mut keys = Vec::new();
        // The tickets of a key follow its head.
        for row in mem::take(&mut self.page) {
            if !is_ticket(&row) {
                let (key, head) = Head::decode(&row);
                keys.push(Audited {
                    key,
                    head,
                    may_have_tickets: false,
                });
            } else if !jobs.next().flatten().is_some_and(|job| job.due.is_filed()) {
                writes.push((row.id, None));
                if self.next.is_some() {
                    self.due = Some(now);
                }
            } else if let Some(key) = keys.last_mut() {
                key.may_have_tickets = true;
            }
        }
        if let Some(key) = keys.last_mut() {
            key.may_have_tickets |= self.next.as_ref().is_some_and(is_ticket);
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
            .map_or(Lane::TURNS.end, |row| row.id.lane());
        vec![(from..Lane::KEY_ROWS.end, PAGE_ROWS + 1)]
    }

    pub(super) fn seek_jobs(&self) -> Vec<Sought> {
        let tickets = self.page.iter().filter(|row| is_ticket(row));
        tickets.map(|row| only(&Ticket::decode(row).job)).collect()
    }
}

fn is_ticket(row: &Message) -> bool {
    row.id.kind() == RowKind::Ticket
}
