//! Pure: `Intake`, which decides when a server reads its messages and timers, and which one it
//! handles next. Times are in milliseconds since 1970.

use std::collections::{BTreeMap, VecDeque};
use std::mem;

use bytes::Bytes;

use crate::backend::auxiliary::{AuxiliaryRows, Message};
use crate::backend::auxiliary_tables::{PAGE_BYTES, PAGE_ROWS};
use crate::leases::LEAD_TIME;

/// What the shell must do next.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Output {
    /// Read a page, and pass it to `handle_page`.
    Read,
    /// Call `handle_turn` and `take` after the messages that are in the mailbox now.
    Turn,
    /// Call `handle_timeout` at this time.
    RingAt(u64),
}

/// ```text
///   Idle ── there may be rows ──► Reading ──► Handling ──► Storing ── stored ──► Idle
/// ```
#[derive(Debug)]
enum Phase {
    Idle,
    Reading,
    /// The rest of the page.
    Handling(VecDeque<Message>),
    /// Until this version is stored, a read would return rows that are handled already.
    Storing(u64),
}

#[derive(Debug)]
pub(super) struct Intake {
    phase: Phase,
    /// The last versions that were queued and stored.
    queued: u64,
    stored: u64,
    /// Whether the store may have due rows that the last read has not returned.
    has_more: bool,
    has_turn: bool,
    /// Whether a message that has failed before gets a commit to itself.
    is_retrying: bool,
    /// Whether this server has stored the handling of a row.
    has_progressed: bool,
    /// The timers that may differ from the page, each with the version of its last change.
    changed: BTreeMap<Bytes, u64>,
    /// The earliest `due` that each version that is not stored yet has set.
    dues: VecDeque<Queued<u64>>,
    ring_at: Option<u64>,
    is_ring_new: bool,
    /// The row of the running handler, until its first commit.
    current: Option<Message>,
    /// The rows that are deleted by a version that is not stored yet.
    taken: VecDeque<Queued<Message>>,
}

/// An effect of a commit that is not stored yet.
#[derive(Debug)]
struct Queued<T> {
    version: u64,
    value: T,
}

impl Intake {
    /// Creates the intake of a server that has `queued` and `stored` these versions last.
    pub(super) const fn new(queued: u64, stored: u64) -> Self {
        Self {
            phase: Phase::Idle,
            queued,
            stored,
            has_more: false,
            has_turn: false,
            is_retrying: false,
            has_progressed: false,
            changed: BTreeMap::new(),
            dues: VecDeque::new(),
            ring_at: None,
            is_ring_new: false,
            current: None,
            taken: VecDeque::new(),
        }
    }

    pub(super) const fn handle_wake_up(&mut self) {
        self.has_more = true;
    }

    pub(super) const fn handle_timeout(&mut self) {
        self.ring_at = None;
        self.has_more = true;
    }

    pub(super) const fn handle_turn(&mut self) {
        self.has_turn = false;
    }

    /// Records that the shell reads the first page by itself.
    pub(super) fn handle_first_read(&mut self) {
        self.phase = Phase::Reading;
    }

    pub(super) fn handle_page(&mut self, page: Vec<Message>, now: u64) {
        let bytes: usize = page.iter().map(|row| row.data.len()).sum();
        let is_full = page.len() >= PAGE_ROWS || bytes >= PAGE_BYTES;
        let (due, later): (Vec<_>, Vec<_>) =
            page.into_iter().partition(|row| row.due.is_due_by(now));
        if let Some(next) = later.iter().map(|row| row.due.time()).min() {
            self.expect(next, now);
        }
        self.phase = if due.is_empty() {
            Phase::Idle
        } else {
            // A message that has failed hides the rest of its lane.
            self.has_more |= is_full || due.iter().any(|row| row.failures > 0);
            Phase::Handling(due.into())
        };
    }

    /// Returns the row to handle now. It must be called between two handlers.
    pub(super) fn take(&mut self) -> Option<&Message> {
        let Phase::Handling(page) = &mut self.phase else {
            return None;
        };
        let is_changed = |row: &mut Message| self.changed.contains_key(&row.id.lane);
        while page.pop_front_if(is_changed).is_some() {}
        self.is_retrying = page.front().is_some_and(|row| row.failures > 0);
        if page.is_empty() {
            self.phase = Phase::Storing(self.queued);
        } else if !self.is_retrying || self.stored >= self.queued {
            self.current = page.pop_front();
        }
        self.current.as_ref()
    }

    /// Gives up the row from [`take`](Self::take), and skips the rest of its lane.
    pub(super) fn reject(&mut self) -> Option<Message> {
        let row = self.current.take()?;
        if let Phase::Handling(page) = &mut self.phase {
            page.retain(|later| later.id.lane != row.id.lane);
        }
        Some(row)
    }

