//! Pure: `JobRow`, a job as it is stored, and what becomes of it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use noex_core::codec::{decode_value, encode_value};
use noex_gen_server::durable::{JobId, JobOptions};
use noex_gen_server::moving::cause_of;
use serde::{Deserialize, Serialize};

use super::failure::{Failure, Next};
use crate::backend::auxiliary::{Message, MessageId, NextAttempt};
use crate::backend::{JobLane, JobState, Key, Stage, StoredTime, ceil_millis, lane_of_sender};
use crate::messages::{FAILURES_MAX, backoff, stored_cause};

/// The limit for the arguments and the steps together, and that for the result.
pub(super) const BYTES_MAX: usize = 256 << 10;

/// The receipts of calls with an id are kept for an hour more.
const STANDSTILL_MAX: Duration = Duration::from_hours(23);

/// A longer delay would only hide that the job is parked when it ends.
const DELAY_MAX: Duration = STANDSTILL_MAX.saturating_add(Duration::from_millis(1));

/// After these numbers of crashes without a new step, a job runs in a group, runs alone, and is parked.
const CRASHES_IN_GROUP: u32 = 3;
const CRASHES_ALONE: u32 = 4;
const CRASHES_MAX: u32 = 5;

/// Groups take turns, and then the jobs of the group that has crashed do. For a thousand jobs, this
/// number makes both equally many.
const GROUPS: u8 = 32;

const CRASHED: &str = "its node has crashed, or has lost its lease";
const CRASHED_AGAIN: &str = "its node has crashed again: it takes turns with the other jobs that \
                             were running, to find one that aborts the program";
const CRASHED_TOO_OFTEN: &str = "the program has crashed each time that it ran this job";
const STOOD_STILL: &str = "it has stored no step for 23 hours; the ids of its steps may have expired, \
                           so a retry can repeat the effect of its next step";

#[derive(Debug, Clone)]
pub(crate) struct JobRow {
    pub(crate) id: JobId,
    /// See [`JobLane::owner`].
    pub(crate) owner: Bytes,
    pub(crate) stage: Stage,
    pub(crate) due: NextAttempt,
    pub(crate) since: StoredTime,
    /// The attempts since the last new step, with the running one and those that have crashed.
    pub(crate) failures: u32,
    pub(crate) error: Option<Arc<str>>,
    pub(crate) data: JobData,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct JobData {
    /// The arguments and the trace, in the form of a stored cast.
    pub(crate) stored: Bytes,
    /// The number of the last attempt that has begun.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) attempt: u32,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) steps: Vec<(String, Bytes)>,
    /// The attempts since the last new step that have never ended.
    #[serde(default, skip_serializing_if = "is_zero")]
    crashes: u32,
    /// When the job has begun, or has last stored a step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    advanced: Option<StoredTime>,
    /// The delay after the last attempt in milliseconds, if that has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    delay: Option<u64>,
}

/// How a job runs that may be what crashes the program.
#[derive(Debug, Clone, Copy)]
pub(super) enum Turn {
    /// Beside the other jobs of this group.
    Group(u8),
    Alone,
}

/// What becomes of a job whose attempt has failed.
#[derive(Debug)]
pub(super) enum Setback {
    /// It is tried again, or is parked.
    Kept(JobRow),
    GaveUp(JobRow),
}

impl JobRow {
    pub(crate) fn new(id: JobId, owner: &Key, stored: Bytes, now: StoredTime) -> Self {
        Self {
            id,
            owner: lane_of_sender(owner),
            stage: Stage::New,
            due: NextAttempt::at(now),
            since: now,
            failures: 0,
            error: None,
            data: JobData {
                stored,
                ..JobData::default()
            },
        }
    }

    pub(crate) fn decode(row: &Message) -> Result<Self, String> {
        let lane = JobLane::parse(&row.id.lane).ok_or("it is not a job")?;
        let data = decode_value(&row.data).map_err(|error| cause_of(&error));
        let mut data: JobData = data.map_err(|cause| format!("it is damaged: {cause}"))?;
        if row.job_state() == Some(JobState::Retried) {
            data.crashes = 0;
            data.advanced = None;
        }
        Ok(Self {
            id: lane.id,
            owner: row.id.lane.slice_ref(lane.owner),
            stage: lane.stage,
            due: row.due,
            since: row.since,
            failures: row.failures,
            error: row.error.clone(),
            data,
        })
    }

    pub(crate) fn encode(&self) -> Message {
        Message {
            id: self.row_id(),
            due: self.due,
            since: self.since,
            failures: self.failures,
            error: self.error.clone(),
            data: encode_value(&self.data).expect("plain data can be encoded"),
        }
    }

