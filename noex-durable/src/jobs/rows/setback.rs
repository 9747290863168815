//! Pure: `Setback`, what becomes of a job that has failed, has crashed, or has waited for too long.
//!
//! A job's deadline follows the present `give_up_after` of its function, so a deployment can extend
//! it. Only a job that is new, or whose last attempt has failed, expires. The latter only does if
//! its queue ran at the deadline, so that a deployment makes no half-done job give up. During a
//! pause, any job expires, unless it waits for a release that can decode it.
//!
//! A running row names the run of its node. If that is still up, the attempt was only interrupted,
//! and has not crashed. That applies up to five times without a new step, because the job may be
//! what stalls its nodes.
//!
//! After three crashes, a job shares the permit of its node with one of 32 groups, and after four,
//! it needs the permit for itself. So its neighbours are not parked with it, and a thousand
//! suspects don't take a thousand turns.

use std::mem;
use std::time::Duration;

use noex_gen_server::durable::JobOptions;

use super::changes::Reason;
use super::row::{JobRow, StoredSteps};
use super::trail::End;
use crate::backend::auxiliary::NextAttempt;
use crate::backend::{Stage, StoredTime, ceil_millis};
use crate::jobs::functions::{Failure, Next};
use crate::messages::{BACKOFF_MAX, FAILURES_MAX, backoff, stored_cause, trial_delay};

/// The receipts of calls with an id are kept for an hour more.
const STANDSTILL_MAX: Duration = Duration::from_hours(23);

/// A longer delay would only hide that the job is parked when it ends.
const DELAY_MAX: Duration = STANDSTILL_MAX.saturating_add(Duration::from_millis(1));

/// How long a job that chooses its delays may fail. The usual delays take about as long.
const PATIENCE: Duration = Duration::from_hours(1);

/// Trials that are later than this, as after a pause, begin at a limited rate.
const LATENESS_MAX: Duration = Duration::from_mins(1);

/// The last attempt begins between once and twice this time before the deadline.
const LAST_CHANCE: Duration = Duration::from_secs(1);

/// After this many lost leases without a new step, the job may be what stalls its nodes. Further
/// ones count like crashes.
const EVICTIONS_MAX: u32 = 5;

/// After these numbers of crashes without a new step, a job runs in a group, runs alone, and ends.
const CRASHES_IN_GROUP: u32 = 3;
const CRASHES_ALONE: u32 = 4;
const CRASHES_MAX: u32 = 5;

/// Groups take turns, and then the jobs of the group that has crashed do. For a thousand jobs, this
/// number makes both equally many.
const GROUPS: u8 = 32;

const CRASHED: &str = "its node has crashed, or is unreachable";
const CRASHED_AGAIN: &str = "its node has crashed again: it takes turns with the other jobs that \
                             were running, to find one that aborts the program";
const CRASHED_TOO_OFTEN: &str = "the program has crashed each time that it ran this job";
const STALLED_TOO_OFTEN: &str = "its node has lost its lease or has crashed each time that it ran \
                                 this job; look for the event `job_blocks`";
const STOOD_STILL: &str = "it has stored no step for 23 hours; the ids of its steps may have \
                           expired, so a retry can repeat the effect of its next step";
const PAUSED: &str = "it is paused, and its `give_up_after` is over";
const NEVER_BEGUN: &str = "it could not begin within its `give_up_after`";

#[derive(Debug)]
pub(crate) enum Setback {
    /// It is tried again, or is parked.
    Kept(JobRow),
    /// Its `error` is the cause.
    GaveUp(JobRow),
}

/// How a job runs that may be what crashes the program.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Isolation {
    /// Beside the other jobs of this group.
    Group(u8),
    Alone,
}

impl JobRow {
    /// Returns the time after which the ids of its steps may have expired, if it has begun.
    pub(crate) fn safe_until(&self) -> Option<StoredTime> {
        Some(self.data.advanced? + STANDSTILL_MAX)
    }

    /// Returns when the job would be due if its wait began `now`, if that is known.
    pub(crate) fn rewound(&self, now: StoredTime) -> Option<StoredTime> {
        if let Some(delay) = self.data.delay {
            return Some(now + Duration::from_millis(delay));
        }
        // Release 0.1.2 does not store its delay, which can be this long.
        let may_be_delayed = self.stage == Stage::Again
            && self.due.time() != self.since
            && self.data.undecoded == 0
            && self.due.is_due_by(now + DELAY_MAX);
        if may_be_delayed { None } else { Some(now) }
    }

    /// Returns `true` if the job waits, and its time is over. A job that has begun gets another
    /// attempt all the same if its last one did not count, if an operator has retried it, or if its
    /// time has ended before its queue has `started`.
    pub(crate) fn has_expired(
        &self,
        options: &JobOptions,
        started: StoredTime,
        now: StoredTime,
    ) -> bool {
        let has_had_its_chance =
            self.data.delay.is_some() && !is_over(self.since, options, started);
        is_over(self.since, options, now) && (self.stage == Stage::New || has_had_its_chance)
    }

