//! Pure: `Queue`, which decides when the rows of a queue are read, which jobs begin, and what is
//! stored for them.
//!
//! The shell alternates between reads and commits, so a row of a page can only be outdated by a
//! change that this still has.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use bytes::Bytes;
use noex_core::Creation;
use noex_gen_server::durable::{JOB_QUEUES, JobId, JobOptions};

use super::changes::{Abandoned, Change, Effect, Reason};
use super::failure::Next;
use super::lines::{Extent, Kind, Lines};
use super::request::{Cancellation, cancelled_by};
use super::row::{JobRow, Step, is_discarded};
use super::running::Running;
use super::setback::{Setback, Turn, is_over};
use super::step_reads::ReadSteps;
use super::step_rows::{Write, is_purge, is_step_row, purge_all, write};
use super::{Failure, JobError};
use crate::backend::auxiliary::{Message, MessageId, NextAttempt};
use crate::backend::{JobLane, JobState, Stage, StoredTime};
use crate::messages::{has_reached_a_limit, stored_cause};

/// How many attempts a queue runs if its function has no limit.
const RUNNING_MAX: usize = 1_024;

/// For how long the rows of a page are used. An operator may have parked them since.
const PAGE_TIME: Duration = Duration::from_secs(1);

/// The time between two jobs of a function that an operator has retried.
const RETRIED_INTERVAL: Duration = Duration::from_millis(10);

/// Those of this long a time begin at once.
const RETRIED_BURST: Duration = Duration::from_secs(1);

const DISCARDED: &str = "an operator has discarded it";

/// How an attempt has ended.
#[derive(Debug)]
pub(super) enum Outcome {
    /// With this cast for the owner, if any.
    Done(Option<Bytes>),
    Failed(Failure),
    Interrupted,
}

/// What the shell must do about a page.
#[derive(Debug, Default)]
pub(super) struct Errands {
    /// The running attempts to interrupt.
    pub(super) aborted: Vec<JobId>,
    /// The other requests to cancel. The shell must look up their jobs.
    pub(super) cancellations: Vec<Cancellation>,
}

#[derive(Debug)]
pub(super) struct Queue {
    options: JobOptions,
    number: u8,
    node: Creation,
    started: StoredTime,
    /// The due jobs of the last pages.
    lines: Lines,
    read_at: StoredTime,
    /// Whether the store may have rows that the last page has not.
    has_more: bool,
    /// When the first job is due that this queue knows of, and has not in its lines.
    next_due: Option<StoredTime>,
    /// When the last job that an operator has retried may begin.
    retried_at: StoredTime,
    /// The attempts that take a place. `None` if an operator has taken the row away.
    running: BTreeMap<JobId, Option<Running>>,
    /// The next commit, by the row that each change replaces.
    changes: BTreeMap<MessageId, Effect>,
    /// The rows of series that go with these changes.
    step_writes: BTreeMap<MessageId, Vec<Write>>,
    /// The stored purges.
    purges: BTreeSet<MessageId>,
    is_stopping: bool,
}

impl Outcome {
    pub(super) fn size(&self) -> usize {
        match self {
            Self::Done(Some(cast)) => cast.len(),
            Self::Done(None) | Self::Failed(_) | Self::Interrupted => 0,
        }
    }
}

