//! Pure: `Limits`, which decides how many jobs of a queue may begin.
//!
//! A gradual resume stores its time. The jobs that were due by then begin at 100 a second, and
//! later ones at a rising rate. That rate is not stored, so a new queue goes back to the lowest one
//! if a job that never began has waited for a hundredth of the time since the resume.

use std::time::Duration;

use noex_gen_server::durable::JobOptions;

use crate::backend::auxiliary::is_large;
use crate::backend::{JobState, StoredTime};
use crate::jobs::orders::{Pace, Share};
use crate::jobs::rows::{JobRow, LineKind};
use crate::jobs::{Controls, Setting};

/// How many attempts a queue runs if its function has no limit.
const RUNNING_MAX: usize = 1_024;

/// Nor does a job of such a function begin while the [large](is_large) arguments of its attempts
/// have this size. Each queue has a share.
const LARGE_BYTES_MAX: usize = 64 << 20;

/// The time between two jobs of a function that an operator has retried, or resumed gradually.
const SPREAD_INTERVAL: Duration = Duration::from_millis(10);

/// The share by which the rate rises in a second, once the jobs of a pause have begun.
const RAMP_GROWTH: f64 = 0.1;

/// The ramp ends at this time between two jobs of a queue.
const SPACING_MIN: Duration = Duration::from_micros(100);

/// The ramp is not stored. A new queue begins it again if a job has waited for this share of the time
/// since the resume. So the older the resume, the longer a backlog must be to slow down a restart.
const BACKLOG_SHARE: f64 = 0.01;

/// Retried jobs of this long a time begin at once.
const RETRIED_BURST: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Limits {
    options: JobOptions,
    /// What holds for the function, after the controls.
    setting: Setting,
    /// No job begins while the process of the queue is suspended.
    pub(super) is_suspended: bool,
    /// The places that are taken, and those of them that retries have.
    taken: usize,
    retries: usize,
    /// How many of the attempts don't count for `limit_per_node`.
    pub(super) residents: usize,
    /// The size of the large arguments in these places.
    large_bytes: usize,
    last_begun: LineKind,
    pace: Pace,
    /// The time at which this round applies the rate.
    pub(super) round: StoredTime,
    /// When the last job that an operator has retried may begin, and when that was decided.
    retried_at: StoredTime,
    paced_at: StoredTime,
    /// The time of a gradual resume: as it is stored, and by the clock of this queue.
    stored_resume: Option<StoredTime>,
    resumed: Option<StoredTime>,
    /// The time between two beginnings that follows from it.
    spacing: Duration,
    /// The first new job that was due by this time restarts the ramp; see [`BACKLOG_SHARE`].
    backlog_until: Option<StoredTime>,
}

impl Limits {
    pub(super) const fn new(options: JobOptions) -> Self {
        Self {
            options,
            setting: Setting::new(options.limit, options.rate),
            is_suspended: false,
            taken: 0,
            retries: 0,
            residents: 0,
            large_bytes: 0,
            last_begun: LineKind::Other,
            pace: Pace(Duration::ZERO),
            round: StoredTime::ZERO,
            retried_at: StoredTime::ZERO,
            paced_at: StoredTime::ZERO,
            stored_resume: None,
            resumed: None,
            spacing: Duration::ZERO,
            backlog_until: None,
        }
    }

    pub(super) fn handle_controls(&mut self, controls: &Controls, now: StoredTime) {
        if controls.resumed != self.stored_resume {
            self.stored_resume = controls.resumed;
            self.spacing = Duration::ZERO;
            // The clock of a tool can be wrong, so a queue that has seen the pause uses its own.
            self.resumed = match controls.resumed {
                Some(_) if self.setting.is_paused => Some(now),
                Some(stored) => Some(stored.min(now)),
                None => None,
            };
            self.backlog_until = self.resumed.map(|resumed| {
                let elapsed = now.to_duration().saturating_sub(resumed.to_duration());
                resumed + elapsed.mul_f64(1.0 - BACKLOG_SHARE)
            });
        }

        if self.options.has_one_queue() {
            let declared = Setting::new(self.options.limit, self.options.rate);
            self.setting = controls.function.over(declared);
        } else {
            // A stored limit is from a release that had one queue, and could count.
            self.setting.is_paused = controls.function.is_paused;
        }
    }

    /// Returns how many of the `waiting` jobs may begin in this round.
    pub(super) fn begin_round(&mut self, waiting: usize, now: StoredTime) -> usize {
        self.round = now;
        if waiting == 0 {
            self.spacing = Duration::ZERO;
        }
        self.pace.rewind(now.to_duration());
        self.allowed().min(waiting)
    }

