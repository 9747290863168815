//! Pure: `Activity`, how the attempts of one function have ended on this node, and whether that is a
//! problem.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use noex_gen_server::durable::JobId;

use super::JobError;
use super::changes::{Effect, Reason};
use super::error_group::{error_group, split_step};
use crate::backend::StoredTime;

/// Ends and failures are counted in periods of this length, for as long as the window.
const PERIOD_MILLIS: u64 = 5_000;
const WINDOW: Duration = Duration::from_mins(1);

/// The rates are those of this many whole periods.
const RATE_PERIODS: u64 = 2;

/// How many failed jobs are remembered with their errors.
const FAILED_MAX: usize = 100;

/// A function fails if this many jobs do, for this long.
const FAILING_MIN: usize = 3;
const FAILING_TIME: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(crate) struct Activity {
    totals: Counts,
    periods: VecDeque<(u64, Counts)>,
    /// The jobs that have begun to fail, with their last errors. The latest is last.
    failed: VecDeque<(JobId, Arc<str>)>,
    /// How many of them have begun to fail after the last job that was done.
    streak: usize,
    failed_at: StoredTime,
    /// When the last of the failed jobs is tried again.
    retried_by: StoredTime,
    failing_since: Option<StoredTime>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Counts {
    done: u64,
    gave_up: u64,
    failed_attempts: u64,
    /// The jobs that have begun to fail.
    failed_jobs: u64,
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
    /// The attempts that fail in a second.
    pub failure_rate: f32,
    /// Set while most jobs fail.
    pub failing: Option<Failing>,
}

/// The most common error of a function that fails.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Failing {
    /// The step, if the error is that of one.
    pub step: Option<String>,
    /// The rest of its group. It is `None` if no two jobs have the same error.
    pub error: Option<String>,
}

