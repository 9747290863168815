//! Pure: `Activity`, how the attempts of one function have ended on this node, and whether that is
//! a problem.
//!
//! A *success* is a job that is done, or a failed one that stores a step. A function *fails* on a
//! node if one of these has held for 15 s:
//!
//! - Three jobs have begun to fail since the last success, or any ten have failed since then.
//! - As many have done so in the last minute, and there were fewer successes than failed jobs.
//!
//! A job counts once in a minute, so that a few hopeless jobs can't outnumber the healthy ones. Two
//! jobs suffice if the store has three that wait for a retry, because a function with little work
//! is spread over many nodes.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::{SortedMap, sort_by_key};
use noex_gen_server::durable::JobId;

use super::ends::{Ends, GivenUp, RecentEnds};
use super::error_group::{error_group, split_step};
use crate::backend::StoredTime;
use crate::jobs::JobError;
use crate::jobs::queue::DISCARDED;
use crate::jobs::rows::{Effect, JobRow, Reason};
use crate::messages::awaits_release;

/// Ends and failures are counted in periods of this length, for as long as the window.
const PERIOD_MILLIS: u64 = 5_000;
const WINDOW: Duration = Duration::from_mins(1);

/// The rates are those of this many whole periods.
const RATE_PERIODS: u64 = 2;

/// How many failed jobs are remembered, and of how many the errors are compared.
const FAILED_MAX: usize = 2_000;
const SAMPLE_MAX: usize = 50;
const SAMPLE_TIME: Duration = Duration::from_mins(10);

/// A function fails if this many jobs do, for this long.
const FAILING_MIN: u64 = 3;
/// It takes this many if they have been failing for longer.
const STILL_FAILING_MIN: u64 = 10;
const FAILING_TIME: Duration = Duration::from_secs(15);

/// For how long the reading of a pause counts. A queue with jobs that are due reads it each second.
const PAUSED_TIME: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct Activity {
    /// How many queues on this node can run its jobs.
    pub(crate) queues: usize,
    /// When a queue has read that the function is paused, unless one has read otherwise since.
    pub(crate) paused_at: Option<StoredTime>,
    totals: Counts,
    ends: RecentEnds,
    periods: VecDeque<(u64, Counts)>,
    /// The jobs that have failed, and have had no success since.
    failed: SortedMap<JobId, Failed>,
    /// Counts the jobs that are done, and the failed ones that have stored a step.
    successes: u64,
    /// The jobs that have failed since the last success.
    streak: FailedJobs,
    failed_at: StoredTime,
    /// When the last of the failed jobs is tried again.
    retried_by: StoredTime,
    failing_since: Option<StoredTime>,
}

#[derive(Debug)]
struct Failed {
    error: Arc<str>,
    /// When it has last counted among the failed jobs of a period.
    counted_at: Option<StoredTime>,
    /// The number of successes at its last failure.
    successes: Option<u64>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Counts {
    done: u64,
    gave_up: u64,
    failed_attempts: u64,
    /// A job counts once in a window, however often it fails.
    failed_jobs: FailedJobs,
    successes: u64,
}

#[derive(Debug, Clone, Copy, Default)]
struct FailedJobs {
    all: u64,
    /// Those that have failed for the first time.
    new: u64,
}

/// What the jobs of one function have done on this node. This is not part of the public API.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct JobActivity {
    /// The jobs that have returned `Ok` since the start of the node.
    pub done: u64,
    /// The jobs that have given up.
    pub gave_up: u64,
    /// The attempts that have failed.
    pub failed: u64,
    /// The jobs that end in a second.
    pub end_rate: f32,
    /// Those of them that give up.
    pub gave_up_rate: f32,
    /// The attempts that fail in a second.
    pub failure_rate: f32,
    /// The jobs of the last hour, without those that an operator has discarded.
    pub ends: Ends,
    /// The last ones of them that have given up.
    pub given_up: Vec<GivenUp>,
    /// Set while most jobs fail.
    pub failing: Option<Failing>,
    /// Whether an operator has paused the function. Then it does not count as failing.
    pub is_paused: bool,
}