    /// Returns `true` if the job is parked, and has missed the time of its trial.
    pub(crate) fn is_trial_overdue(&self, now: StoredTime) -> bool {
        self.has_trials && self.due.has_time() && now.duration_since(self.due.time()) > LATENESS_MAX
    }

    /// Returns what happens to the job instead of an attempt, if anything.
    pub(crate) fn obstacle(
        &self,
        options: &JobOptions,
        started: StoredTime,
        now: StoredTime,
    ) -> Option<Setback> {
        if self.safe_until().is_some_and(|limit| now > limit) {
            let job = self.clone();
            if self.data.undecoded > 0 {
                return Some(Setback::Kept(job.parked(STOOD_STILL)));
            }
            return Some(job.stuck(STOOD_STILL, options));
        }

        if self.has_expired(options, started, now) {
            let mut job = self.clone();
            job.error.get_or_insert_with(|| NEVER_BEGUN.into());
            return Some(Setback::GaveUp(job));
        }
        None
    }

    /// Handles a paused job whose time is over. It loses any attempt that it was still owed, unless
    /// it waits for a release that can decode it.
    pub(crate) fn expired_in_pause(mut self) -> Option<Setback> {
        if self.data.undecoded > 0 {
            return None;
        }
        self.error.get_or_insert_with(|| PAUSED.into());
        Some(Setback::GaveUp(self))
    }

    /// Returns how the job is kept apart from others, if it was in several crashes.
    pub(crate) fn isolation(&self) -> Option<Isolation> {
        if self.data.crashes >= CRASHES_ALONE {
            Some(Isolation::Alone)
        } else if self.data.crashes >= CRASHES_IN_GROUP {
            Some(Isolation::Group(self.jitter(u64::from(GROUPS - 1)) as u8))
        } else {
            None
        }
    }

    /// Returns the job after an attempt that does not count. It keeps its place in the queue.
    pub(crate) fn interrupted(mut self) -> Self {
        self.failures = self.failures.saturating_sub(1);
        let since = self.since;
        self.again_at(NextAttempt::at(since))
    }

    /// Returns the job that waits for the permit to run in isolation.
    pub(crate) fn postponed(self, now: StoredTime) -> Self {
        let delay = Duration::from_millis(250 + self.jitter(1_750));
        self.again_at(NextAttempt::at(now + delay))
    }

    /// Returns the job that waits for an operator.
    pub(crate) fn parked(mut self, cause: &str) -> Self {
        self.has_trials = false;
        self.error = Some(stored_cause(cause));
        self.failures = self.failures.max(1);
        self.again_at(NextAttempt::PARKED)
    }

    /// Handles an attempt that a lost lease has interrupted. Its node is still up.
    pub(crate) fn evicted(mut self, options: &JobOptions, now: StoredTime) -> (Setback, Reason) {
        if self.data.evictions >= EVICTIONS_MAX {
            return (self.crashed(options, now), Reason::Crash);
        }
        self.end_attempt(End::Interrupted, now);
        self.data.evictions += 1;
        (Setback::Kept(self.interrupted()), Reason::None)
    }

    /// Handles an attempt that a crash has interrupted. This does not count as a failure, because
    /// another job may have caused the crash.
    pub(crate) fn crashed(mut self, options: &JobOptions, now: StoredTime) -> Setback {
        self.end_attempt(End::Crashed, now);
        self.data.crashes += 1;
        if self.data.crashes >= CRASHES_MAX {
            let cause = match self.data.evictions {
                EVICTIONS_MAX.. => STALLED_TOO_OFTEN,
                _ => CRASHED_TOO_OFTEN,
            };
            return self.stuck(cause, options);
        }

        let cause = match self.isolation() {
            Some(_) => CRASHED_AGAIN,
            None => CRASHED,
        };
        self.error = Some(cause.into());
        let since = self.since;
        Setback::Kept(self.again_at(NextAttempt::at(since)))
    }

