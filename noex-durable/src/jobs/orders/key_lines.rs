//! Pure: `KeyLines`, the waiting jobs and the running attempts of one key.

use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

use super::pace::Pace;
use super::share::{Kind, Share};
use super::turn_rows::{Head, Sought, Ticket};
use crate::backend::auxiliary::Message;
use crate::backend::{KeyHash, Lane};
use crate::jobs::functions::Setting;

#[derive(Debug)]
pub(super) struct KeyLines {
    pub(super) setting: Setting,
    /// It is also the key's place among those that wait.
    pub(super) pace: Pace,
    pub(super) running: usize,
    /// How many of the running attempts are retries.
    pub(super) retries: usize,
    /// Since when its retry waits, if its new jobs have passed that one.
    pub(super) retry_since: Option<Duration>,
    last_begun: Kind,
    /// The retries, and the other jobs.
    lines: [Line; 2],
    pub(super) stored: Option<Head>,
    /// Whether its first tickets have named no job. Many may follow, so other keys don't wait for
    /// it.
    pub(super) is_clearing: bool,
}

#[derive(Debug, Default)]
struct Line {
    /// The jobs that were read for this commit, by the lanes of their tickets.
    at_hand: BTreeMap<Lane, Waiting>,
    /// The lane from which the next read of tickets begins. `None` if all tickets were read.
    unread: Option<Lane>,
}

#[derive(Debug)]
pub(super) struct Waiting {
    /// It is stored if the `row` is filed.
    pub(super) ticket: Ticket,
    pub(super) row: Message,
}

impl KeyLines {
    pub(super) fn new(setting: Setting, stored: Option<Head>, now: Duration) -> Self {
        let head = stored.clone().unwrap_or_else(|| {
            let pace = Pace(now.saturating_sub(setting.interval()));
            Head::new(pace, Kind::Other, [None, None])
        });
        let mut pace = head.pace();
        pace.rewind(now);

        Self {
            setting,
            pace,
            running: 0,
            retries: 0,
            retry_since: None,
            last_begun: if head.was_retry {
                Kind::Retry
            } else {
                Kind::Other
            },
            lines: head.fronts.map(|unread| Line {
                unread,
                ..Line::default()
            }),
            stored,
            is_clearing: false,
        }
    }

    /// Returns since when, or from when on, its rate lets a job begin.
    pub(super) fn ready_at(&self) -> Duration {
        self.pace.next(self.setting.interval())
    }

    pub(super) fn has_jobs(&self) -> bool {
        self.lines.iter().any(Line::has_jobs)
    }

    pub(super) fn has_new_jobs(&self) -> bool {
        self.lines[Kind::Other as usize].has_jobs()
    }

    /// Returns how many of its jobs may begin `now`.
    pub(super) fn room(&self, now: Duration) -> usize {
        if self.setting.is_paused || !self.has_jobs() {
            return 0;
        }
        let limit = self.setting.limit.unwrap_or(usize::MAX);
        let allowed = self.pace.allowed(self.setting.interval(), now);
        limit.saturating_sub(self.running).min(allowed)
    }

    pub(super) fn add(&mut self, kind: Kind, job: Waiting) {
        let line = &mut self.lines[kind as usize];
        line.at_hand.insert(job.ticket.place.clone(), job);
    }

    /// Seeks `count` tickets of a line, and the one after them.
    pub(super) fn seek(&self, key: KeyHash, kind: Kind, count: usize) -> Option<Sought> {
        let from = self.lines[kind as usize].unread.clone()?;
        Some((from..key.tickets(kind as u8).end, count + 1))
    }

    pub(super) fn set_unread(&mut self, kind: Kind, lane: Option<Lane>) {
        self.lines[kind as usize].unread = lane;
    }

    /// Records that the last read has found a ticket without a job.
    pub(super) fn handle_void_ticket(&mut self) {
        self.is_clearing = self.lines.iter().any(Line::needs_read);
    }

    /// Returns the line of its next job.
    pub(super) fn next_kind(&self) -> Kind {
        // Other keys can leave this one fewer places than its limit.
        let share = Share {
            taken: self.retries,
            places: self.running + 1,
            alternates: true,
            last_begun: self.last_begun,
        };
        share.next(self.lines.each_ref().map(Line::has_jobs))
    }

    /// Returns the first job of a line, or `None` if it must be read first.
    pub(super) fn pop(&mut self, kind: Kind) -> Option<Waiting> {
        if self.lines[kind as usize].needs_read() {
            return None;
        }
        if kind != self.next_kind() {
            self.retry_since = self.retry_since.or_else(|| Some(self.ready_at()));
        } else if kind == Kind::Retry {
            self.retry_since = None;
        }
        Some(self.lines[kind as usize].at_hand.pop_first()?.1)
    }

