//! Pure: `KeyLines`, the waiting jobs and the running attempts of one key.

use std::mem;
use std::time::Duration;

use noex_core::sorted::SortedMap;

use super::pace::Pace;
use super::share::Share;
use crate::backend::{KeyHash, RowLane};
use crate::jobs::functions::Setting;
use crate::jobs::rows::{Head, LineKind, Sought, StoredJob, Ticket};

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
    last_begun: LineKind,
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
    at_hand: SortedMap<RowLane, Waiting>,
    /// The lane from which the next read of tickets begins. `None` if all tickets were read.
    unread: Option<RowLane>,
}

#[derive(Debug)]
pub(super) struct Waiting {
    /// It is stored if the `row` is filed.
    pub(super) ticket: Ticket,
    pub(super) row: StoredJob,
}

impl KeyLines {
    pub(super) fn new(setting: Setting, stored: Option<Head>, now: Duration) -> Self {
        let head = stored.clone().unwrap_or_else(|| {
            let began = now.saturating_sub(setting.interval());
            Head::new(began, LineKind::Other, [None, None])
        });
        let mut pace = Pace(head.began());
        pace.rewind(now);

        Self {
            setting,
            pace,
            running: 0,
            retries: 0,
            retry_since: None,
            last_begun: if head.was_retry {
                LineKind::Retry
            } else {
                LineKind::Other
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
        self.lines[LineKind::Other as usize].has_jobs()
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

    pub(super) fn add(&mut self, kind: LineKind, job: Waiting) {
        let line = &mut self.lines[kind as usize];
        line.at_hand.insert(job.ticket.place.clone(), job);
    }

    /// Seeks `count` tickets of a line, and the one after them.
    pub(super) fn seek(&self, key: KeyHash, kind: LineKind, count: usize) -> Option<Sought> {
        let from = self.lines[kind as usize].unread.clone()?;
        Some((from..key.tickets(kind as u8).end, count + 1))
    }

    pub(super) fn set_unread(&mut self, kind: LineKind, lane: Option<RowLane>) {
        self.lines[kind as usize].unread = lane;
    }

    /// Records that the last read has found a ticket without a job.
    pub(super) fn handle_void_ticket(&mut self) {
        self.is_clearing = self.lines.iter().any(Line::needs_read);
    }

    /// Returns the line of its next job.
    pub(super) fn next_kind(&self) -> LineKind {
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
    pub(super) fn pop(&mut self, kind: LineKind) -> Option<Waiting> {
        if self.lines[kind as usize].needs_read() {
            return None;
        }
        if kind != self.next_kind() {
            self.retry_since = self.retry_since.or_else(|| Some(self.ready_at()));
        } else if kind == LineKind::Retry {
            self.retry_since = None;
        }
        Some(self.lines[kind as usize].at_hand.pop_first()?.1)
    }

    pub(super) fn handle_begun(&mut self, kind: LineKind, now: Duration) {
        self.pace.begin(self.setting.interval(), now);
        self.take_place(kind);
        self.last_begun = kind;
    }

    pub(super) fn take_place(&mut self, kind: LineKind) {
        self.running += 1;
        self.retries += usize::from(kind == LineKind::Retry);
    }

    pub(super) fn handle_ended(&mut self, kind: LineKind) {
        self.running -= 1;
        self.retries -= usize::from(kind == LineKind::Retry);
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
        let fronts = self.lines.each_ref().map(|line| line.unread.clone());
        Head::new(self.pace.0, self.last_begun, fronts)
    }

    /// Returns `true` if the next queue would miss a ticket.
    pub(super) fn is_head_outdated(&self) -> bool {
        LineKind::ALL.into_iter().any(|kind| {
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
    use noex_gen_server::durable::JobId;

    use super::*;
    use crate::jobs::rows::tests::job;

    const NOW: Duration = Duration::from_secs(1);

    fn lines_with(limit: Option<usize>, jobs: &[(LineKind, u8)]) -> KeyLines {
        let mut lines = KeyLines::new(Setting::new(limit, None), None, NOW);
        for (kind, number) in jobs {
            add(&mut lines, *kind, *number);
        }
        lines
    }

    fn add(lines: &mut KeyLines, kind: LineKind, number: u8) {
        let row = job(number).stored();
        let ticket = Ticket::new(KeyHash::MIN, kind, &row);
        lines.add(kind, Waiting { ticket, row });
    }

    fn begin(lines: &mut KeyLines) -> Option<JobId> {
        let kind = lines.next_kind();
        let job = lines.pop(kind)?;
        lines.handle_begun(kind, NOW);
        Some(job.row.id)
    }

    #[test]
    fn retries_alternate_with_other_jobs_and_the_oldest_of_a_line_is_first() {
        use LineKind::{Other, Retry};
        let mut lines = lines_with(None, &[(Other, 2), (Other, 1), (Retry, 4), (Retry, 3)]);
        for (kind, number) in [(Retry, 3), (Other, 1), (Retry, 4), (Other, 2)] {
            assert_eq!(begin(&mut lines), Some(job(number).id));
            lines.handle_ended(kind);
        }
    }

    #[test]
    fn running_attempts_and_a_pause_take_the_room() {
        let mut lines = lines_with(Some(2), &[(LineKind::Other, 1), (LineKind::Other, 2)]);
        begin(&mut lines);
        assert_eq!(lines.room(NOW), 1);
        lines.setting.is_paused = true;
        assert_eq!(lines.room(NOW), 0);
    }

    #[test]
    fn a_new_job_does_not_pass_an_unread_ticket() {
        let mut lines = lines_with(None, &[(LineKind::Other, 1)]);
        lines.put_back();
        add(&mut lines, LineKind::Other, 2);
        assert_eq!(begin(&mut lines), None);
    }

    #[test]
    fn only_an_earlier_ticket_outdates_the_head() {
        let mut lines = lines_with(None, &[]);
        for (number, is_outdated) in [(2, true), (3, false), (1, true)] {
            add(&mut lines, LineKind::Other, number);
            lines.put_back();
            assert_eq!(lines.is_head_outdated(), is_outdated);
            lines.stored = Some(lines.head());
        }
    }
}
