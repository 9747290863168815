//! Pure: `Intake`, which decides when a server reads its messages and timers, and which one it
//! handles next. Times are in milliseconds since 1970.

use std::collections::VecDeque;
use std::mem;

use noex_core::sorted::SortedMap;

use super::failure::{Company, Precaution};
use super::new_data::NewData;
use super::page::{Bookmark, Page};
use crate::backend::auxiliary::{AuxiliaryRows, Message, MessageId};
use crate::backend::auxiliary_tables::PAGE_ROWS;
use crate::backend::{RowLane, StoredTime, Version};
use crate::leases::LEAD_TIME;

/// What the shell must do next.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Output {
    /// Read a page, with the lanes after this one, and pass it to `handle_page`.
    Read(Option<RowLane>),
    /// Call `handle_resume` and `take` after the messages that are in the mailbox now.
    Resume,
    /// Call `handle_timeout` at this time.
    RingAt(StoredTime),
}

/// ```text
///   Idle ── there may be rows ──► Reading ──► Handling ──► Storing ── stored ──► Idle
/// ```
#[derive(Debug, Default)]
enum Phase {
    #[default]
    Idle,
    Reading,
    Handling(Page),
    /// Until this version is stored, a read would return rows that are handled already.
    Storing(Version),
}

/// The row whose turn it is.
#[derive(Debug, Default)]
enum Attempt {
    #[default]
    None,
    /// The next commit stores it as [begun](super::failure::before_attempt).
    Counting(Message),
    /// That commit is queued.
    Counted(Message),
    /// Its handler has not reached its first commit.
    Running(Message),
    /// Its handler is being ended, because an operator has parked it.
    Parked,
}

/// What the shell must do with a row.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Task {
    Run(Message),
    /// Store it as [begun](super::failure::before_attempt). It runs after that commit.
    Count(Message),
    Park(Message),
}

#[derive(Debug, Default)]
pub(crate) struct Intake {
    phase: Phase,
    /// Where the next page begins.
    bookmark: Bookmark,
    /// How many rows this server has taken.
    taken_count: usize,
    /// Whether its pages have not been through all lanes yet.
    is_in_first_round: bool,
    /// The last versions that were queued and stored.
    queued: Version,
    stored: Version,
    /// Whether the store may have due rows that the last read has not returned.
    has_more: bool,
    is_resuming: bool,
    /// Whether the last row was counted, and so gets a commit to itself.
    is_retrying: bool,
    /// Whether this server has stored the handling of a row.
    has_progressed: bool,
    /// The timers that may differ from the page, each with the version of its last change.
    changed: SortedMap<MessageId, Version>,
    /// The timers whose data may differ from the page. They are not skipped, or a server that sets
    /// one in each call would never handle it.
    new_data: NewData,
    /// The earliest `due` that each version that is not stored yet has set.
    dues: VecDeque<Queued<StoredTime>>,
    ring_at: Option<StoredTime>,
    is_ring_new: bool,
    attempt: Attempt,
    /// The rows that are deleted by a version that is not stored yet.
    taken: VecDeque<Queued<Message>>,
}

/// An effect of a commit that is not stored yet.
#[derive(Debug)]
struct Queued<T> {
    version: Version,
    value: T,
}

impl Intake {
    /// Creates the intake of a server that has `queued` and `stored` these versions last.
    pub(crate) fn new(queued: Version, stored: Version) -> Self {
        Self {
            is_in_first_round: true,
            queued,
            stored,
            ..Self::default()
        }
    }

    pub(crate) const fn handle_wake_up(&mut self) {
        self.has_more = true;
    }

    pub(crate) const fn handle_timeout(&mut self) {
        self.ring_at = None;
        self.has_more = true;
    }

    pub(crate) const fn handle_resume(&mut self) {
        self.is_resuming = false;
    }

    /// Records that the shell reads the first page by itself.
    pub(crate) fn handle_first_read(&mut self) {
        self.phase = Phase::Reading;
    }

    pub(crate) fn handle_page(&mut self, page: Vec<Message>, now: StoredTime) {
        let (due, later): (Vec<_>, Vec<_>) =
            page.into_iter().partition(|row| row.due.is_due_by(now));
        if let Some(next) = later.iter().map(|row| row.due.time()).min() {
            self.expect(next, now);
        }
        let page = Page::new(due, mem::take(&mut self.bookmark), now);
        self.phase = if page.is_empty() {
            self.has_more |= page.has_more();
            Phase::Idle
        } else {
            Phase::Handling(page)
        };
    }

