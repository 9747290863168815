//! Pure: `Queue`, which decides when the rows of a queue are read, and what is stored for its jobs.
//! `beginning.rs` decides which of them begin.
//!
//! The shell alternates between reads and commits, so a row of a page can only be outdated by a
//! change that this still has.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use noex_core::Creation;
use noex_gen_server::durable::{JobId, JobOptions};

use super::page_start::PageStart;
use super::running::Running;
use crate::backend::auxiliary::{Message, MessageId, NextAttempt};
use crate::backend::{JobLane, JobState, Stage, StoredTime, Version};
use crate::jobs::functions::{Next, Setting};
use crate::jobs::orders::{ByKey, Extent, Kind, OldestFirst, Pace, is_turn_row};
use crate::jobs::rows::{
    Abandoned, Cancellation, Change, Effect, End, JobRow, ReadSteps, Reason, Setback, Step, Write,
    cancelled_by, is_discarded, is_over, is_purge, is_step_row, purge_all, write,
};
use crate::jobs::{Failure, JobError, JobKey};
use crate::messages::{has_reached_a_limit, stored_cause};

/// For how long the rows of a page are used. An operator may have parked them since.
const PAGE_TIME: Duration = Duration::from_secs(1);

pub(crate) const DISCARDED: &str = "an operator has discarded it";

/// The values of `due` that a page can have.
pub(crate) type Times = RangeInclusive<NextAttempt>;

/// How an attempt has ended.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// With this cast for the owner, if any.
    Done(Option<Bytes>),
    Failed(Failure),
    Interrupted,
}

/// What the shell must do about a page.
#[derive(Debug, Default)]
pub(crate) struct Errands {
    /// The running attempts to interrupt.
    pub(crate) aborted: Vec<JobId>,
    /// The other requests to cancel. The shell must look up their jobs.
    pub(crate) cancellations: Vec<Cancellation>,
}

#[derive(Debug)]
pub(crate) struct Queue {
    pub(crate) options: JobOptions,
    pub(crate) number: u8,
    pub(crate) node: Creation,
    pub(crate) started: StoredTime,
    /// The due jobs of the last pages, unless there are `turns`.
    pub(crate) lines: OldestFirst,
    pub(crate) turns: Option<ByKey>,
    page_start: PageStart,
    read_at: StoredTime,
    /// When the rows before the filed jobs were read.
    front_read_at: StoredTime,
    /// Whether the store may have rows that the last page has not.
    pub(crate) has_more: bool,
    /// Whether these may be requests to cancel.
    pub(crate) may_miss_requests: bool,
    /// When the first job is due that this queue knows of, and has not in its lines.
    next_due: Option<StoredTime>,
    /// When the last job that an operator has retried may begin, and when that was decided.
    pub(crate) retried_at: StoredTime,
    pub(crate) paced_at: StoredTime,

    /// What holds for the function, after the controls.
    pub(crate) setting: Setting,
    pub(crate) is_suspended: bool,
    pub(crate) controls_version: Option<Version>,
    pub(crate) controls_read_at: StoredTime,
    pub(crate) pace: Pace,
    /// When the last round has begun, as a time since 1970.
    pub(crate) round: Duration,

    /// The attempts that take a place. `None` if an operator has taken the row away.
    pub(crate) running: BTreeMap<JobId, Option<Running>>,
    /// The next commit, by the row that each change replaces.
    pub(crate) changes: BTreeMap<MessageId, Effect>,
    /// The rows of series that go with these changes.
    step_writes: BTreeMap<MessageId, Vec<Write>>,
    /// The stored purges.
    purges: BTreeSet<MessageId>,
    /// Whether a release with `per` may have left its rows, and the removals of these.
    needs_sweep: bool,
    swept: Vec<Write>,
    pub(crate) is_stopping: bool,
}

impl Outcome {
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Done(Some(cast)) => cast.len(),
            Self::Done(None) | Self::Failed(_) | Self::Interrupted => 0,
        }
    }
}

impl Queue {
    pub(crate) const fn new(
        options: JobOptions,
        number: u8,
        node: Creation,
        now: StoredTime,
    ) -> Self {
        Self {
            options,
            number,
            node,
            started: now,
            lines: OldestFirst::new(),
            turns: None,
            page_start: PageStart::NEW,
            read_at: StoredTime::ZERO,
            front_read_at: StoredTime::ZERO,
            has_more: true,
            may_miss_requests: false,
            next_due: None,
            retried_at: StoredTime::ZERO,
            paced_at: StoredTime::ZERO,
            setting: Setting::new(options.limit, options.rate),
            is_suspended: false,
            controls_version: None,
            controls_read_at: StoredTime::ZERO,
            pace: Pace(Duration::ZERO),
            round: Duration::ZERO,
            running: BTreeMap::new(),
            changes: BTreeMap::new(),
            step_writes: BTreeMap::new(),
            purges: BTreeSet::new(),
            needs_sweep: false,
            swept: Vec::new(),
            is_stopping: false,
        }
    }