/// The most common error of a function that fails.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Failing {
    /// The step, if the error is that of one.
    pub step: Option<String>,
    /// The rest of its group.
    pub error: String,
}

impl Activity {
    /// Takes an effect that is stored.
    pub(crate) fn handle(&mut self, effect: &Effect, now: StoredTime) {
        let mut counts = Counts::default();
        match effect {
            Effect::Finish(job, _) => {
                counts = self.handle_success(job.id);
                counts.done = 1;
                self.ends.handle_done(now);
            }
            Effect::Advance(job) if self.failed.contains_key(&job.id) => {
                counts = self.handle_success(job.id);
            }
            Effect::Abandon {
                job,
                error: JobError::GaveUp(cause),
                has_just_failed,
            } => {
                if *has_just_failed {
                    let is_first = job.data.trail.failures <= 1;
                    counts = self.handle_failure(job, cause.as_str().into(), is_first, now);
                }
                counts.gave_up = 1;
                if cause != DISCARDED {
                    self.ends.handle_given_up(job, cause, now);
                }
            }
            Effect::Keep { job, reason }
                if *reason == Reason::Failure && !awaits_release(job.error.as_deref()) =>
            {
                let error = job.error.clone().unwrap_or_default();
                let is_first = job.failures <= 1 && job.data.undecoded <= 1;
                counts = self.handle_failure(job, error, is_first, now);
                if !job.due.is_parked() && !job.has_trials {
                    self.retried_by = self.retried_by.max(job.due.time());
                }
            }
            _ => return,
        }

        self.totals.add(counts);
        self.forget_before(now);
        let period = now.as_millis() / PERIOD_MILLIS;
        match self.periods.back_mut() {
            Some((last, sum)) if *last == period => sum.add(counts),
            Some(_) | None => self.periods.push_back((period, counts)),
        }
    }

    /// `retried` is the number of jobs in the store that wait for another attempt.
    pub(crate) fn report(&mut self, retried: u64, now: StoredTime) -> JobActivity {
        self.forget_before(now);
        let period = now.as_millis() / PERIOD_MILLIS;
        let mut window = Counts::default();
        let mut latest = Counts::default();
        for (number, counts) in &self.periods {
            window.add(*counts);
            if (1..=RATE_PERIODS).contains(&(period - number)) {
                latest.add(*counts);
            }
        }

        // In a long outage, minutes can pass between two attempts. If the queues have moved, this
        // node does not learn how those end.
        let awaits_retries = self.queues > 0 && retried > 0 && now < self.retried_by + WINDOW;
        let is_current = now < self.failed_at + WINDOW || awaits_retries;
        if !is_current {
            self.failed.clear();
            self.streak = FailedJobs::default();
        }
        // The other failing jobs may be on other nodes.
        let needed = FAILING_MIN - u64::from(retried >= FAILING_MIN);
        let fails_mostly =
            window.failed_jobs.all > window.successes && window.failed_jobs.are_many(FAILING_MIN);
        if (fails_mostly || self.streak.are_many(needed)) && self.failed.len() as u64 >= needed {
            self.failing_since.get_or_insert(now);
        } else {
            self.failing_since = None;
        }

        let is_paused = self.paused_at.is_some_and(|time| now < time + PAUSED_TIME);
        let is_failing = self
            .failing_since
            .is_some_and(|since| now >= since + FAILING_TIME);
        let rate = |count: u64| count as f32 * 1_000.0 / (RATE_PERIODS * PERIOD_MILLIS) as f32;
        JobActivity {
            done: self.totals.done,
            gave_up: self.totals.gave_up,
            failed: self.totals.failed_attempts,
            end_rate: rate(latest.done + latest.gave_up),
            gave_up_rate: rate(latest.gave_up),
            failure_rate: rate(latest.failed_attempts),
            ends: self.ends.report(now),
            given_up: self.ends.given_up.clone().into(),
            failing: (is_failing && !is_paused).then(|| self.most_common_error()),
            is_paused,
        }
    }

    fn handle_success(&mut self, id: JobId) -> Counts {
        self.failed.remove(&id);
        self.successes += 1;
        self.streak = FailedJobs::default();
        Counts {
            successes: 1,
            ..Counts::default()
        }
    }