impl Queue {
    pub(super) const fn new(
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
            lines: Lines::new(),
            read_at: StoredTime::ZERO,
            has_more: true,
            next_due: None,
            retried_at: StoredTime::ZERO,
            running: BTreeMap::new(),
            changes: BTreeMap::new(),
            step_writes: BTreeMap::new(),
            purges: BTreeSet::new(),
            is_stopping: false,
        }
    }

    /// Takes a purge from an earlier queue, or the row of a job that it has begun.
    pub(super) fn handle_left(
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
            job.evicted(&self.options)
        } else {
            (job.crashed(&self.options), Reason::Crash)
        };
        self.set_back(old, setback, reason, now);
    }

    pub(super) const fn handle_wake_up(&mut self) {
        self.has_more = true;
    }

    /// From now on, no job begins, and no failure counts.
    pub(super) const fn handle_stop(&mut self) {
        self.is_stopping = true;
    }

    /// Returns `true` if a page must be read now.
    pub(super) fn poll_read(&mut self, now: StoredTime) -> bool {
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
        // Without room, a read can only find rows that end.
        let is_useful = self.room() > 0 || is_stale || self.options.is_abortable;
        self.has_more && is_useful && !self.is_stopping
    }

    /// Returns the time by which [`poll_read`](Self::poll_read) must be called again.
    pub(super) const fn poll_timeout(&self) -> Option<StoredTime> {
        self.next_due
    }

    /// Records that a read begins. Later wake-ups cause another one.
    pub(super) const fn handle_read_begun(&mut self, now: StoredTime) {
        self.has_more = false;
        self.read_at = now;
    }

    /// Takes the first page.
    pub(super) fn handle_page(&mut self, rows: Vec<Message>, now: StoredTime) -> Errands {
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
        let mut jobs = Vec::new();
        for row in timed {
            if row.id.is_job() {
                jobs.push(row);
            } else if is_step_row(&row.id) {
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
        self.lines.handle_first_page(due, extent);
        // No job begins before all requests are known.
        if !has_all_requests && !errands.cancellations.is_empty() {
            self.has_more = true;
            self.lines.clear();
        }
        errands
    }

    /// See [`Lines::poll_ahead`].
    pub(super) fn poll_ahead(&self) -> Option<NextAttempt> {
        self.lines.poll_ahead(self.read_at)
    }

    /// Takes the page from that time on.
    pub(super) fn handle_ahead(&mut self, mut rows: Vec<Message>) {
        rows.retain(|row| !row.due.is_at_once());
        let extent = extent_of(&rows);
        rows.retain(|row| row.id.is_job());
        let due = self.due_jobs(rows, extent, self.read_at);
        self.lines.handle_ahead(due, extent, self.read_at);
    }

    /// Takes the row of a job that is to be cancelled, if the store has one.
    pub(super) fn handle_found(
        &mut self,
        cancellation: Cancellation,
        row: Option<MessageId>,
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
        let job = Abandoned::unread(id, request.id.lane.clone());
        self.change(row, Effect::Abandon(job, JobError::Cancelled));
        self.change(request.id, Effect::Remove);
    }

    /// Returns an unfinished purge. The shell must list the next rows to remove.
    pub(super) fn poll_purge(&self) -> Option<MessageId> {
        self.purges.first().filter(|_| !self.is_stopping).cloned()
    }

    /// Takes these rows.
    pub(super) fn handle_purged(&mut self, purge: MessageId, rows: Vec<Message>, is_last: bool) {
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

    /// Begins up to `count` jobs, if there is room for them. `admit` returns whether a job that may
    /// crash the program can run now.
    pub(super) fn begin_jobs(
        &mut self,
        count: usize,
        now: StoredTime,
        mut admit: impl FnMut(JobId, Turn) -> bool,
    ) {
        let mut left = count.min(self.places_wanted());
        if left == 0 {
            return;
        }
        let attempts = self.running.values().flatten();
        let mut retries = attempts.filter(|running| running.is_retry).count();
        // The queues of a node share these places, so each may only get one now and then.
        let places = match (self.options.limit, self.options.limit_per_node) {
            (None, Some(_)) => 1,
            _ => self.places(),
        };

        while left > 0
            && let Some((row, kind)) = self.lines.pop(retries, places)
        {
            let Some(job) = self.clear_to_begin(row, now, &mut admit) else {
                continue;
            };
            let old = job.row_id();
            let job = job.begun(&self.options, self.node, now);
            let is_retry = kind == Kind::Retry;
            self.running
                .insert(job.id, Some(Running::new(job.clone(), is_retry)));
            self.change(old, Effect::Begin(job));

            self.lines.handle_begun(kind);
            retries += usize::from(is_retry);
            left -= 1;
        }
    }

    /// Takes the series that an attempt has read.
    pub(super) fn handle_series(&mut self, id: JobId, read: ReadSteps) {
        if let Some(Some(running)) = self.running.get_mut(&id) {
            running.handle_read(read);
        }
    }

    /// Adds a step to the next commit. Returns `false` if its attempt is over.
    pub(super) fn handle_step(
        &mut self,
        id: JobId,
        attempt: u32,
        step: Step,
        now: StoredTime,
    ) -> bool {
        let Some(Some(running)) = self.running.get_mut(&id) else {
            return false;
        };
        if running.job.data.attempt != attempt {
            return false;
        }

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

    pub(super) fn handle_ended(&mut self, id: JobId, outcome: Outcome, now: StoredTime) {
        let Some(Some(running)) = self.running.remove(&id) else {
            return;
        };
        let old = running.job.row_id();
        let writes = self.step_writes.entry(old.clone()).or_default();

        match outcome {
            Outcome::Done(cast) => {
                let effect = Effect::Finish(running.finish(now, writes), cast);
                self.change(old, effect);
            }
            // What it calls may have stopped with this node.
            Outcome::Failed(failure) if !self.is_stopping || failure.next == Next::End => {
                let job = running.pause(now, writes);
                let setback = job.failed(&failure, &self.options, now);
                self.set_back(old, setback, Reason::Failure, now);
            }
            Outcome::Failed(_) | Outcome::Interrupted => {
                let effect = Effect::put_back(running.pause(now, writes).interrupted());
                self.change(old, effect);
            }
        }
    }

    /// Records that an operator has parked or removed the row of an attempt. It keeps its place until
    /// it has ended.
    pub(super) fn handle_taken_away(&mut self, id: JobId) {
        if let Some(running) = self.running.get_mut(&id)
            && let Some(running) = running.take()
        {
            let row = running.job.row_id();
            self.changes.remove(&row);
            self.step_writes.remove(&row);
        }
    }

    /// Records that a change is not stored, because its row is gone.
    pub(super) fn handle_dropped(&mut self, change: &Change) {
        if let Effect::Begin(job) = &change.effect {
            self.running.remove(&job.id);
        } else if let Some(id) = change.attempt() {
            self.handle_taken_away(id);
        }
    }

    pub(super) fn take_changes(&mut self) -> Vec<Change> {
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
            let steps = self.step_writes.remove(&old).unwrap_or_default();
            let written = steps.iter().map(|(id, _)| id);
            self.purges
                .extend(written.filter(|id| is_purge(id)).cloned());
            changes.push(Change { old, effect, steps });
        }
        debug_assert!(self.step_writes.is_empty(), "steps go with a change");
        changes
    }

    /// Returns how many jobs could begin now.
    pub(super) fn places_wanted(&self) -> usize {
        if self.is_stopping {
            return 0;
        }
        self.room().min(self.lines.len())
    }

    /// Returns the row of a running attempt.
    pub(super) fn row_of(&self, id: JobId) -> Option<MessageId> {
        Some(self.running.get(&id)?.as_ref()?.job.row_id())
    }

    /// Returns the size of the row of a running attempt.
    pub(super) fn size_of(&self, id: JobId) -> usize {
        let running = self.running.get(&id).and_then(Option::as_ref);
        running.map_or(0, |running| running.job.size())
    }

    fn places(&self) -> usize {
        let places = self.options.limit.unwrap_or(RUNNING_MAX);
        places.min(self.options.limit_per_node.unwrap_or(places))
    }

    fn room(&self) -> usize {
        self.places().saturating_sub(self.running.len())
    }

    fn is_aborted(&self, id: JobId, owner: &[u8]) -> bool {
        let running = self.running.get(&id).and_then(Option::as_ref);
        self.options.is_abortable && running.is_some_and(|running| running.job.owner == owner)
    }

    /// Only the first queue of a function counts its limit. If the job must move to that queue,
    /// returns the name of the function.
    fn forwards_to(&self, id: JobId) -> Option<&'static str> {
        self.options.limit?;
        match self.options.alias_of {
            // The releases of a deployment can disagree about the name. So a job moves only once.
            Some(function) if id.may_be_of(&self.options) => Some(function),
            _ if self.number != 0 => Some(self.options.name),
            _ => None,
        }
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
                let job = Abandoned::unread(lane.id, row.id.lane.slice_ref(lane.owner));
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

    /// Returns the job if it can begin. Otherwise stores what happens instead.
    fn clear_to_begin(
        &mut self,
        row: Message,
        now: StoredTime,
        admit: &mut impl FnMut(JobId, Turn) -> bool,
    ) -> Option<JobRow> {
        let old = row.id.clone();
        let is_retried = row.job_state() == Some(JobState::Retried);
        let job = self.decode(row.clone())?;

        // A series can't leave its queue.
        if let Some(function) = self.forwards_to(job.id)
            && job.series().is_none()
        {
            self.change(old, Effect::Forward(row, function));
        } else if let Some(setback) = job.obstacle(&self.options, self.started, now) {
            self.set_back(old, setback, Reason::Failure, now);
        } else if is_retried && let Some(time) = self.pace_retried(now) {
            self.change(old, Effect::put_back(job.again_at(NextAttempt::at(time))));
        } else if job.turn().is_some_and(|turn| !admit(job.id, turn)) {
            self.change(old, Effect::put_back(job.postponed(now)));
        } else {
            return Some(job);
        }
        None
    }

    /// Returns when the next job that an operator has retried may begin, unless that is now.
    fn pace_retried(&mut self, now: StoredTime) -> Option<StoredTime> {
        let queues = match self.options.limit {
            Some(_) => 1,
            None => u32::from(JOB_QUEUES),
        };
        let earliest = StoredTime::floor(now.to_duration().saturating_sub(RETRIED_BURST));
        self.retried_at = self.retried_at.max(earliest) + RETRIED_INTERVAL * queues;
        Some(self.retried_at).filter(|time| *time > now)
    }

    /// Parks a row that is damaged.
    fn decode(&mut self, row: Message) -> Option<JobRow> {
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

    fn set_back(&mut self, old: MessageId, setback: Setback, reason: Reason, now: StoredTime) {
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
        self.next_due = Some(due.time().min(self.next_due.unwrap_or_else(|| due.time())));
    }

    fn writes_of(&mut self, old: &MessageId) -> &mut Vec<Write> {
        self.step_writes.entry(old.clone()).or_default()
    }

    fn change(&mut self, old: MessageId, effect: Effect) {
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
#[path = "queue_tests.rs"]
mod tests;
