//! Pure: `Queue`, which decides when the rows of a queue are read, which jobs begin, and what is
//! stored for them. Times are in milliseconds since 1970.
//!
//! The shell alternates between reads and commits, so a row of a page can only be outdated by a
//! change that this still has.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::time::Duration;

use bytes::Bytes;
use noex_gen_server::durable::{JobId, JobOptions};

use super::changes::{Abandoned, Change, Effect};
use super::request::cancelled_by;
use super::row::{JobRow, Setback, Turn};
use super::{Failure, JobError};
use crate::backend::auxiliary::{Message, MessageId, NextAttempt};
use crate::backend::{JobLane, Stage, StoredTime};
use crate::messages::{has_reached_a_limit, stored_cause};

/// How many attempts a queue runs if its function has no limit.
const RUNNING_MAX: usize = 1_024;

/// For how long the rows of a page are used. An operator may have parked them since.
const PAGE_TIME: Duration = Duration::from_secs(1);

/// How an attempt has ended.
#[derive(Debug)]
pub(super) enum Outcome {
    /// With this cast for the owner, if any.
    Done(Option<Bytes>),
    Failed(Failure),
    Interrupted,
}

/// A request to cancel a job that does not run.
#[derive(Debug)]
pub(super) struct Cancellation {
    request: Message,
    id: JobId,
    /// The rows that the job may have.
    pub(super) places: Vec<MessageId>,
}

#[derive(Debug)]
pub(super) struct Queue {
    options: JobOptions,
    /// Whether its jobs go to the first queue, because the function has got a limit.
    is_forwarding: bool,
    /// The due jobs of the last page, the oldest first.
    page: VecDeque<Message>,
    read_at: StoredTime,
    /// Whether the store may have rows that the last page has not.
    has_more: bool,
    /// Whether more jobs may be due after those of the last page.
    may_have_rest: bool,
    /// When the first job is due that this queue knows of, and has not in its page.
    next_due: Option<StoredTime>,
    /// The attempts that take a place. `None` if an operator has taken the row away.
    running: BTreeMap<JobId, Option<JobRow>>,
    /// The next commit, by the row that each change replaces.
    changes: BTreeMap<MessageId, Effect>,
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
    pub(super) const fn new(options: JobOptions, number: u8) -> Self {
        Self {
            is_forwarding: options.limit.is_some() && number != 0,
            options,
            page: VecDeque::new(),
            read_at: StoredTime::ZERO,
            has_more: true,
            may_have_rest: false,
            next_due: None,
            running: BTreeMap::new(),
            changes: BTreeMap::new(),
            is_stopping: false,
        }
    }

