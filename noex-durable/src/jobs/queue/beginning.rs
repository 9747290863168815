//! Pure: how many jobs a [`Queue`] may begin, and which ones.

use std::time::Duration;

use noex_gen_server::durable::JobId;

use super::machine::Queue;
use super::running::Running;
use crate::backend::auxiliary::{Message, MessageId, NextAttempt};
use crate::backend::{JobState, Row, StoredTime};
use crate::jobs::functions::{Controls, Setting};
use crate::jobs::orders::{Kind, Picked, Share};
use crate::jobs::rows::{Effect, Isolation, JobRow, Reason};

/// For how long a queue uses the controls that it has read.
pub(crate) const CONTROLS_TIME: Duration = Duration::from_secs(1);

/// How many attempts a queue runs if its function has no limit.
const RUNNING_MAX: usize = 1_024;

/// The time between two jobs of a function that an operator has retried.
const RETRIED_INTERVAL: Duration = Duration::from_millis(10);

/// Those of this long a time begin at once.
const RETRIED_BURST: Duration = Duration::from_secs(1);

impl Queue {
    /// Returns `true` if the controls must be read before a job begins.
    pub(crate) fn poll_controls(&mut self, reads_page: bool, now: StoredTime) -> bool {
        let is_stale = now.abs_diff(self.controls_read_at) >= CONTROLS_TIME;
        let is_due = is_stale && !self.is_stopping && (reads_page || self.may_have_jobs());
        if is_due {
            self.controls_read_at = now;
        }
        is_due
    }

    /// Applies the stored controls. A suspended queue counts as paused.
    pub(crate) fn handle_controls(&mut self, row: &Row, is_suspended: bool) {
        self.is_suspended = is_suspended;
        if self.controls_version.replace(row.version) == Some(row.version) {
            return;
        }

        let controls = Controls::decode(row);
        if self.options.has_one_queue() {
            let declared = Setting::new(self.options.limit, self.options.rate);
            self.setting = controls.function.over(declared);
        } else {
            self.setting.is_paused = controls.function.is_paused;
        }
        if let Some(turns) = &mut self.turns {
            turns.handle_controls(&controls);
        }
    }

    /// Begins a round, and returns how many jobs could begin in it.
    pub(crate) fn places_wanted(&mut self, now: StoredTime) -> usize {
        self.round = now.to_duration();
        self.pace.rewind(self.round);
        let waiting = match &mut self.turns {
            Some(turns) => {
                turns.handle_time(now);
                if turns.may_have_jobs() { usize::MAX } else { 0 }
            }
            None => self.lines.len(),
        };

        if self.is_stopping || self.may_miss_requests {
            return 0;
        }
        let allowed = self.pace.allowed(self.setting.interval(), self.round);
        self.room().min(allowed).min(waiting)
    }

    /// Begins up to `count` of the wanted jobs, and ends the round. `admit` returns whether a job
    /// that may crash the program can run now.
    pub(crate) fn begin_jobs(
        &mut self,
        mut count: usize,
        now: StoredTime,
        mut admit: impl FnMut(JobId, Isolation) -> bool,
    ) {
        let mut retries = None;
        while count > 0
            && let Some(Picked { row, kind, key }) = self.pop(&mut retries)
        {
            // It was cancelled after it was read.
            if self.is_replaced(&row.id) {
                continue;
            }
            let Some(job) = self.clear_to_begin(row, now, &mut admit) else {
                continue;
            };
            let old = job.row_id();
            let job = job.begun(&self.options, self.node, now);
            let is_retry = kind == Kind::Retry;
            match (&mut self.turns, key) {
                (Some(turns), Some(key)) => turns.handle_begun(job.id, key, kind),
                _ => self.lines.handle_begun(kind),
            }
            self.running
                .insert(job.id, Some(Running::new(job.clone(), is_retry)));
            self.change(old, Effect::Begin(job));

            self.pace.begin(self.setting.interval(), self.round);
            retries = retries.map(|retries| retries + usize::from(is_retry));
            count -= 1;
        }

        if let Some(turns) = &mut self.turns {
            for row in turns.file(|id| self.changes.contains_key(id)) {
                self.put(NextAttempt::filed(row.since), row);
            }
        }
    }

    /// Records that an attempt runs from `now` on.
    pub(crate) fn handle_spawned(&mut self, id: JobId, now: StoredTime) {
        self.pace.settle(now.to_duration());
        if let Some(turns) = &mut self.turns {
            turns.handle_spawned(id, now);
        }
    }

    /// Takes the due jobs of a page, if the function has `per`.
    pub(crate) fn handle_arrivals(&mut self, jobs: Vec<Message>, now: StoredTime) {
        let may_have_tickets = self.may_have_jobs();
        let mut new = Vec::new();
        for row in jobs {
            if row.due.is_filed() && may_have_tickets {
                // Its time is over, but it gets another attempt. It must not hide those that don't.
                self.put(*NextAttempt::FILED.end(), row);
            } else if row.due.is_filed() {
                self.put(NextAttempt::at(row.since), row);
            } else if row.job_state() != Some(JobState::Retried) {
                new.push(row);
            } else if let Some(job) = self.decode(row) {
                let due = NextAttempt::at(self.pace_retried(now).unwrap_or(now));
                self.change(job.row_id(), Effect::put_back(job.again_at(due)));
            }
        }
        if let Some(turns) = &mut self.turns {
            turns.handle_new_jobs(new);
        }
    }