    /// Returns what to do now. It must be called between two handlers.
    ///
    /// The rows from before `crashed_at` may have caused that crash. `admit` returns whether such a
    /// suspect may run now.
    pub(crate) fn take(
        &mut self,
        now: StoredTime,
        crashed_at: StoredTime,
        mut admit: impl FnMut(Company) -> bool,
    ) -> Option<Task> {
        if let Attempt::Counted(row) = &self.attempt {
            if self.stored < self.queued {
                return None;
            }
            self.attempt = Attempt::Running(row.clone());
        }

        while let Attempt::None = self.attempt {
            let row = self.next_row(now)?;
            // A server that has crashed was no further than one page, which began at any lane.
            let is_near = self.is_in_first_round || self.taken_count < PAGE_ROWS;
            let is_inherited = row.since <= crashed_at && is_near;
            self.taken_count += 1;
            match Precaution::for_row(&row, is_inherited) {
                Precaution::None => self.attempt = Attempt::Running(row),
                Precaution::Park => {
                    self.skip_lane(&row);
                    return Some(Task::Park(self.as_queued(row)));
                }
                Precaution::Suspect(company) if !admit(company) => self.skip_lane(&row),
                Precaution::Count | Precaution::Suspect(_) => {
                    self.is_retrying = true;
                    self.attempt = Attempt::Counting(row.clone());
                    return Some(Task::Count(self.as_queued(row)));
                }
            }
        }

        let row = self.running()?.clone();
        Some(Task::Run(self.as_queued(row)))
    }

    /// Gives up the row from [`take`](Self::take), and skips the rest of its lane.
    pub(crate) fn reject(&mut self) {
        if let Attempt::Running(row) | Attempt::Counting(row) = &self.attempt {
            let row = row.clone();
            self.attempt = Attempt::None;
            self.skip_lane(&row);
        }
    }

    /// Records that the running handler is ended, and that its row must stay as it is.
    pub(crate) fn handle_parked(&mut self) {
        self.attempt = Attempt::Parked;
    }

    pub(crate) fn handle_queued(&mut self, version: Version, rows: Option<&AuxiliaryRows>) {
        self.queued = version;
        self.attempt = match mem::take(&mut self.attempt) {
            Attempt::Counting(row) => {
                self.attempt = Attempt::Counted(row);
                return;
            }
            // A call may change a timer before it runs.
            Attempt::Counted(row) if !rows.is_some_and(|rows| replaces(rows, &row)) => {
                Attempt::Counted(row)
            }
            Attempt::Running(row) => {
                // A message that has failed hides the rest of its lane.
                self.has_more |= self.is_retrying;
                self.taken.push_back(Queued {
                    version,
                    value: row,
                });
                Attempt::None
            }
            Attempt::None | Attempt::Counted(_) | Attempt::Parked => Attempt::None,
        };

        let Some(AuxiliaryRows { own, kept, .. }) = rows else {
            return;
        };
        for (id, row) in own {
            if let Some(timer) = row
                && kept.contains(id)
            {
                self.new_data.insert(timer, version, self.stored);
            } else if id.is_timer() {
                self.changed.insert(id.clone(), version);
            }
        }

        let earliest = own.values().flatten().map(|row| row.due.time()).min();
        if let Some(due) = earliest {
            self.dues.push_back(Queued {
                version,
                value: due,
            });
        }
    }

    pub(crate) fn handle_stored(&mut self, version: Version, now: StoredTime) {
        self.stored = version;
        while self
            .taken
            .pop_front_if(|row| row.version <= version)
            .is_some()
        {
            self.has_progressed = true;
        }
        while let Some(due) = self.dues.pop_front_if(|due| due.version <= version) {
            self.expect(due.value, now);
        }
        if matches!(self.phase, Phase::Idle | Phase::Storing(_)) {
            self.forget_stored_changes();
        }
    }