    pub(super) fn handle_queued(&mut self, version: u64, rows: Option<&AuxiliaryRows>) {
        self.queued = version;
        if let Some(row) = self.current.take() {
            self.taken.push_back(Queued {
                version,
                value: row,
            });
        }
        let Some(AuxiliaryRows { own, .. }) = rows else {
            return;
        };
        for id in own.keys() {
            if id.is_timer() {
                self.changed.insert(id.lane.clone(), version);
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

    pub(super) fn handle_stored(&mut self, version: u64, now: u64) {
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

    pub(super) fn poll_output(&mut self) -> Option<Output> {
        if matches!(self.phase, Phase::Storing(version) if version <= self.stored) {
            self.phase = Phase::Idle;
            self.taken.shrink_to_fit();
        }
        match self.phase {
            Phase::Idle if self.has_more => {
                self.phase = Phase::Reading;
                self.has_more = false;
                self.forget_stored_changes();
                Some(Output::Read)
            }
            // The calls that arrive during the handler of a row go before the next one.
            Phase::Handling(_) if !self.has_turn && self.current.is_none() => {
                self.has_turn = true;
                Some(Output::Turn)
            }
            _ if mem::take(&mut self.is_ring_new) => self.ring_at.map(Output::RingAt),
            _ => None,
        }
    }

    /// Returns the rows that have failed, after the server has ended and its writes have an outcome.
    pub(super) fn take_failed(&mut self) -> Vec<Message> {
        if self.stored >= self.queued {
            return self.current.take().into_iter().collect();
        }
        // Later commits were not tried, and their rows must not overtake others of their lanes.
        let refused = self
            .taken
            .drain(..)
            .filter(|row| row.version == self.stored + 1);
        refused.map(|row| row.value).collect()
    }

    /// Returns `true` if the handler of a row has not reached its first commit.
    pub(super) const fn is_handling(&self) -> bool {
        self.current.is_some()
    }

    /// Returns `true` if the next commit that the store confirms or refuses deletes a row.
    pub(super) fn is_committing(&self) -> bool {
        self.taken
            .front()
            .is_some_and(|row| row.version == self.stored + 1)
    }

    pub(super) const fn has_page(&self) -> bool {
        matches!(self.phase, Phase::Handling(_))
    }

    pub(super) const fn is_retrying(&self) -> bool {
        self.is_retrying
    }

    pub(super) const fn has_progressed(&self) -> bool {
        self.has_progressed
    }

    /// Returns `true` if due rows may be left.
    pub(super) fn has_work(&self) -> bool {
        match &self.phase {
            Phase::Idle | Phase::Storing(_) => self.has_more,
            Phase::Reading => true,
            Phase::Handling(page) => self.has_more || !page.is_empty(),
        }
    }

    /// Reads again when a row is `due`. One that is far ahead is left to the scans.
    fn expect(&mut self, due: u64, now: u64) {
        if due <= now {
            self.has_more = true;
        } else if u128::from(due - now) <= LEAD_TIME.as_millis()
            && self.ring_at.is_none_or(|at| due < at)
        {
            self.ring_at = Some(due);
            self.is_ring_new = true;
        }
    }

    fn forget_stored_changes(&mut self) {
        self.changed.retain(|_, version| *version > self.stored);
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::backend::auxiliary::{MessageId, MessageNumber, NextAttempt};

    pub(in super::super) fn row(lane: u8, number: u64, due: u64) -> Message {
        let lane = vec![lane].into();
        Message {
            id: MessageId {
                lane,
                number: MessageNumber::from_stored(number),
            },
            due: NextAttempt::from_stored(due),
            since: 0,
            failures: 0,
            error: None,
            data: Bytes::new(),
        }
    }

    fn reading() -> Intake {
        let mut intake = Intake::new(1, 1);
        intake.handle_wake_up();
        assert_eq!(intake.poll_output(), Some(Output::Read));
        intake
    }

    fn take(intake: &mut Intake) -> Option<u64> {
        intake.take().map(|row| row.id.number.to_stored())
    }

    #[test]
    fn the_next_page_is_read_when_the_last_one_is_stored_and_only_after_a_wake_up() {
        for is_woken in [false, true] {
            let mut intake = reading();
            intake.handle_page(vec![row(1, 5, 0)], 10);
            intake.has_more |= is_woken;
            assert_eq!(take(&mut intake), Some(5));
            intake.handle_queued(2, None);
            assert_eq!((take(&mut intake), intake.poll_output()), (None, None));
            intake.handle_stored(2, 10);
            assert_eq!(intake.poll_output(), is_woken.then_some(Output::Read));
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
        intake.handle_queued(2, Some(&rows));
        intake.handle_stored(2, 10);
        intake.handle_page(vec![timer], 10);
        assert_eq!(take(&mut intake), None);
    }

    #[test]
    fn a_full_page_that_is_not_due_only_sets_the_time_of_the_next_read() {
        let mut intake = reading();
        intake.handle_page(vec![row(0, 0, 20); PAGE_ROWS], 10);
        assert_eq!(intake.poll_output(), Some(Output::RingAt(20)));
        assert_eq!(intake.poll_output(), None);
        intake.handle_timeout();
        assert_eq!(intake.poll_output(), Some(Output::Read));
    }

    #[test]
    fn a_retry_waits_for_earlier_commits() {
        let mut intake = reading();
        let mut failed = row(1, 5, 1);
        failed.failures = 1;
        intake.handle_page(vec![failed], 10);
        intake.handle_queued(2, None);
        assert_eq!((take(&mut intake), intake.is_retrying()), (None, true));
        intake.handle_stored(2, 10);
        assert_eq!((take(&mut intake), intake.is_retrying()), (Some(5), true));
    }

    #[test]
    fn after_a_refusal_only_the_rows_of_that_commit_have_failed() {
        let mut intake = reading();
        intake.handle_page((1..=5).map(|number| row(1, number, 0)).collect(), 10);
        for version in [2, 3, 3, 4] {
            take(&mut intake);
            intake.handle_queued(version, None);
        }
        take(&mut intake);
        intake.handle_stored(2, 10);
        assert_eq!(intake.take_failed(), [row(1, 2, 0), row(1, 3, 0)]);
    }
}