    pub(super) fn handle_begun(&mut self, kind: Kind, now: Duration) {
        self.pace.begin(self.setting.interval(), now);
        self.running += 1;
        self.retries += usize::from(kind == Kind::Retry);
        self.last_begun = kind;
    }

    pub(super) fn handle_ended(&mut self, kind: Kind) {
        self.running -= 1;
        self.retries -= usize::from(kind == Kind::Retry);
    }

    /// Removes and returns the jobs that were read and have not begun. The caller files new ones.
    pub(super) fn put_back(&mut self) -> Vec<Waiting> {
        let mut jobs = Vec::new();
        for Line { at_hand, unread } in &mut self.lines {
            if let Some(first) = at_hand.keys().next()
                && unread.as_ref().is_none_or(|unread| first < unread)
            {
                *unread = Some(first.clone());
            }
            jobs.extend(mem::take(at_hand).into_values());
        }
        jobs
    }

    pub(super) fn head(&self) -> Head {
        Head::new(
            self.pace,
            self.last_begun,
            self.lines.each_ref().map(|line| line.unread.clone()),
        )
    }

    /// Returns `true` if the next queue would miss a ticket.
    pub(super) fn is_head_outdated(&self) -> bool {
        Kind::ALL.into_iter().any(|kind| {
            let Some(unread) = &self.lines[kind as usize].unread else {
                return false;
            };
            let stored = self.stored.as_ref();
            let front = stored.and_then(|head| head.fronts[kind as usize].as_ref());
            front.is_none_or(|front| unread < front)
        })
    }
}

impl Line {
    fn has_jobs(&self) -> bool {
        self.unread.is_some() || !self.at_hand.is_empty()
    }

    /// Returns `true` if an unread ticket may come before the jobs that were read.
    fn needs_read(&self) -> bool {
        let first = self.at_hand.keys().next();
        let is_earlier = |unread| first.is_none_or(|first| unread < first);
        self.unread.as_ref().is_some_and(is_earlier)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jobs::rows::tests::job;

    const NOW: Duration = Duration::from_secs(1);

    fn lines_with(limit: Option<usize>, jobs: &[(Kind, u8)]) -> KeyLines {
        let mut lines = KeyLines::new(Setting::new(limit, None), None, NOW);
        for (kind, number) in jobs {
            add(&mut lines, *kind, *number);
        }
        lines
    }

    fn add(lines: &mut KeyLines, kind: Kind, number: u8) {
        let row = job(number).encode();
        let ticket = Ticket::new(KeyHash::MIN, kind, &row);
        lines.add(kind, Waiting { ticket, row });
    }

    fn begin(lines: &mut KeyLines) -> Option<Message> {
        let kind = lines.next_kind();
        let job = lines.pop(kind)?;
        lines.handle_begun(kind, NOW);
        Some(job.row)
    }

    #[test]
    fn retries_alternate_with_other_jobs_and_the_oldest_of_a_line_is_first() {
        use Kind::{Other, Retry};
        let mut lines = lines_with(None, &[(Other, 2), (Other, 1), (Retry, 4), (Retry, 3)]);
        for (kind, number) in [(Retry, 3), (Other, 1), (Retry, 4), (Other, 2)] {
            assert_eq!(begin(&mut lines), Some(job(number).encode()));
            lines.handle_ended(kind);
        }
    }

    #[test]
    fn running_attempts_and_a_pause_take_the_room() {
        let mut lines = lines_with(Some(2), &[(Kind::Other, 1), (Kind::Other, 2)]);
        begin(&mut lines);
        assert_eq!(lines.room(NOW), 1);
        lines.setting.is_paused = true;
        assert_eq!(lines.room(NOW), 0);
    }

    #[test]
    fn a_new_job_does_not_pass_an_unread_ticket() {
        let mut lines = lines_with(None, &[(Kind::Other, 1)]);
        lines.put_back();
        add(&mut lines, Kind::Other, 2);
        assert_eq!(begin(&mut lines), None);
    }

    #[test]
    fn only_an_earlier_ticket_outdates_the_head() {
        let mut lines = lines_with(None, &[]);
        for (number, is_outdated) in [(2, true), (3, false), (1, true)] {
            add(&mut lines, Kind::Other, number);
            lines.put_back();
            assert_eq!(lines.is_head_outdated(), is_outdated);
            lines.stored = Some(lines.head());
        }
    }
}