    pub(crate) fn poll_output(&mut self) -> Option<Output> {
        if matches!(self.phase, Phase::Storing(version) if version <= self.stored) {
            self.phase = Phase::Idle;
            self.taken.shrink_to_fit();
        }
        match self.phase {
            Phase::Idle if self.has_more => {
                self.phase = Phase::Reading;
                self.has_more = false;
                self.forget_stored_changes();
                Some(Output::Read(self.bookmark.after.clone()))
            }
            // The calls that arrive during the handler of a row go before the next one.
            Phase::Handling(_) if !self.is_resuming && !self.is_handling() => {
                self.is_resuming = true;
                Some(Output::Resume)
            }
            _ if mem::take(&mut self.is_ring_new) => self.ring_at.map(Output::RingAt),
            _ => None,
        }
    }

    /// Returns the rows that have failed, after the server has ended and its writes have an outcome.
    pub(crate) fn take_failed(&mut self) -> Vec<Message> {
        if self.stored >= self.queued {
            let running = self.running().map(|row| self.as_stored(row.clone()));
            return running.into_iter().collect();
        }
        // Later commits were not tried, and their rows must not overtake others of their lanes.
        let taken = mem::take(&mut self.taken).into_iter();
        let refused = taken.filter(|row| row.version == self.stored.next());
        refused.map(|row| self.as_stored(row.value)).collect()
    }

    /// Returns the row that may be stored as begun, although its handler has not begun.
    pub(crate) fn counted(&self) -> Option<Message> {
        match &self.attempt {
            Attempt::Counted(row) => Some(self.as_stored(row.clone())),
            Attempt::None | Attempt::Counting(_) | Attempt::Running(_) | Attempt::Parked => None,
        }
    }

    /// Returns the row that is stored as begun, and only waits for its turn to run.
    pub(crate) fn ready_to_run(&self) -> Option<&Message> {
        match &self.attempt {
            Attempt::Counted(row) if self.stored >= self.queued => Some(row),
            _ => None,
        }
    }

    /// Returns the row of the running handler, until its first commit.
    pub(crate) const fn running(&self) -> Option<&Message> {
        match &self.attempt {
            Attempt::Running(row) => Some(row),
            Attempt::None | Attempt::Counting(_) | Attempt::Counted(_) | Attempt::Parked => None,
        }
    }

    /// Returns `true` if the handler of a row has not reached its first commit.
    pub(crate) const fn is_handling(&self) -> bool {
        matches!(self.attempt, Attempt::Running(_) | Attempt::Parked)
    }

    /// Returns `true` if the outcome of each row that was taken is stored.
    pub(crate) fn is_between_rows(&self) -> bool {
        matches!(self.attempt, Attempt::None) && self.taken.is_empty()
    }

    /// Returns `true` if the next commit that the store confirms or refuses deletes a row.
    pub(crate) fn is_committing(&self) -> bool {
        self.taken
            .front()
            .is_some_and(|row| row.version == self.stored.next())
    }

    /// Returns `true` if rows may be due, and the handling of none of them is stored yet. A server
    /// with a steady flow of messages may never run out of them.
    pub(crate) fn is_at_first_row(&self) -> bool {
        (self.has_work() || self.is_handling()) && !self.has_progressed
    }

    /// Returns `true` if rows of a page wait for their turn.
    pub(crate) const fn has_page(&self) -> bool {
        matches!(self.phase, Phase::Handling(_))
    }

    /// Returns `true` if the server must wait for its commits before it takes any message.
    pub(crate) const fn is_retrying(&self) -> bool {
        self.is_retrying
    }

    pub(crate) const fn has_progressed(&self) -> bool {
        self.has_progressed
    }

    /// Returns `true` if due rows may be left.
    pub(crate) fn has_work(&self) -> bool {
        match &self.phase {
            Phase::Idle | Phase::Storing(_) => self.has_more,
            Phase::Reading => true,
            Phase::Handling(page) => self.has_more || page.has_more() || self.counted().is_some(),
        }
    }

    /// Returns the next row of the page, or ends the page.
    fn next_row(&mut self, now: StoredTime) -> Option<Message> {
        let Phase::Handling(page) = &mut self.phase else {
            return None;
        };
        self.is_retrying = false;
        while let Some(row) = page.pop(now) {
            if !self.changed.contains_key(&row.id) {
                return Some(row);
            }
        }
        self.has_more |= page.has_more();
        self.bookmark = page.end();
        self.is_in_first_round &= self.bookmark.after.is_some();
        self.phase = Phase::Storing(self.queued);
        None
    }

    /// Returns a row of the page with the data that the last commit gives it.
    fn as_queued(&self, row: Message) -> Message {
        self.new_data.row_in(self.queued, row)
    }