    /// Lets the keys take turns, if the function has `per` and this queue counts its jobs.
    pub(crate) fn open_turns(&mut self, key: JobKey, has_commits: bool) {
        match self.options.per {
            _ if self.number != 0 => {}
            Some(per) if self.options.alias_of.is_none() => {
                self.turns = Some(ByKey::new(per, key, has_commits));
            }
            Some(_) | None => self.needs_sweep = has_commits,
        }
    }

    /// Takes a purge from an earlier queue, or the row of a job that it has begun.
    pub(crate) fn handle_left(
        &mut self,
        row: Message,
        is_up: impl Fn(Creation) -> bool,
        now: StoredTime,
    ) {
        if is_purge(&row.id) {
            self.purges.insert(row.id);
            return;
        }
        if row.job_state() != Some(JobState::Running) {
            return self.lines.expect_any_retry();
        }
        let Some(job) = self.decode(row) else { return };

        let old = job.row_id();
        let (setback, reason) = if job.data.node.map(Creation::from_bits).is_some_and(is_up) {
            job.evicted(&self.options, now)
        } else {
            (job.crashed(&self.options, now), Reason::Crash)
        };
        self.set_back(old, setback, reason, now);
    }

    pub(crate) const fn handle_wake_up(&mut self) {
        self.has_more = true;
    }

    /// From now on, no job begins, and no failure counts.
    pub(crate) const fn handle_stop(&mut self) {
        self.is_stopping = true;
    }

    /// Returns `true` if a page must be read now.
    pub(crate) fn poll_read(&mut self, now: StoredTime) -> bool {
        let is_stale = now.abs_diff(self.read_at) >= PAGE_TIME;
        if is_stale && self.lines.len() > 0 {
            self.lines.clear();
            self.has_more = true;
        }
        if self.lines.poll_exhausted() {
            self.has_more = true;
        }
        if self.next_due.take_if(|due| *due <= now).is_some() {
            self.has_more = true;
        }
        // Without room, a read can only find rows that end or are filed.
        let is_useful =
            self.room() > 0 || is_stale || self.options.is_abortable || self.turns.is_some();
        self.has_more && is_useful && !self.is_stopping
    }

    /// Returns the time by which [`poll_read`](Self::poll_read) must be called again.
    pub(crate) fn poll_timeout(&self) -> Option<StoredTime> {
        let times = self.next_due.into_iter().chain(self.next_beginning());
        times.min().filter(|_| !self.is_stopping)
    }

    /// Records that a read begins. Later wake-ups cause another one. Returns the times of the first
    /// page, and perhaps those of a *front* that goes before it.
    pub(crate) fn handle_read_begun(&mut self, now: StoredTime) -> (Times, Option<Times>) {
        self.has_more = false;
        self.read_at = now;
        let start = self.page_start.begin(now);
        let Some(turns) = &self.turns else {
            return (start..=NextAttempt::LATEST, None);
        };
        let last_filed = *NextAttempt::FILED.end();
        let page =
            start.max(NextAttempt::from_stored(last_filed.to_stored() + 1))..=NextAttempt::LATEST;
        if now.abs_diff(self.front_read_at) < PAGE_TIME {
            return (page, None);
        }

        // The front has what operators have retried, and the filed jobs that are too old or that
        // no ticket leads to.
        self.front_read_at = now;
        let patience = self.options.give_up_after.unwrap_or(Duration::MAX);
        let since = now.to_duration().saturating_sub(patience);
        let too_old = StoredTime::floor(since.saturating_sub(Duration::from_secs(1)));
        let end = if turns.may_have_jobs() || start > last_filed {
            NextAttempt::filed(too_old)
        } else {
            last_filed
        };
        (page, Some(NextAttempt::EARLIEST..=end))
    }

    /// Takes the front, and returns its rows for the first page.
    pub(crate) fn handle_front(&mut self, mut rows: Vec<Message>) -> Vec<Message> {
        rows.retain(|row| !row.due.is_at_once());
        if has_reached_a_limit(&rows) {
            self.front_read_at = StoredTime::ZERO;
        }
        rows
    }