    pub(super) fn row_id(&self) -> MessageId {
        let lane = JobLane {
            stage: self.stage,
            id: self.id,
            owner: &self.owner,
        };
        lane.row_id()
    }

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
            && self.due.is_due_by(now + DELAY_MAX);
        if may_be_delayed { None } else { Some(now) }
    }

    /// Returns the cause if the job must be parked instead of beginning.
    pub(super) fn obstacle(&self, now: StoredTime) -> Option<&'static str> {
        let advanced = self.data.advanced?;
        if now.duration_since(advanced) > STANDSTILL_MAX {
            Some(STOOD_STILL)
        } else {
            None
        }
    }

    /// Returns the turn that the job must wait for, if any.
    pub(super) fn turn(&self) -> Option<Turn> {
        if self.data.crashes >= CRASHES_ALONE {
            Some(Turn::Alone)
        } else if self.data.crashes >= CRASHES_IN_GROUP {
            Some(Turn::Group(self.jitter(u64::from(GROUPS - 1)) as u8))
        } else {
            None
        }
    }

    pub(super) fn begun(mut self, now: StoredTime) -> Self {
        self.stage = Stage::Running;
        self.due = NextAttempt::RUNNING;
        self.failures = self.failures.saturating_add(1);
        self.data.attempt = self.data.attempt.saturating_add(1);
        self.data.advanced.get_or_insert(now);
        self.data.delay = None;
        self
    }

    pub(super) fn add_step(&mut self, name: String, value: Bytes, now: StoredTime) {
        self.failures = 1;
        self.data.crashes = 0;
        self.data.advanced = Some(now);
        self.data.steps.push((name, value));
    }

    /// Returns the job after an attempt that does not count. It keeps its place in the queue.
    pub(super) fn interrupted(mut self) -> Self {
        self.failures = self.failures.saturating_sub(1);
        let since = self.since;
        self.again_at(NextAttempt::at(since))
    }

    /// Returns the job that waits for its turn.
    pub(super) fn postponed(self, now: StoredTime) -> Self {
        let delay = Duration::from_millis(250 + self.jitter(1_750));
        self.again_at(NextAttempt::at(now + delay))
    }

    pub(super) fn parked(mut self, cause: &str) -> Self {
        self.error = Some(stored_cause(cause));
        self.failures = self.failures.max(1);
        self.again_at(NextAttempt::PARKED)
    }

    /// Returns the job whose attempt was running when its queue ended. That is no failure, because
    /// it may be the fault of another job.
    pub(super) fn crashed(mut self) -> Self {
        self.data.crashes += 1;
        let cause = match self.turn() {
            Some(_) => CRASHED_AGAIN,
            None => CRASHED,
        };
        self.error = Some(cause.into());
        if self.data.crashes >= CRASHES_MAX {
            self.parked(CRASHED_TOO_OFTEN)
        } else {
            let since = self.since;
            self.again_at(NextAttempt::at(since))
        }
    }

    pub(super) fn failed(
        mut self,
        failure: &Failure,
        options: &JobOptions,
        now: StoredTime,
    ) -> Setback {
        self.error = Some(stored_cause(&failure.cause));
        // A crash may be a neighbour's fault, so it uses up none of the attempts.
        let failures = self.failures.saturating_sub(self.data.crashes);
        let delay = match failure.next {
            Next::Park => return Setback::Kept(self.parked(&failure.cause)),
            Next::After(delay) => delay,
            Next::BackOff => {
                let millis = ceil_millis(backoff(failures.saturating_sub(1)));
                Duration::from_millis(millis - self.jitter(millis / 4))
            }
        };

        if options.attempts.is_some_and(|max| failures >= max) {
            Setback::GaveUp(self)
        } else if options.attempts.is_none() && failures >= FAILURES_MAX {
            Setback::Kept(self.parked(&failure.cause))
        } else {
            let delay = delay.min(DELAY_MAX);
            self.data.delay = Some(ceil_millis(delay));
            Setback::Kept(self.again_at(NextAttempt::at(now + delay)))
        }
    }

    const fn again_at(mut self, due: NextAttempt) -> Self {
        self.stage = Stage::Again;
        self.due = due;
        self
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

impl JobData {
    /// Returns the size that counts towards [`BYTES_MAX`].
    pub(super) fn size(&self) -> usize {
        let steps = self
            .steps
            .iter()
            .map(|(name, value)| name.len() + value.len());
        self.stored.len() + steps.sum::<usize>()
    }
}

const fn is_zero(number: &u32) -> bool {
    *number == 0
}

#[cfg(test)]
#[path = "row_tests.rs"]
pub(super) mod tests;
