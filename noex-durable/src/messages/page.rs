//! Pure: `Page`, the rows that a server has read, in the order in which it handles them. Times are in
//! milliseconds since 1970.
//!
//! A page is given up after a second. So slow handlers keep no other sender waiting for long, and a
//! server notices what an operator has done. The next page goes on where this one has ended.

use std::collections::VecDeque;
use std::time::Duration;

use noex_core::sorted::sort_by_key;

use crate::backend::auxiliary::Message;
use crate::backend::message_page::has_reached_a_limit;
use crate::backend::{RowLane, StoredTime};

/// For how long the rows of a page are taken.
pub(super) const PAGE_TIME: Duration = Duration::from_secs(1);

/// The parts of a page, in their usual order. Retries come last, because they often end the server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    #[default]
    Timers,
    Messages,
    Retries,
}

/// Where a page begins. The default is the start of a round.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Bookmark {
    /// The messages are those of the lanes after this one.
    pub(super) after: Option<RowLane>,
    first: Part,
    previous: Ending,
}

/// How a page has ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Ending {
    #[default]
    Finished,
    Expired,
    /// It has expired before its first row. The next one must not, or a busy server handles none.
    Unused,
}

#[derive(Debug)]
pub(super) struct Page {
    rows: VecDeque<Message>,
    begin: Bookmark,
    read_at: StoredTime,
    /// Whether a limit may have kept messages out of it.
    is_full: bool,
    /// The part of the last row that was taken.
    last_part: Option<Part>,
    round: Round,
}

/// How far the lanes have had their first turn.
#[derive(Debug)]
enum Round {
    NotBegun,
    Until(RowLane),
    Complete,
}

impl Page {
    /// Takes the `rows` that are due, as the store has returned them for `begin`.
    pub(super) fn new(mut rows: Vec<Message>, begin: Bookmark, now: StoredTime) -> Self {
        let is_full = has_reached_a_limit(&rows);
        // A server that keeps up handles the messages of all senders in the order of their arrival.
        let keeps_up = !is_full && begin == Bookmark::default();
        sort_by_key(&mut rows, |row| {
            let part = Part::of(row);
            let is_by_number = keeps_up && part == Part::Messages;
            (
                part < begin.first,
                part,
                is_by_number.then_some(row.id.number),
            )
        });

        Self {
            rows: rows.into(),
            begin,
            read_at: now,
            is_full,
            last_part: None,
            round: if keeps_up {
                Round::Complete
            } else {
                Round::NotBegun
            },
        }
    }

    /// Returns the next row, unless the page has ended.
    pub(super) fn pop(&mut self, now: StoredTime) -> Option<Message> {
        let may_expire = self.last_part.is_some() || self.begin.previous != Ending::Unused;
        if may_expire && now.abs_diff(self.read_at) > PAGE_TIME {
            return None;
        }
        let row = self.rows.pop_front()?;
        let part = Part::of(&row);
        self.last_part = Some(part);
        if part == Part::Messages {
            self.round = match &self.round {
                Round::Until(last) if row.id.lane() <= *last => Round::Complete,
                Round::NotBegun | Round::Until(_) => Round::Until(row.id.lane()),
                Round::Complete => Round::Complete,
            };
        }
        Some(row)
    }

    pub(super) fn skip_lane(&mut self, lane: &RowLane) {
        self.rows.retain(|row| !lane.contains(&row.id));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns `true` if there may be due rows that this page has not given out.
    pub(super) fn has_more(&self) -> bool {
        self.is_full || self.begin.after.is_some() || !self.is_empty()
    }

    /// Returns where the next page begins.
    pub(super) fn end(&self) -> Bookmark {
        let has_messages = self.rows.iter().any(|row| Part::of(row) == Part::Messages);
        let after = match &self.round {
            Round::NotBegun if has_messages => self.begin.after.clone(),
            Round::Until(last) if has_messages || self.is_full => Some(last.clone()),
            Round::NotBegun | Round::Until(_) | Round::Complete => None,
        };
        let (first, previous) = match self.last_part {
            _ if self.is_empty() => (Part::Timers, Ending::Finished),
            Some(last) => (last.next(), Ending::Expired),
            None => (self.begin.first, Ending::Unused),
        };
        Bookmark {
            after,
            first,
            previous,
        }
    }
}

impl Part {
    const fn of(row: &Message) -> Self {
        if row.due.is_at_once() {
            Self::Messages
        } else if row.failures == 0 {
            Self::Timers
        } else {
            Self::Retries
        }
    }

    const fn next(self) -> Self {
        match self {
            Self::Timers => Self::Messages,
            Self::Messages => Self::Retries,
            Self::Retries => Self::Timers,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::iter::from_fn;

    use super::super::intake::tests::{failed, row};
    use super::*;
    use crate::backend::auxiliary_tables::PAGE_ROWS;

    fn numbers(page: &mut Page, now: u64) -> Vec<u64> {
        from_fn(|| page.pop(StoredTime::from_millis(now)))
            .map(|row| row.id.number.to_stored())
            .collect()
    }

    #[test]
    fn a_small_page_has_timers_then_messages_as_they_arrived_then_retries() {
        let rows = vec![
            failed(3, 1),
            row(0, 0, 5),
            row(1, 2, 0),
            row(2, 4, 0),
            row(1, 3, 0),
        ];
        let mut page = Page::new(rows, Bookmark::default(), StoredTime::from_millis(10));
        assert_eq!(numbers(&mut page, 10), [0, 2, 3, 4, 1]);
        assert_eq!((page.has_more(), page.end()), (false, Bookmark::default()));
    }

    #[test]
    fn with_slow_handlers_each_lane_and_each_part_gets_its_turn() {
        let all = [
            row(0, 0, 5),
            failed(4, 9),
            row(1, 1, 0),
            row(2, 5, 0),
            row(1, 2, 0),
        ];
        let mut begin = Bookmark::default();
        let mut taken = Vec::new();
        for _page in 0..8 {
            let is_read =
                |row: &&Message| !row.due.is_at_once() || Some(row.id.lane()) > begin.after;
            let rows = all.iter().filter(is_read).cloned().collect();
            let mut page = Page::new(rows, begin, StoredTime::ZERO);
            taken.extend(page.pop(StoredTime::ZERO).map(|row| row.id.lane[0]));
            assert_eq!(
                (
                    page.pop(StoredTime::from_millis(1) + PAGE_TIME),
                    page.has_more()
                ),
                (None, true)
            );
            begin = page.end();
        }
        assert_eq!(taken, [0, 1, 4, 0, 2, 4, 0, 1]);
    }

    #[test]
    fn the_lanes_after_a_full_page_come_next() {
        let rows = (0..=u8::MAX).map(|lane| row(lane, 1, 0)).collect();
        let mut page = Page::new(rows, Bookmark::default(), StoredTime::ZERO);
        assert_eq!(numbers(&mut page, 0).len(), PAGE_ROWS);
        assert_eq!(page.end().after, Some(RowLane::MAX));
    }

    #[test]
    fn two_pages_in_a_row_do_not_expire_unused() {
        let mut page = Page::new(vec![row(1, 1, 0)], Bookmark::default(), StoredTime::ZERO);
        assert_eq!(numbers(&mut page, 5_000), [0; 0]);
        let mut page = Page::new(
            vec![row(1, 1, 0), row(1, 2, 0)],
            page.end(),
            StoredTime::from_millis(5_000),
        );
        assert_eq!(numbers(&mut page, 10_000), [1]);
    }
}
