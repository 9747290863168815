//! Pure: what a row in the table of messages is, and what state a job is in.
#![expect(clippy::exhaustive_enums, reason = "only noex uses them")]

use noex_gen_server::durable::JobId;

use super::Stage;
use super::auxiliary::{JOB_KINDS, Message, MessageId, NextAttempt};
use super::job_lane::JobLane;
use super::lane::SENDER;
use super::queue_lanes::{HEAD_SIZE, KEY, PURGE, SERIES, TURN, UPDATE};

/// Expands to a stored value that has a meaning. It is a literal, so that `concat!` can put it into SQL.
#[doc(hidden)]
#[macro_export]
macro_rules! __stored {
    (due_at_once) => {
        0
    };
    (due_earliest) => {
        1
    };
    (due_latest) => {
        9_223_372_036_854_775_806_u64
    };
    (due_parked) => {
        9_223_372_036_854_775_807_u64
    };
    (due_retried) => {
        stored!(due_earliest)
    };
    (due_hastened) => {
        2
    };
    (last_filed) => {
        558_345_748_480_u64
    };
    (due_running) => {
        stored!(due_latest)
    };
    (no_number) => {
        0
    };
    (stage_again) => {
        0xfd
    };
    (stage_running) => {
        0xfc
    };
    (given_up) => {
        "it is discarded, and waits for a node that has its function"
    };
    (failures_max) => {
        20
    };
    (trial_mark) => {
        "parked, and retried about hourly: "
    };
    (hex_running_lanes) => {
        "00fc"
    };
    (hex_before_senders) => {
        "00ff"
    };
}

pub use __stored as stored;

/// What a stored row is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowKind {
    /// It has a number, and waits for the earlier messages of its lane.
    Message,
    /// A message with the result of a job.
    Result,
    /// It is alone in the lane of its name.
    Timer,
    /// It is alone in its lane, which changes when an attempt begins or ends.
    Job {
        /// The id of the job.
        id: JobId,
        /// How far the job is.
        stage: Stage,
    },
    /// Steps of a job that has too many for its own row.
    Steps,
    /// It tells the queue to remove rows of steps.
    Purge,
    /// The place of a key of `per` among the other keys.
    Turn,
    /// It says where the turn and the tickets of a key are.
    Head,
    /// The place of a filed job among those of its key.
    Ticket,
    /// Steps and ends of attempts that have stayed on a node which their queue has left.
    Update,
}

/// The state of a stored job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JobState {
    /// It waits for its time, and then for a place.
    Waiting,
    /// It waits for the turn of its key.
    Filed,
    /// An attempt has begun, and has not ended.
    Running,
    /// It has failed, and an operator has retried it.
    Retried,
    /// An operator has ended its delay. Its failures still count.
    Hastened,
    Parked,
}

impl RowKind {
    /// Returns `true` for the rows that a queue keeps for itself. They are never due.
    #[must_use]
    pub const fn is_internal(self) -> bool {
        match self {
            Self::Message | Self::Result | Self::Timer | Self::Job { .. } => false,
            Self::Steps | Self::Purge | Self::Turn | Self::Head | Self::Ticket | Self::Update => {
                true
            }
        }
    }
}

impl MessageId {
    /// Returns what the stored row with this id is.
    #[must_use]
    #[inline]
    pub fn kind(&self) -> RowKind {
        if let Some(JobLane { id, stage, .. }) = JobLane::parse(&self.lane) {
            return RowKind::Job { id, stage };
        }
        if self.has_number() {
            return match &self.lane[..] {
                [SENDER, sender @ ..] if sender.starts_with(JOB_KINDS.as_bytes()) => {
                    RowKind::Result
                }
                _ => RowKind::Message,
            };
        }
        match self.lane.first_chunk() {
            Some(&UPDATE) => RowKind::Update,
            Some(&TURN) => RowKind::Turn,
            Some(&KEY) if self.lane.len() > HEAD_SIZE => RowKind::Ticket,
            Some(&KEY) => RowKind::Head,
            Some(&SERIES) => RowKind::Steps,
            Some(&PURGE) => RowKind::Purge,
            Some(_) | None => RowKind::Timer,
        }
    }