    /// Takes the first page.
    pub(crate) fn handle_page(&mut self, rows: Vec<Message>, now: StoredTime) -> Errands {
        let (requests, timed): (Vec<_>, Vec<_>) =
            rows.into_iter().partition(|row| row.due.is_at_once());
        let has_all_requests = !has_reached_a_limit(&requests);

        let mut errands = Errands::default();
        for row in requests {
            match cancelled_by(&row) {
                // The request stays until the job has ended, so that no crash loses it.
                Some(id) if self.is_aborted(id, &row.id.lane) => errands.aborted.push(id),
                Some(id) => errands.cancellations.push(Cancellation::new(id, row)),
                None => self.change(row.id, Effect::Remove),
            }
        }

        let extent = extent_of(&timed);
        let first = timed.iter().map(|row| row.due).min();
        self.page_start.end(first, self.read_at, now);
        let mut jobs = Vec::new();
        for row in timed {
            if row.id.is_job() {
                jobs.push(row);
            } else if is_step_row(&row.id) || is_turn_row(&row.id) {
                // The tools of release 0.1.2 take it for a timer, and can make it due.
                let old = row.id.clone();
                self.writes_of(&old)
                    .push(write(row.id, row.data, row.since));
                self.change(old, Effect::Stay);
            } else if let Some(id) = cancelled_by(&row) {
                // An operator has retried the request.
                errands.cancellations.push(Cancellation::new(id, row));
            } else {
                self.change(row.id, Effect::Remove);
            }
        }

        let due = self.due_jobs(jobs, extent, now);
        if self.turns.is_some() {
            self.has_more |= extent.is_full && !due.is_empty();
            self.handle_arrivals(due, now);
        } else {
            self.lines.handle_first_page(due, extent);
        }

        // No job begins before all requests are known.
        self.may_miss_requests = !has_all_requests && !errands.cancellations.is_empty();
        if self.may_miss_requests {
            self.has_more = true;
            self.lines.clear();
        }
        errands
    }

    /// See [`OldestFirst::poll_ahead`].
    pub(crate) fn poll_ahead(&self) -> Option<NextAttempt> {
        self.lines.poll_ahead(self.read_at)
    }

    /// Takes the page from that time on.
    pub(crate) fn handle_ahead(&mut self, mut rows: Vec<Message>) {
        rows.retain(|row| !row.due.is_at_once());
        let extent = extent_of(&rows);
        rows.retain(|row| row.id.is_job());
        let due = self.due_jobs(rows, extent, self.read_at);
        self.lines.handle_ahead(due, extent, self.read_at);
    }

    /// Takes the row of a job that is to be cancelled, if the store has one.
    pub(crate) fn handle_found(
        &mut self,
        cancellation: Cancellation,
        row: Option<Message>,
        now: StoredTime,
    ) {
        let Cancellation { request, id, .. } = cancellation;
        let Some(row) = row else {
            let old = request.id.clone();
            return match self.forwards_to(id) {
                Some(function) => self.change(old, Effect::Forward(request, function)),
                None => self.change(old, Effect::Remove),
            };
        };

        let (job, row) = (Abandoned::without_arguments(&row), row.id);
        let has_begun = JobLane::parse(&row.lane).is_some_and(|lane| lane.stage != Stage::New);
        if has_begun && !self.options.is_abortable {
            return self.change(request.id, Effect::Refuse(id));
        }
        if self.changes.contains_key(&row) {
            // The job has just ended, or gets another row.
            self.has_more = true;
            return;
        }

        self.lines.remove(&row);
        if has_begun {
            self.writes_of(&row).push(purge_all(id, now));
        }
        self.change(row, Effect::Abandon(job, JobError::Cancelled));
        self.change(request.id, Effect::Remove);
    }

    /// Returns an unfinished purge. The shell must list the next rows to remove.
    pub(crate) fn poll_purge(&self) -> Option<MessageId> {
        self.purges.first().filter(|_| !self.is_stopping).cloned()
    }

    /// Takes these rows.
    pub(crate) fn handle_purged(&mut self, purge: MessageId, rows: Vec<Message>, is_last: bool) {
        let removals = rows.into_iter().map(|row| (row.id, None));
        self.writes_of(&purge).extend(removals);
        if is_last {
            self.purges.remove(&purge);
        }
        self.change(
            purge,
            if is_last {
                Effect::Remove
            } else {
                Effect::Stay
            },
        );
    }