    /// Handles a failed attempt. Its function has `failed_count` failed or parked jobs.
    pub(crate) fn failed(
        mut self,
        failure: &Failure,
        options: &JobOptions,
        failed_count: u64,
        now: StoredTime,
    ) -> Setback {
        self.has_trials = false;
        let cause = stored_cause(&failure.cause);
        self.end_attempt(End::Failed(&cause), now);
        self.error = Some(cause);
        let chosen_delay = match failure.next {
            Next::End => return self.stuck(&failure.cause, options),
            Next::AwaitRelease => return Setback::Kept(self.undecoded(now)),
            Next::After(delay) => Some(delay),
            Next::BackOff => None,
        };

        if mem::take(&mut self.data.undecoded) > 0 {
            self.failures = self.failures.saturating_sub(1).max(1);
        }
        // A crash may be a neighbour's fault, so it uses up none of the attempts.
        let failures = self.failures.saturating_sub(self.data.crashes);
        if chosen_delay.is_some() {
            self.data.delayed.get_or_insert((0, now)).0 += 1;
        }
        let (delayed, first_delayed) = self.data.delayed.unwrap_or((0, now));
        let doublings = failures.saturating_sub(delayed);

        if options.attempts.is_some_and(|max| failures >= max) || is_over(self.since, options, now)
        {
            return Setback::GaveUp(self);
        }
        let has_own_end = options.attempts.is_some() || options.give_up_after.is_some();
        let has_waited = doublings >= FAILURES_MAX || now >= first_delayed + PATIENCE;
        if !has_own_end && failures >= FAILURES_MAX && has_waited {
            let delay = trial_delay(failed_count, |max| self.jitter(max))
                .max(chosen_delay.unwrap_or_default().min(DELAY_MAX));
            // A trial that starts a little late must not find that the job has stood still.
            let latest = now + delay + BACKOFF_MAX;
            if self.safe_until().is_none_or(|limit| latest > limit) {
                return Setback::Kept(self.parked(&failure.cause));
            }
            self.has_trials = true;
            self.data.delay = Some(ceil_millis(delay));
            return Setback::Kept(self.again_at(NextAttempt::at(now + delay)));
        }

        let mut delay = match chosen_delay {
            Some(delay) => self.lengthened(delay.min(DELAY_MAX), delayed, now),
            None => self.backoff(doublings),
        };
        if let Some(limit) = options.give_up_after {
            let left = (self.since + limit).duration_since(now);
            // The provider may be back shortly before the end, so a back-off leaves time for a last
            // attempt.
            if chosen_delay.is_none() && left > 2 * LAST_CHANCE {
                let jitter = Duration::from_millis(self.jitter(ceil_millis(LAST_CHANCE)));
                delay = delay.min(left - LAST_CHANCE - jitter);
            }
            delay = delay.min(left);
        }
        self.data.delay = Some(ceil_millis(delay));
        Setback::Kept(self.again_at(NextAttempt::at(now + delay)))
    }

    pub(crate) const fn again_at(mut self, due: NextAttempt) -> Self {
        self.stage = Stage::Again;
        self.due = due;
        self.data.node = None;
        self
    }

    /// Handles a job that can't go on.
    fn stuck(self, cause: &str, options: &JobOptions) -> Setback {
        let job = self.parked(cause);
        match options.give_up_after {
            Some(_) => Setback::GaveUp(job),
            None => Setback::Kept(job),
        }
    }

    fn undecoded(mut self, now: StoredTime) -> Self {
        // All of these attempts are one of the `failures`, which is all that release 0.1.2 counts.
        if self.data.undecoded > 0 {
            self.failures = self.failures.saturating_sub(1).max(1);
        }
        self.data.undecoded = self.data.undecoded.saturating_add(1);

        // The function has never run, so no step id can expire.
        if self.data.undecoded == self.data.attempt && self.data.steps == StoredSteps::default() {
            self.data.advanced = None;
        }
        let delay = self.backoff(self.data.undecoded);
        self.again_at(NextAttempt::at(now + delay))
    }

    fn backoff(&self, failures: u32) -> Duration {
        let millis = ceil_millis(backoff(failures.saturating_sub(1)));
        Duration::from_millis(millis - self.jitter(millis / 4))
    }

    /// Adds jitter to the `count`th delay that the job has chosen.
    fn lengthened(&self, delay: Duration, count: u32, now: StoredTime) -> Duration {
        let second = Duration::from_secs(1);
        // A job that keeps asking for no delay would keep the store busy.
        let least = if count < FAILURES_MAX {
            delay.min(second)
        } else {
            second
        };
        // The jitter must not be what makes the job stand still for too long.
        let room = self.safe_until().unwrap_or(now).duration_since(now + delay) / 2;

        let most = (delay / 4).clamp(least, BACKOFF_MAX).min(room);
        delay + Duration::from_millis(self.jitter(ceil_millis(most)))
    }

    /// Returns a number up to `max`, which differs between jobs and attempts.
    fn jitter(&self, max: u64) -> u64 {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.id.to_bytes());
        hasher.update(&self.data.attempt.to_le_bytes());
        let [first, second, third, fourth, ..] = *hasher.finalize().as_bytes();
        u64::from(u32::from_le_bytes([first, second, third, fourth])) % (max + 1)
    }
}

/// Returns `true` if `give_up_after` has passed for a job that is stored `since` this time.
pub(crate) fn is_over(since: StoredTime, options: &JobOptions, now: StoredTime) -> bool {
    options
        .give_up_after
        .is_some_and(|limit| now >= since + limit)
}