    fn handle_failure(
        &mut self,
        job: &JobRow,
        error: Arc<str>,
        is_first: bool,
        now: StoredTime,
    ) -> Counts {
        let JobRow { id, .. } = job;
        self.failed_at = now;
        if self.failed.len() >= FAILED_MAX && !self.failed.contains_key(id) {
            self.failed.pop_first();
        }
        let job = self.failed.entry(*id).or_insert_with(|| Failed {
            error: Arc::clone(&error),
            counted_at: None,
            successes: None,
        });
        job.error = error;

        // After a start in an outage, no job fails for the first time.
        let one = FailedJobs {
            all: 1,
            new: u64::from(is_first || self.successes == 0),
        };
        if job.successes.replace(self.successes) != Some(self.successes) {
            self.streak.add(one);
        }
        let mut counts = Counts {
            failed_attempts: 1,
            ..Counts::default()
        };
        if job.counted_at.is_none_or(|time| now >= time + WINDOW) {
            job.counted_at = Some(now);
            counts.failed_jobs = one;
        }
        counts
    }

    /// Also forgets the periods from before the clock was set back.
    fn forget_before(&mut self, now: StoredTime) {
        let last = now.as_millis() / PERIOD_MILLIS;
        let first = last.saturating_sub(WINDOW.as_secs() * 1_000 / PERIOD_MILLIS);
        self.periods
            .retain(|(period, _)| (first..=last).contains(period));
    }

    /// Jobs that have given up or were discarded stay in `failed`, so this takes the latest ones.
    fn most_common_error(&self) -> Failing {
        let mut latest = Vec::from_iter(self.failed.values());
        sort_by_key(&mut latest, |job| Reverse(job.counted_at));
        let newest = latest
            .first()
            .and_then(|job| job.counted_at)
            .unwrap_or_default();
        latest.retain(|job| {
            job.counted_at
                .is_some_and(|time| newest < time + SAMPLE_TIME)
        });

        let mut groups = SortedMap::<String, usize>::new();
        for job in latest.into_iter().take(SAMPLE_MAX) {
            *groups.entry(error_group(&job.error)).or_default() += 1;
        }
        let largest = groups.into_iter().max_by_key(|(_, count)| *count);
        let (group, _count) = largest.unwrap_or_default();
        let (step, error) = split_step(&group);
        Failing {
            step: step.map(Into::into),
            error: error.into(),
        }
    }
}

impl FailedJobs {
    const fn add(&mut self, other: Self) {
        self.all += other.all;
        self.new += other.new;
    }

    const fn are_many(self, new_min: u64) -> bool {
        self.new >= new_min || self.all >= STILL_FAILING_MIN
    }
}

impl Counts {
    const fn add(&mut self, other: Self) {
        self.done += other.done;
        self.gave_up += other.gave_up;
        self.failed_attempts += other.failed_attempts;
        self.failed_jobs.add(other.failed_jobs);
        self.successes += other.successes;
    }
}

#[cfg(test)]
mod tests {

    use noex_core::sorted::SortedSet;

    use super::*;
    use crate::backend::auxiliary::NextAttempt;
    use crate::jobs::rows::tests::job;

    /// Runs a function for an hour, with a new job every `interval` seconds. `fails` gets the
    /// number of a job and the second. Returns the seconds in which the function counts as failing.
    fn failing_seconds(interval: u64, fails: impl Fn(u64, u64) -> bool) -> Vec<u64> {
        let at = |second: u64| StoredTime::from_millis(second * 1_000);
        let mut activity = Activity {
            queues: 1,
            ..Activity::default()
        };
        let mut waiting = SortedSet::new();
        let mut failing = Vec::new();
        for second in 0..3_600 {
            if second % interval == 0 {
                waiting.insert((second, second / interval, 1));
            }
            while waiting.first().is_some_and(|(due, ..)| *due <= second) {
                let (_, number, failures) = waiting.pop_first().unwrap();
                let due = second + (1 << (failures - 1).min(9)).min(300);
                let job = JobRow {
                    id: JobId::from_bytes(u128::from(number).to_be_bytes()),
                    due: NextAttempt::at(at(due)),
                    failures,
                    error: Some(format!("step \"charge\": no card {number}").into()),
                    ..job(0)
                };
                let effect = if fails(number, second) {
                    waiting.insert((due, number, failures + 1));
                    let reason = Reason::Failure;
                    Effect::Keep { job, reason }
                } else {
                    Effect::Finish(job, None)
                };
                activity.handle(&effect, at(second));
            }
            if let Some(found) = activity.report(waiting.len() as u64, at(second)).failing {
                assert_eq!(found.step.as_deref(), Some("charge"));
                assert_eq!(found.error, "no card #");
                failing.push(second);
            }
        }
        failing
    }