impl Activity {
    /// Takes an effect that is stored.
    pub(super) fn handle(&mut self, effect: &Effect, now: StoredTime) {
        let mut counts = Counts::default();
        match effect {
            Effect::Finish(job, _) => {
                counts.done = 1;
                self.streak = 0;
                if job.error.is_some() {
                    self.failed.retain(|(id, _)| *id != job.id);
                }
            }
            Effect::Abandon(job, JobError::GaveUp(cause)) => {
                counts.gave_up = 1;
                if job.has_just_failed {
                    let is_first = job.trail.failures <= 1;
                    self.handle_failure(job.id, cause.as_str().into(), is_first, &mut counts, now);
                }
            }
            Effect::Keep { job, reason } if *reason == Reason::Failure => {
                let error = job.error.clone().unwrap_or_default();
                let is_first = job.failures <= 1 && job.data.undecoded <= 1;
                self.handle_failure(job.id, error, is_first, &mut counts, now);
                if !job.due.is_parked() {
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
        let (mut window, mut latest) = (Counts::default(), Counts::default());
        for (number, counts) in &self.periods {
            window.add(*counts);
            if (1..=RATE_PERIODS).contains(&(period - number)) {
                latest.add(*counts);
            }
        }

        // In a long outage, minutes can pass between two attempts.
        let is_current =
            now < self.failed_at + WINDOW || retried > 0 && now < self.retried_by + WINDOW;
        if !is_current {
            self.failed.clear();
            self.streak = 0;
        }
        let most = if window.failed_jobs > window.done {
            window.failed_jobs
        } else {
            0
        };
        // The other failing jobs may be on other nodes.
        let needed = FAILING_MIN - usize::from(retried >= FAILING_MIN as u64);
        if self.streak.max(most as usize).min(self.failed.len()) >= needed {
            self.failing_since.get_or_insert(now);
        } else {
            self.failing_since = None;
        }

        let is_failing = self
            .failing_since
            .is_some_and(|since| now >= since + FAILING_TIME);
        let rate = |count: u64| count as f32 * 1_000.0 / (RATE_PERIODS * PERIOD_MILLIS) as f32;
        JobActivity {
            done: self.totals.done,
            gave_up: self.totals.gave_up,
            failed: self.totals.failed_attempts,
            end_rate: rate(latest.done + latest.gave_up),
            failure_rate: rate(latest.failed_attempts),
            failing: is_failing.then(|| self.most_common_error()),
        }
    }

    /// A job that has been failing since before others were done says nothing about the function.
    fn handle_failure(
        &mut self,
        id: JobId,
        error: Arc<str>,
        is_first: bool,
        counts: &mut Counts,
        now: StoredTime,
    ) {
        counts.failed_attempts = 1;
        self.failed_at = now;
        if let Some(known) = self.failed.iter_mut().find(|(known, _)| *known == id) {
            known.1 = error;
        } else if is_first || self.totals.done == 0 {
            counts.failed_jobs = 1;
            self.streak += 1;
            if self.failed.len() == FAILED_MAX {
                self.failed.pop_front();
            }
            self.failed.push_back((id, error));
        }
    }

    /// Also forgets the periods from before the clock was set back.
    fn forget_before(&mut self, now: StoredTime) {
        let last = now.as_millis() / PERIOD_MILLIS;
        let first = last.saturating_sub(WINDOW.as_secs() * 1_000 / PERIOD_MILLIS);
        self.periods
            .retain(|(period, _)| (first..=last).contains(period));
    }

    fn most_common_error(&self) -> Failing {
        let mut groups = BTreeMap::<String, BTreeSet<JobId>>::new();
        for (id, error) in &self.failed {
            groups.entry(error_group(error)).or_default().insert(*id);
        }
        let largest = groups.into_iter().max_by_key(|(_, jobs)| jobs.len());
        let (group, jobs) = largest.unwrap_or_default();
        let (step, error) = split_step(&group);
        Failing {
            step: step.map(Into::into),
            // The error of a single job can be about a person, and metrics need no token.
            error: (jobs.len() > 1).then(|| error.into()),
        }
    }
}

impl Counts {
    const fn add(&mut self, other: Self) {
        self.done += other.done;
        self.gave_up += other.gave_up;
        self.failed_attempts += other.failed_attempts;
        self.failed_jobs += other.failed_jobs;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::auxiliary::NextAttempt;
    use crate::jobs::row::JobRow;
    use crate::jobs::row::tests::job;

    /// Runs a function for an hour, with a new job every `interval` seconds. `fails` gets the number
    /// of a job and the second. Returns the seconds in which the function counts as failing.
    fn failing_seconds(interval: u64, fails: impl Fn(u64, u64) -> bool) -> Vec<u64> {
        let at = |second: u64| StoredTime::from_millis(second * 1_000);
        let mut activity = Activity::default();
        let mut waiting = BTreeSet::new();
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
                assert_eq!(found.error.as_deref(), Some("no card #"));
                failing.push(second);
            }
        }
        failing
    }

    #[test]
    fn contract_c84_an_outage_is_a_problem_within_two_minutes_and_until_it_ends() {
        for interval in [1, 10, 40] {
            let seconds = failing_seconds(interval, |_, second| (600..2_400).contains(&second));
            let (first, last) = (seconds[0], seconds[seconds.len() - 1]);
            assert!(
                (600..720).contains(&first) && (2_399..2_520).contains(&last),
                "{first} {last}"
            );
            assert_eq!(seconds.len() as u64, last - first + 1);
        }
        assert!(failing_seconds(1, |number, _| number % 5 > 0).len() > 3_500);
    }

    #[test]
    fn contract_c84_a_few_failing_jobs_among_healthy_ones_are_no_problem() {
        assert_eq!(failing_seconds(1, |number, _| number % 10 == 3), [0; 0]);
        assert_eq!(failing_seconds(60, |number, _| number == 7), [0; 0]);
        assert_eq!(failing_seconds(60, |number, _| number % 10 == 3), [0; 0]);
        assert_eq!(
            failing_seconds(1, |_, second| (600..610).contains(&second)),
            [0; 0]
        );
    }
}