    /// Returns `true` if the shell must list the rows that `per` has left. No filed job needs them.
    pub(crate) fn poll_sweep(&self) -> bool {
        self.needs_sweep && !self.has_more && self.lines.is_drained() && !self.is_stopping
    }

    /// Takes the first of these rows.
    pub(crate) fn handle_swept(&mut self, rows: Vec<Message>) {
        self.needs_sweep = !rows.is_empty();
        self.swept = rows.into_iter().map(|row| (row.id, None)).collect();
    }

    /// Takes the series that an attempt has read.
    pub(crate) fn handle_series(&mut self, id: JobId, read: ReadSteps) {
        if let Some(Some(running)) = self.running.get_mut(&id) {
            running.handle_read(read);
        }
    }

    /// Adds a step to the next commit. Returns `false` if its attempt is over.
    pub(crate) fn handle_step(
        &mut self,
        id: JobId,
        attempt: u32,
        step: Step,
        (began, now): (StoredTime, StoredTime),
    ) -> bool {
        let Some(Some(running)) = self.running.get_mut(&id) else {
            return false;
        };
        if running.job.data.attempt != attempt {
            return false;
        }

        running.job.data.trail.add_step(&step.0, began, now);
        let row = running.job.row_id();
        let writes = self.step_writes.entry(row.clone()).or_default();
        if running.add_step(step, now, writes) {
            self.changes
                .insert(row, Effect::Advance(running.job.clone()));
        } else {
            self.changes.entry(row).or_insert(Effect::Stay);
        }
        true
    }

    pub(crate) fn handle_ended(&mut self, id: JobId, outcome: Outcome, now: StoredTime) {
        let Some(mut running) = self.remove_running(id) else {
            return;
        };
        let old = running.job.row_id();
        let writes = self.step_writes.entry(old.clone()).or_default();

        match outcome {
            Outcome::Done(cast) => {
                running.job.end_attempt(End::Done, now);
                let effect = Effect::Finish(running.finish(now, writes), cast);
                self.change(old, effect);
            }
            // What it calls may have stopped with this node.
            Outcome::Failed(failure) if !self.is_stopping || failure.next == Next::End => {
                let job = running.pause(now, writes);
                let setback = job.failed(&failure, &self.options, now);
                self.set_back(old.clone(), setback, Reason::Failure, now);
                if let Some(Effect::Abandon(job, _)) = self.changes.get_mut(&old) {
                    job.has_just_failed = true;
                }
            }
            Outcome::Failed(_) | Outcome::Interrupted => {
                running.job.end_attempt(End::Interrupted, now);
                let effect = Effect::put_back(running.pause(now, writes).interrupted());
                self.change(old, effect);
            }
        }
    }

    /// Records that an operator has parked or removed the row of an attempt. It keeps its place until
    /// it has ended.
    pub(crate) fn handle_taken_away(&mut self, id: JobId) {
        if let Some(running) = self.running.get_mut(&id)
            && let Some(running) = running.take()
        {
            let row = running.job.row_id();
            self.changes.remove(&row);
            self.step_writes.remove(&row);
        }
    }

    /// Records that a change is not stored, because its row is gone.
    pub(crate) fn handle_dropped(&mut self, change: &Change) {
        if let Effect::Begin(job) = &change.effect {
            self.remove_running(job.id);
        } else if let Some(id) = change.attempt() {
            self.handle_taken_away(id);
        }
    }

    pub(crate) fn take_changes(&mut self) -> Vec<Change> {
        let mut changes = Vec::new();
        for (old, effect) in mem::take(&mut self.changes) {
            if let Effect::Begin(job) | Effect::Advance(job) = &effect {
                debug_assert_eq!(job.stage, Stage::Running, "an attempt is stored as running");
                debug_assert_eq!(job.due, NextAttempt::RUNNING, "a running row is never due");
            }
            if let Effect::Keep { job, .. } = &effect
                && !job.due.is_parked()
            {
                self.expect(job.due);
                self.lines
                    .expect(Kind::of(job.due, job.since, job.failures), job.due);
            }
            if let Effect::Put(row) = &effect
                && !row.due.is_filed()
            {
                self.page_start.expect(row.due);
            }
            let steps = self.step_writes.remove(&old).unwrap_or_default();
            let written = steps.iter().map(|(id, _)| id);
            self.purges
                .extend(written.filter(|id| is_purge(id)).cloned());
            changes.push(Change { old, effect, steps });
        }
        debug_assert!(self.step_writes.is_empty(), "steps go with a change");
        changes
    }