    #[test]
    fn contract_c84_an_outage_is_a_problem_within_two_minutes_and_until_it_ends() {
        for interval in [1, 10, 40] {
            let seconds = failing_seconds(interval, |_, second| (600..2_400).contains(&second));
            let first = seconds[0];
            let last = seconds[seconds.len() - 1];
            assert!(
                (600..720).contains(&first) && (2_399..2_520).contains(&last),
                "{first} {last}"
            );
            assert_eq!(seconds.len() as u64, last - first + 1);
        }
        assert!(failing_seconds(1, |number, _| number % 5 > 0).len() > 3_500);
        // One job in a hundred does not need the provider.
        assert!(failing_seconds(10, |number, _| number % 100 < 99).len() > 3_500);
    }

    #[test]
    fn contract_c84_a_few_failing_jobs_among_healthy_ones_are_no_problem() {
        assert_eq!(failing_seconds(1, |number, _| number % 50 == 3), [0; 0]);
        assert_eq!(failing_seconds(60, |number, _| number == 7), [0; 0]);
        assert_eq!(failing_seconds(60, |number, _| number % 10 == 3), [0; 0]);
        assert_eq!(
            failing_seconds(1, |_, second| (600..610).contains(&second)),
            [0; 0]
        );
    }

    #[test]
    fn the_jobs_that_gave_up_are_counted_for_an_hour_unless_they_were_discarded() {
        let at = |minute: u64| StoredTime::from_millis(minute * 60_000);
        let give_up = |cause: &str| Effect::abandon(job(0), JobError::GaveUp(cause.into()));
        let mut activity = Activity::default();
        activity.handle(&give_up("down"), at(1));
        activity.handle(&Effect::Finish(job(0), None), at(2));
        for minute in 10..30 {
            activity.handle(&give_up("no card 7"), at(minute));
        }
        activity.handle(&give_up(DISCARDED), at(30));

        let JobActivity { ends, given_up, .. } = activity.report(0, at(50));
        assert_eq!((ends.done, ends.gave_up, ends.streak), (1, 21, 20));
        assert_eq!(ends.gave_up_at, [29, 28, 27].map(at));
        assert_eq!((ends.streak_since, &*ends.error), (at(10), "no card #"));
        assert_eq!((given_up.len(), given_up[0].time), (10, at(29)));
        assert_eq!(activity.report(0, at(80)).ends.gave_up, 9);
        let JobActivity { ends, given_up, .. } = activity.report(0, at(90));
        assert_eq!((ends.gave_up, ends.streak, given_up.len()), (0, 0, 0));
    }

    #[test]
    fn a_node_whose_queue_has_moved_forgets_the_failures_after_a_minute() {
        let at = |second: u64| StoredTime::from_millis(second * 1_000);
        let mut activity = Activity {
            queues: 1,
            ..Activity::default()
        };
        for number in 0..5_u128 {
            let job = JobRow {
                id: JobId::from_bytes(number.to_be_bytes()),
                due: NextAttempt::at(at(300)),
                ..job(0)
            };
            let reason = Reason::Failure;
            activity.handle(&Effect::Keep { job, reason }, at(0));
        }
        activity.report(5, at(0));
        assert!(activity.report(5, at(70)).failing.is_some());
        activity.queues = 0;
        assert!(activity.report(5, at(71)).failing.is_none());
    }
}