    pub(super) fn handle_begun(&mut self, kind: LineKind, job: &JobRow) {
        // `due` can be a special value far in the past, as after an operator has skipped a delay.
        let ready = job.due.time().max(job.since);
        let is_retried = JobState::of(job.stage, job.due) == JobState::Retried;
        // A job that has begun before may have spent its time running, not waiting.
        let is_new = job.data.attempt == 0;
        let begins_ramp = self.backlog_until.take_if(|time| is_new && ready <= *time);

        // Younger jobs pile up behind those of the pause, and must not begin together either.
        self.spacing = match self.resumed {
            Some(resumed) if ready <= resumed && !is_retried => self.spread_interval(),
            Some(_) if begins_ramp.is_some() => self.spread_interval(),
            Some(_) if self.spacing > SPACING_MIN => {
                let growth = RAMP_GROWTH * self.interval().as_secs_f64();
                self.spacing.div_f64(1.0 + growth)
            }
            Some(_) | None => Duration::ZERO,
        };
        self.take_place(kind, job);
        self.last_begun = kind;
        self.pace.begin(self.interval(), self.round.to_duration());
    }

    pub(super) fn take_place(&mut self, kind: LineKind, job: &JobRow) {
        self.taken += 1;
        self.large_bytes += large_bytes_of(job);
        self.retries += usize::from(kind == LineKind::Retry);
    }

    pub(super) fn handle_spawned(&mut self, now: StoredTime) {
        self.pace.settle(now.to_duration());
    }

    pub(super) fn handle_ended(&mut self, kind: LineKind, job: &JobRow) {
        self.taken -= 1;
        self.large_bytes -= large_bytes_of(job);
        self.retries -= usize::from(kind == LineKind::Retry);
    }

    /// Returns when the next job that an operator has retried may begin, unless that is now.
    pub(super) fn pace_retried(&mut self, now: StoredTime) -> Option<StoredTime> {
        let earliest = StoredTime::floor(now.to_duration().saturating_sub(RETRIED_BURST));
        if now + RETRIED_BURST < self.paced_at {
            // The clock has gone back.
            self.retried_at = earliest;
        }
        self.paced_at = now;
        self.retried_at = self.retried_at.max(earliest) + self.spread_interval();
        Some(self.retried_at).filter(|time| *time > now)
    }

    /// Returns when the rate lets the next job begin, if it has held that back in this round.
    pub(super) fn next_beginning(&self) -> Option<StoredTime> {
        let next = StoredTime::ceil(self.pace.next(self.interval()));
        Some(next).filter(|next| *next > self.round && !self.interval().is_zero())
    }

    /// Returns how many more jobs may begin in this round.
    pub(super) fn allowed(&self) -> usize {
        let by_rate = self.pace.allowed(self.interval(), self.round.to_duration());
        self.room().min(by_rate)
    }

    pub(super) fn room(&self) -> usize {
        if self.is_paused() || self.is_suspended || self.is_full_of_arguments() {
            return 0;
        }
        self.places().saturating_sub(self.taken)
    }

    pub(super) const fn is_paused(&self) -> bool {
        self.setting.is_paused
    }

    pub(super) fn share(&self) -> Share {
        // The queues of a node share these places, so each may only get one now and then.
        let is_shared = self.options.limit_per_node.is_some() && !self.options.has_one_queue();
        Share {
            taken: self.retries,
            places: if is_shared { 1 } else { self.places() },
            alternates: self.setting.rate.is_some(),
            last_begun: self.last_begun,
        }
    }

    fn places(&self) -> usize {
        let places = self.setting.limit.unwrap_or(RUNNING_MAX);
        let per_node = self.options.limit_per_node.unwrap_or(places);
        places.min(per_node.saturating_add(self.residents))
    }

    fn is_full_of_arguments(&self) -> bool {
        let has_limit = self.setting.limit.is_some() || self.options.limit_per_node.is_some();
        !has_limit && self.large_bytes >= LARGE_BYTES_MAX / usize::from(self.options.queues())
    }

    fn interval(&self) -> Duration {
        self.setting.interval().max(self.spacing)
    }

    fn spread_interval(&self) -> Duration {
        SPREAD_INTERVAL * self.options.queues().into()
    }
}

fn large_bytes_of(job: &JobRow) -> usize {
    let size = job.data.stored.len();
    if is_large(size) { size } else { 0 }
}

#[cfg(test)]
#[path = "limits_tests.rs"]
mod tests;