    /// Takes a row that was stored as running when this queue started.
    pub(super) fn handle_left_running(&mut self, row: Message) {
        if let Some(job) = self.decode(row) {
            let old = job.row_id();
            let effect = Effect::failed(job.crashed());
            self.change(old, effect);
        }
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
        if is_stale && !self.page.is_empty() {
            self.page.clear();
            self.has_more = true;
        }
        if self.page.is_empty() && mem::take(&mut self.may_have_rest) {
            self.has_more = true;
        }
        if self.next_due.take_if(|due| *due <= now).is_some() {
            self.has_more = true;
        }
        // Without room, a read can only find requests to cancel.
        let is_useful = self.has_room() || is_stale || self.options.is_abortable;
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

    /// Takes a page. Returns the running attempts that must be interrupted, and the other
    /// requests to cancel.
    pub(super) fn handle_page(
        &mut self,
        rows: Vec<Message>,
        now: StoredTime,
    ) -> (Vec<JobId>, Vec<Cancellation>) {
        let is_request = |row: &&Message| !row.id.is_job();
        let requests = Vec::from_iter(rows.iter().filter(is_request).cloned());

        let mut due = Vec::new();
        let mut aborted = Vec::new();
        let mut cancellations = Vec::new();
        for row in rows {
            match JobLane::parse(&row.id.lane) {
                // An operator has retried it, and its last attempt has not ended yet.
                Some(lane) if self.running.contains_key(&lane.id) => {}
                Some(_) if self.changes.contains_key(&row.id) => {}
                // The clock of its owner may be ahead.
                Some(lane) if lane.stage == Stage::New || row.due.is_due_by(now) => due.push(row),
                Some(_) => self.expect(row.due),
                None => match cancelled_by(&row) {
                    // The request stays until the job has ended, so that no crash loses it.
                    Some(id) if self.is_aborted(id, &row.id.lane) => aborted.push(id),
                    Some(id) => cancellations.push(self.cancellation(id, row)),
                    None => self.change(row.id, Effect::Remove),
                },
            }
        }

        due.sort_by(|one, other| (one.due, &one.id).cmp(&(other.due, &other.id)));
        self.may_have_rest = has_reached_a_limit(&due);
        // No job begins before all requests are known.
        if has_reached_a_limit(&requests) && !cancellations.is_empty() {
            self.has_more = true;
            due.clear();
        }
        self.page = due.into();
        (aborted, cancellations)
    }

    /// Takes the row of a job that is to be cancelled, if the store has one.
    pub(super) fn handle_found(&mut self, cancellation: Cancellation, row: Option<MessageId>) {
        let Cancellation { request, id, .. } = cancellation;
        let Some(row) = row else {
            let old = request.id.clone();
            if self.is_forwarding {
                return self.change(old, Effect::Forward(request));
            }
            return self.change(old, Effect::Remove);
        };
        if self.changes.contains_key(&row) {
            // The job has just ended, or gets another row.
            self.has_more = true;
            return;
        }
        self.page.retain(|job| job.id != row);
        let job = Abandoned {
            id,
            owner: request.id.lane.clone(),
            stored: Bytes::new(),
        };
        self.change(row, Effect::Abandon(job, JobError::Cancelled));
        self.change(request.id, Effect::Remove);
    }

    /// Begins as many jobs of the page as there is room for. `admit` returns whether a job that may
    /// crash the program can run now.
    pub(super) fn begin_jobs(
        &mut self,
        now: StoredTime,
        mut admit: impl FnMut(JobId, Turn) -> bool,
    ) {
        while self.has_room()
            && !self.is_stopping
            && let Some(row) = self.page.pop_front()
        {
            let old = row.id.clone();
            if self.is_forwarding {
                self.change(old, Effect::Forward(row));
            } else if let Some(job) = self.decode(row) {
                let effect = if let Some(cause) = job.obstacle(now) {
                    Effect::failed(job.parked(cause))
                } else if job.turn().is_some_and(|turn| !admit(job.id, turn)) {
                    Effect::put_back(job.postponed(now))
                } else {
                    let job = job.begun(now);
                    self.running.insert(job.id, Some(job.clone()));
                    Effect::Begin(job)
                };
                self.change(old, effect);
            }
        }
    }

    /// Adds a step to the next commit. Returns `false` if its attempt is over.
    pub(super) fn handle_step(
        &mut self,
        id: JobId,
        attempt: u32,
        name: String,
        value: Bytes,
        now: StoredTime,
    ) -> bool {
        let Some(Some(job)) = self.running.get_mut(&id) else {
            return false;
        };
        if job.data.attempt != attempt {
            return false;
        }
        job.add_step(name, value, now);
        self.changes
            .insert(job.row_id(), Effect::Advance(job.clone()));
        true
    }

    pub(super) fn handle_ended(&mut self, id: JobId, outcome: Outcome, now: StoredTime) {
        let Some(Some(job)) = self.running.remove(&id) else {
            return;
        };
        let old = job.row_id();
        match outcome {
            Outcome::Done(cast) => self.change(old, Effect::Finish(job, cast)),
            // What it calls may have stopped with this node.
            Outcome::Failed(failure) if !self.is_stopping || failure.parks() => {
                self.set_back(old, job.failed(&failure, &self.options, now));
            }
            Outcome::Failed(_) | Outcome::Interrupted => {
                let effect = Effect::put_back(job.interrupted());
                self.change(old, effect);
            }
        }
    }

    /// Records that an operator has parked or removed the row of an attempt. It keeps its place until
    /// it has ended.
    pub(super) fn handle_taken_away(&mut self, id: JobId) {
        if let Some(job) = self.running.get_mut(&id)
            && let Some(job) = job.take()
        {
            self.changes.remove(&job.row_id());
        }
    }

    /// Records that a change is not stored, because its row is gone.
    pub(super) fn handle_dropped(&mut self, change: &Change) {
        if let Effect::Begin(job) = &change.effect {
            self.running.remove(&job.id);
        } else if let Effect::Advance(job) = &change.effect {
            self.handle_taken_away(job.id);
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
            }
            changes.push(Change { old, effect });
        }
        changes
    }

    /// Returns the row of a running attempt.
    pub(super) fn row_of(&self, id: JobId) -> Option<MessageId> {
        Some(self.running.get(&id)?.as_ref()?.row_id())
    }

    /// Returns the size of the row of a running attempt.
    pub(super) fn size_of(&self, id: JobId) -> usize {
        let job = self.running.get(&id).and_then(Option::as_ref);
        job.map_or(0, |job| job.data.size())
    }

    fn has_room(&self) -> bool {
        self.running.len() < self.options.limit.unwrap_or(RUNNING_MAX)
    }

    fn is_aborted(&self, id: JobId, owner: &[u8]) -> bool {
        let job = self.running.get(&id).and_then(Option::as_ref);
        self.options.is_abortable && job.is_some_and(|job| job.owner == owner)
    }

    fn cancellation(&self, id: JobId, request: Message) -> Cancellation {
        let owner = &request.id.lane[..];
        let mut places = Vec::new();
        for stage in Stage::ALL {
            if stage == Stage::New || self.options.is_abortable {
                places.push(JobLane { stage, id, owner }.row_id());
            }
        }
        Cancellation {
            request,
            id,
            places,
        }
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

    fn set_back(&mut self, old: MessageId, setback: Setback) {
        let effect = match setback {
            Setback::Kept(job) => Effect::failed(job),
            Setback::GaveUp(job) => {
                let cause = job.error.as_deref().unwrap_or_default().into();
                Effect::Abandon(job.into(), JobError::GaveUp(cause))
            }
        };
        self.change(old, effect);
    }

    fn expect(&mut self, due: NextAttempt) {
        self.next_due = Some(due.time().min(self.next_due.unwrap_or_else(|| due.time())));
    }

    fn change(&mut self, old: MessageId, effect: Effect) {
        self.changes.insert(old, effect);
    }
}

#[cfg(test)]
#[path = "queue_tests.rs"]
mod tests;