    /// Returns a row of the page with the data that the store has confirmed.
    fn as_stored(&self, row: Message) -> Message {
        self.new_data.row_in(self.stored, row)
    }

    fn skip_lane(&mut self, row: &Message) {
        if let Phase::Handling(page) = &mut self.phase {
            page.skip_lane(&row.id.lane());
        }
    }

    /// Reads again when a row is `due`. One that is far ahead is left to the scans.
    fn expect(&mut self, due: StoredTime, now: StoredTime) {
        if due <= now {
            self.has_more = true;
        } else if due.duration_since(now) <= LEAD_TIME && self.ring_at.is_none_or(|at| due < at) {
            self.ring_at = Some(due);
            self.is_ring_new = true;
        }
    }

    fn forget_stored_changes(&mut self) {
        self.changed.retain(|_, version| *version > self.stored);
        // A row that is taken needs its data if its commit is refused.
        if self.taken.is_empty() {
            self.new_data.forget_until(self.stored);
        }
    }
}

/// Returns `true` if `rows` remove `row`, or change more than its data.
fn replaces(rows: &AuxiliaryRows, row: &Message) -> bool {
    rows.own.contains_key(&row.id) && !rows.kept.contains(&row.id)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::backend::auxiliary::{MessageNumber, NextAttempt};

    const fn at(millis: u64) -> StoredTime {
        StoredTime::from_millis(millis)
    }

    pub(in super::super) fn row(lane: u8, number: u64, due: u64) -> Message {
        let lane = vec![lane].into();
        Message {
            id: MessageId {
                lane,
                number: MessageNumber::from_stored(number),
            },
            due: NextAttempt::from_stored(due),
            since: at(1),
            failures: 0,
            error: None,
            data: bytes::Bytes::new(),
        }
    }

    pub(in super::super) fn failed(lane: u8, number: u64) -> Message {
        Message {
            failures: 1,
            ..row(lane, number, 1)
        }
    }

    fn reading() -> Intake {
        let mut intake = Intake::new(Version::FIRST, Version::FIRST);
        intake.handle_wake_up();
        assert_eq!(intake.poll_output(), Some(Output::Read(None)));
        intake
    }

    fn take(intake: &mut Intake) -> Option<u64> {
        match intake.take(at(10), StoredTime::ZERO, |_| true)? {
            Task::Run(row) => Some(row.id.number.to_stored()),
            Task::Count(_) | Task::Park(_) => None,
        }
    }

    #[test]
    fn the_next_page_is_read_when_the_last_one_is_stored_and_only_after_a_wake_up() {
        for is_woken in [false, true] {
            let mut intake = reading();
            intake.handle_page(vec![row(1, 5, 0)], at(10));
            intake.has_more |= is_woken;
            assert_eq!(take(&mut intake), Some(5));
            intake.handle_queued(Version::new(2), None);
            assert_eq!((take(&mut intake), intake.poll_output()), (None, None));
            intake.handle_stored(Version::new(2), at(10));
            assert_eq!(intake.poll_output(), is_woken.then_some(Output::Read(None)));
        }
    }

    #[test]
    fn a_timer_that_changes_during_a_read_is_skipped() {
        let mut intake = reading();
        let timer = row(0, 0, 5);
        let own = [(timer.id.clone(), None)].into();
        let rows = AuxiliaryRows {
            own,
            ..AuxiliaryRows::default()
        };
        intake.handle_queued(Version::new(2), Some(&rows));
        intake.handle_stored(Version::new(2), at(10));
        intake.handle_page(vec![timer], at(10));
        assert_eq!(take(&mut intake), None);
    }

    #[test]
    fn a_full_page_that_is_not_due_only_sets_the_time_of_the_next_read() {
        let mut intake = reading();
        intake.handle_page(vec![row(0, 0, 20); PAGE_ROWS], at(10));
        assert_eq!(intake.poll_output(), Some(Output::RingAt(at(20))));
        assert_eq!(intake.poll_output(), None);
        intake.handle_timeout();
        assert_eq!(intake.poll_output(), Some(Output::Read(None)));
    }

    #[test]
    fn a_retry_waits_for_its_count_and_for_earlier_commits() {
        let mut intake = reading();
        intake.handle_page(vec![failed(1, 5)], at(10));
        assert_eq!(
            intake.take(at(10), StoredTime::ZERO, |_| true),
            Some(Task::Count(failed(1, 5)))
        );
        intake.handle_queued(Version::new(2), None);
        intake.handle_queued(Version::new(3), None);
        intake.handle_stored(Version::new(2), at(10));
        assert_eq!((take(&mut intake), intake.is_retrying()), (None, true));
        assert_eq!(
            (intake.take_failed(), intake.counted()),
            (vec![], Some(failed(1, 5)))
        );
        intake.handle_stored(Version::new(3), at(10));
        assert_eq!((take(&mut intake), intake.is_retrying()), (Some(5), true));
    }

    #[test]
    fn after_a_crash_the_first_message_of_each_lane_is_counted() {
        let mut intake = reading();
        intake.handle_page((0..=u8::MAX).map(|lane| row(lane, 1, 0)).collect(), at(10));
        for version in 2..2 + PAGE_ROWS as u64 {
            assert!(take(&mut intake).is_some());
            intake.handle_queued(Version::new(version), None);
            intake.handle_stored(Version::new(version), at(10));
        }
        assert_eq!(take(&mut intake), None);
        assert!(matches!(intake.poll_output(), Some(Output::Read(Some(_)))));
        intake.handle_page(vec![row(1, 2, 0)], at(10));
        assert_eq!(
            intake.take(at(10), at(7), |_| true),
            Some(Task::Count(row(1, 2, 0)))
        );
    }

    #[test]
    fn a_timer_that_is_cancelled_after_its_count_does_not_run() {
        let mut intake = reading();
        let timer = row(0, 0, 5);
        intake.handle_page(vec![timer.clone()], at(10));
        assert_eq!(
            intake.take(at(10), at(7), |_| true),
            Some(Task::Count(timer.clone()))
        );
        intake.handle_queued(Version::new(2), None);
        let rows = AuxiliaryRows {
            own: [(timer.id, None)].into(),
            ..AuxiliaryRows::default()
        };
        intake.handle_queued(Version::new(3), Some(&rows));
        intake.handle_stored(Version::new(3), at(10));
        assert_eq!((take(&mut intake), intake.counted()), (None, None));
    }

    /// Queues `version`, which gives the timer in lane 0 this `data`, and returns the due timer.
    fn repeat(intake: &mut Intake, version: u64, data: &'static str) -> Message {
        let with_data = |due| Message {
            data: data.into(),
            ..row(0, 0, due)
        };
        let mut rows = AuxiliaryRows::default();
        rows.set_kept(with_data(9_000));
        intake.handle_queued(Version::new(version), Some(&rows));
        with_data(5)
    }

    #[test]
    fn a_timer_runs_with_its_newest_data_but_fails_with_the_stored_one() {
        let mut intake = reading();
        let stored = repeat(&mut intake, 2, "stored");
        intake.handle_page(vec![row(0, 0, 5)], at(10));
        let refused = repeat(&mut intake, 3, "refused");
        assert_eq!(
            intake.take(at(10), StoredTime::ZERO, |_| true),
            Some(Task::Run(refused))
        );
        intake.handle_queued(Version::new(3), None);
        assert_eq!(take(&mut intake), None);
        intake.handle_stored(Version::new(2), at(10));
        assert_eq!(intake.take_failed(), [stored]);
    }

    #[test]
    fn a_timer_that_gets_new_data_after_its_count_runs_with_it() {
        let mut intake = reading();
        intake.handle_page(vec![row(0, 0, 5)], at(10));
        assert!(matches!(
            intake.take(at(10), at(7), |_| true),
            Some(Task::Count(_))
        ));
        intake.handle_queued(Version::new(2), None);
        let timer = repeat(&mut intake, 3, "new");
        assert_eq!(intake.counted(), Some(row(0, 0, 5)));
        intake.handle_stored(Version::new(3), at(10));
        assert_eq!(intake.take(at(10), at(7), |_| true), Some(Task::Run(timer)));
    }

    #[test]
    fn after_a_refusal_only_the_rows_of_that_commit_have_failed() {
        let mut intake = reading();
        intake.handle_page((1..=5).map(|number| row(1, number, 0)).collect(), at(10));
        for version in [2, 3, 3, 4] {
            take(&mut intake);
            intake.handle_queued(Version::new(version), None);
        }
        take(&mut intake);
        intake.handle_stored(Version::new(2), at(10));
        assert_eq!(intake.take_failed(), [row(1, 2, 0), row(1, 3, 0)]);
    }
}