    /// Stores a row with another `due`, unless it changes anyway.
    pub(crate) fn put(&mut self, due: NextAttempt, row: Message) {
        self.has_more |= !due.is_filed();
        if !self.is_replaced(&row.id) {
            self.change(row.id.clone(), Effect::Put(Message { due, ..row }));
        }
    }

    /// Returns when a rate lets the next job begin.
    pub(crate) fn next_beginning(&self) -> Option<StoredTime> {
        let next = self.pace.next(self.setting.interval());
        if next > self.round && self.setting.rate.is_some() && self.may_have_jobs() {
            return Some(StoredTime::ceil(next));
        }
        self.turns.as_ref()?.poll_timeout()
    }

    pub(crate) fn places(&self) -> usize {
        let places = self.setting.limit.unwrap_or(RUNNING_MAX);
        places.min(self.options.limit_per_node.unwrap_or(places))
    }

    pub(crate) fn room(&self) -> usize {
        if self.setting.is_paused || self.is_suspended {
            return 0;
        }
        self.places().saturating_sub(self.running.len())
    }

    /// Only the first queue of a function counts its limits. If the job must move to that queue,
    /// returns the name of the function.
    pub(crate) fn forwards_to(&self, id: JobId) -> Option<&'static str> {
        match self.options.alias_of {
            _ if !self.options.has_one_queue() => None,
            // The releases of a deployment can disagree about the name. So a job moves only once.
            Some(function) if id.may_be_of(&self.options) => Some(function),
            _ if self.number != 0 => Some(self.options.name),
            _ => None,
        }
    }

    /// Returns `true` if the next commit gives a row more than another `due`.
    fn is_replaced(&self, id: &MessageId) -> bool {
        let change = self.changes.get(id);
        change.is_some_and(|effect| !matches!(effect, Effect::Put(_)))
    }

    fn may_have_jobs(&self) -> bool {
        match &self.turns {
            Some(turns) => turns.may_have_jobs(),
            None => self.lines.len() > 0,
        }
    }

    /// `retries` is the number of those that run, once they have been counted.
    fn pop(&mut self, retries: &mut Option<usize>) -> Option<Picked> {
        let mut places = self.places();
        if let Some(turns) = &mut self.turns {
            return turns.pop(places);
        }

        // The queues of a node share these places, so each may only get one now and then.
        if self.options.limit_per_node.is_some() && !self.options.has_one_queue() {
            places = 1;
        }
        let attempts = self.running.values().flatten();
        let count = || attempts.filter(|running| running.is_retry).count();
        let (row, kind) = self.lines.pop(Share {
            taken: *retries.get_or_insert_with(count),
            places,
            alternates: self.setting.rate.is_some(),
        })?;
        let key = None;
        Some(Picked { row, kind, key })
    }

    /// Returns the job if it can begin. Otherwise stores what happens instead.
    fn clear_to_begin(
        &mut self,
        mut row: Message,
        now: StoredTime,
        admit: &mut impl FnMut(JobId, Isolation) -> bool,
    ) -> Option<JobRow> {
        let old = row.id.clone();
        let is_retried = row.job_state() == Some(JobState::Retried);
        let job = self.decode(row.clone())?;

        // A series can't leave its queue, and nor can a ticket.
        if let Some(function) = self.forwards_to(job.id)
            && job.series().is_none()
        {
            if row.due.is_filed() {
                row.due = NextAttempt::at(row.since);
            }
            self.change(old, Effect::Forward(row, function));
        } else if self.running.contains_key(&job.id) {
            // Two rows can have one derived id. A page leaves this one out until the attempt has
            // ended.
            self.put(row.due, row);
        } else if let Some(setback) = job.obstacle(&self.options, self.started, now) {
            self.set_back(old, setback, Reason::Failure, now);
        } else if is_retried && let Some(time) = self.pace_retried(now) {
            self.change(old, Effect::put_back(job.again_at(NextAttempt::at(time))));
        } else if job.isolation().is_some_and(|turn| !admit(job.id, turn)) {
            self.change(old, Effect::put_back(job.postponed(now)));
        } else {
            return Some(job);
        }
        None
    }

    /// Returns when the next job that an operator has retried may begin, unless that is now.
    fn pace_retried(&mut self, now: StoredTime) -> Option<StoredTime> {
        let interval = RETRIED_INTERVAL * self.options.queues().into();
        let earliest = StoredTime::floor(now.to_duration().saturating_sub(RETRIED_BURST));
        if now + RETRIED_BURST < self.paced_at {
            // The clock has gone back.
            self.retried_at = earliest;
        }
        self.paced_at = now;
        self.retried_at = self.retried_at.max(earliest) + interval;
        Some(self.retried_at).filter(|time| *time > now)
    }
}