    /// Returns `None` unless this is a job.
    pub(crate) fn job_id(&self) -> Option<JobId> {
        Some(JobLane::parse(&self.lane)?.id)
    }

    /// Returns `None` unless this is a job.
    pub(crate) fn stage(&self) -> Option<Stage> {
        Some(JobLane::parse(&self.lane)?.stage)
    }

    /// Returns `None` unless this is a job.
    pub(crate) fn job_state(&self, due: NextAttempt) -> Option<JobState> {
        Some(JobState::of(self.stage()?, due))
    }

    /// Returns `true` if the store has given this row a number. Timers and jobs get none.
    #[must_use]
    #[inline]
    pub const fn has_number(&self) -> bool {
        self.number.is_assigned()
    }

    /// Returns `true` for [`RowKind::Timer`].
    #[must_use]
    #[inline]
    pub fn is_timer(&self) -> bool {
        self.kind() == RowKind::Timer
    }

    /// Returns `true` for [`RowKind::Job`]. The row need not be stored yet.
    #[must_use]
    #[inline]
    pub fn is_job(&self) -> bool {
        self.job_id().is_some()
    }

    /// Returns `true` if the store gives a number to a row that is sent with this id.
    #[must_use]
    #[inline]
    pub fn needs_number(&self) -> bool {
        !self.is_job() && !self.lane.starts_with(&UPDATE)
    }
}

impl JobState {
    pub(crate) fn of(stage: Stage, due: NextAttempt) -> Self {
        // An operator changes only `due`, so that counts before the stage.
        match due {
            NextAttempt::PARKED => Self::Parked,
            NextAttempt::RETRIED => Self::Retried,
            NextAttempt::HASTENED => Self::Hastened,
            NextAttempt::RUNNING if stage == Stage::Running => Self::Running,
            _ if due.is_filed() => Self::Filed,
            _ => Self::Waiting,
        }
    }

    /// Returns `true` if an operator has made the job due.
    pub(crate) const fn is_forced(self) -> bool {
        matches!(self, Self::Retried | Self::Hastened)
    }
}

impl Message {
    /// Returns a number that is higher for a row of the same kind that is stored later. A job has no
    /// number of its own, so this is the time of its start.
    pub(crate) fn order(&self) -> u64 {
        if self.id.is_job() {
            self.since.as_millis()
        } else {
            self.id.number.to_stored()
        }
    }

    /// Returns `true` for a job that is running, or that an operator has parked while it was.
    pub(crate) fn has_open_attempt(&self) -> bool {
        self.due >= NextAttempt::RUNNING && self.id.stage() == Some(Stage::Running)
    }
}

#[cfg(test)]
mod tests {
    use super::super::timer_id;
    use super::*;

    #[test]
    fn a_job_is_no_timer_and_its_row_tells_its_state() {
        for (stage, due, state) in [
            (Stage::New, 1 << 39, JobState::Filed),
            (Stage::Again, 2, JobState::Hastened),
            (Stage::Again, 500, JobState::Waiting),
            (Stage::Again, 1, JobState::Retried),
            (Stage::Running, (1 << 63) - 2, JobState::Running),
            (Stage::Running, (1 << 63) - 1, JobState::Parked),
        ] {
            let id = JobId::from_bytes([1; 16]);
            let job = JobLane {
                stage,
                id,
                owner: b"",
            }
            .row_id();
            assert_eq!(job.kind(), RowKind::Job { id, stage });
            assert_eq!(job.job_state(NextAttempt::from_stored(due)), Some(state));
        }
        assert_eq!(timer_id("fee").unwrap().kind(), RowKind::Timer);
    }

    #[test]
    fn the_literals_for_sql_are_the_stored_values() {
        let bytes = |hex| u16::from_str_radix(hex, 16).unwrap().to_be_bytes();
        assert_eq!(
            Stage::Running.start().lane[..],
            bytes(stored!(hex_running_lanes))
        );
        assert_eq!(concat!("= ", stored!(due_parked)), "= 9223372036854775807");
    }
}