    /// Returns the turns, heads and tickets that go with these changes.
    pub(crate) fn take_turn_writes(&mut self) -> Vec<Write> {
        match &mut self.turns {
            Some(turns) => turns.take_writes(),
            None => mem::take(&mut self.swept),
        }
    }

    /// Returns the row of a running attempt.
    pub(crate) fn row_of(&self, id: JobId) -> Option<MessageId> {
        Some(self.running.get(&id)?.as_ref()?.job.row_id())
    }

    /// Returns the size of the row of a running attempt.
    pub(crate) fn size_of(&self, id: JobId) -> usize {
        let running = self.running.get(&id).and_then(Option::as_ref);
        running.map_or(0, |running| running.job.size())
    }

    fn remove_running(&mut self, id: JobId) -> Option<Running> {
        if let Some(turns) = &mut self.turns {
            turns.handle_ended(id);
        }
        self.running.remove(&id)?
    }

    fn is_aborted(&self, id: JobId, owner: &[u8]) -> bool {
        let running = self.running.get(&id).and_then(Option::as_ref);
        self.options.is_abortable && running.is_some_and(|running| running.job.owner == owner)
    }

    /// Returns those of the `jobs` that wait for a place, the earliest first. Ends those that need
    /// none.
    fn due_jobs(&mut self, jobs: Vec<Message>, extent: Extent, now: StoredTime) -> Vec<Message> {
        let changes = self.changes.len();
        let mut due = Vec::new();
        for row in jobs {
            let lane = JobLane::parse(&row.id.lane).expect("it is a job");
            // An operator has retried it, and its last attempt has not ended yet.
            if self.running.contains_key(&lane.id) || self.changes.contains_key(&row.id) {
                continue;
            }

            if is_discarded(&row) {
                let job = Abandoned::without_arguments(&row);
                self.writes_of(&row.id).push(purge_all(job.id, now));
                let effect = match self.options.give_up_after {
                    Some(_) => Effect::Abandon(job, JobError::GaveUp(DISCARDED.into())),
                    None => Effect::Remove,
                };
                self.change(row.id, effect);
            } else if lane.stage != Stage::New && !row.due.is_due_by(now) {
                // A new job is never early, because the clock of its owner may be ahead.
                self.expect(row.due);
            } else if is_over(row.since, &self.options, now)
                && let Ok(job) = JobRow::decode(&row)
                && let Some(setback) = job.obstacle(&self.options, self.started, now)
            {
                self.set_back(row.id, setback, Reason::Failure, now);
            } else {
                due.push(row);
            }
        }

        self.has_more |= extent.is_full && self.changes.len() > changes;
        due.sort_by(|one, other| (one.due, &one.id).cmp(&(other.due, &other.id)));
        due
    }

    /// Parks a row that is damaged.
    pub(crate) fn decode(&mut self, row: Message) -> Option<JobRow> {
        let cause = match JobRow::decode(&row) {
            Ok(job) => return Some(job),
            Err(cause) => cause,
        };
        let parked = Message {
            due: NextAttempt::PARKED,
            failures: row.failures.max(1),
            error: Some(stored_cause(&cause)),
            ..row
        };
        self.change(parked.id.clone(), Effect::Park(parked));
        None
    }

    pub(crate) fn set_back(
        &mut self,
        old: MessageId,
        setback: Setback,
        reason: Reason,
        now: StoredTime,
    ) {
        let effect = match setback {
            Setback::Kept(job) => Effect::Keep { job, reason },
            Setback::GaveUp(job) => {
                if let Some(series) = job.series() {
                    self.writes_of(&old).push(series.purge(now));
                }
                let cause = job.error.as_deref().unwrap_or_default().into();
                Effect::Abandon(job.into(), JobError::GaveUp(cause))
            }
        };
        self.change(old, effect);
    }

    fn expect(&mut self, due: NextAttempt) {
        self.page_start.expect(due);
        self.next_due = Some(due.time().min(self.next_due.unwrap_or_else(|| due.time())));
    }

    fn writes_of(&mut self, old: &MessageId) -> &mut Vec<Write> {
        self.step_writes.entry(old.clone()).or_default()
    }

    pub(crate) fn change(&mut self, old: MessageId, effect: Effect) {
        self.changes.insert(old, effect);
    }
}

/// Returns the extent of the rows of a page that wait for a time.
fn extent_of(rows: &[Message]) -> Extent {
    let times = rows.iter().map(|row| row.due);
    Extent {
        last: times.max().unwrap_or(NextAttempt::EARLIEST),
        is_full: has_reached_a_limit(rows),
    }
}

#[cfg(test)]
#[path = "machine_tests.rs"]
mod tests;
