//! Pure: `JobRow`, a job with its decoded data. `setback.rs` decides what follows an attempt that
//! has not ended it.

use std::sync::Arc;

use bytes::Bytes;
use noex_core::Creation;
use noex_core::codec::encode_value;
use noex_gen_server::durable::{JobId, JobOptions};
use serde::{Deserialize, Serialize};

use super::step_names::StepNames;
use super::stored_job::StoredJob;
use super::trail::{End, Trail};
use crate::backend::auxiliary::{Message, MessageId, NextAttempt};
use crate::backend::auxiliary_tables::RowVerdict;
use crate::backend::{Key, RowKind, RowLane, Stage, StoredTime, with_trial_mark};
use crate::messages::Stamp;

/// Steps are only in the row of their job while they have this size together with the arguments.
pub(crate) const BYTES_MAX: usize = 256 << 10;

/// The name and the encoded value of a step.
pub(crate) type Step = (String, Bytes);

#[derive(Debug, Clone)]
pub(crate) struct JobRow {
    pub(crate) id: JobId,
    /// The lane that the messages of its owner have.
    pub(crate) owner: RowLane,
    pub(crate) stage: Stage,
    pub(crate) due: NextAttempt,
    pub(crate) since: StoredTime,
    /// The attempts since the last new step, with the running one and those that don't count.
    pub(crate) failures: u32,
    pub(crate) error: Option<Arc<str>>,
    /// See [`Message::has_trials`].
    pub(crate) has_trials: bool,
    pub(crate) data: JobData,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct JobData {
    /// The arguments and the trace, in the form of a stored cast.
    pub(crate) stored: Bytes,
    /// The number of the last attempt that has begun.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) attempt: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) steps: StoredSteps,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) names: StepNames,
    /// The attempts since the last new step that have never ended.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) crashes: u32,
    /// The attempts since the last new step that a lost lease has interrupted.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) evictions: u32,
    /// When the job has begun, or has last stored a step.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) advanced: Option<StoredTime>,
    /// The delay after the last attempt in milliseconds, if that has failed, and counts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) delay: Option<u64>,
    /// The attempts since the last new step that have chosen their delay, and when the first has.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) delayed: Option<(u32, StoredTime)>,
    /// How many of the last attempts could not decode the job.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) undecoded: u32,
    /// The creation of the node that runs the attempt.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) node: Option<u64>,
    /// When its owner has enqueued it. Release 0.1.9 does not store or keep this.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) stamp: Option<Stamp>,
    /// The hash of the key of `per` under which it was enqueued, or its last attempt has begun.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) key: Option<Bytes>,
    /// Whether its function has `give_up_after`. The tools of release 0.1.9 only tell the owner then.
    #[serde(default, skip_serializing_if = "is_default")]
    gives_up: bool,
    #[serde(default, skip_serializing_if = "Trail::is_plain")]
    pub(crate) trail: Trail,
}

/// Where the steps of a job are.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum StoredSteps {
    /// They are in the [series](super::step_rows::Series) with this number. A release without
    /// series can't decode the number, so it parks the job instead of repeating its steps.
    InSeries(u32),
    InRow(Vec<Step>),
}

impl JobRow {
    pub(crate) fn new(
        id: JobId,
        owner: &Key,
        stored: Bytes,
        options: &JobOptions,
        now: StoredTime,
    ) -> Self {
        Self {
            id,
            owner: RowLane::of_sender(owner),
            stage: Stage::New,
            due: NextAttempt::at(now),
            since: now,
            failures: 0,
            error: None,
            has_trials: false,
            data: JobData {
                stored,
                gives_up: options.give_up_after.is_some(),
                ..JobData::default()
            },
        }
    }

    pub(crate) fn decode(row: &Message) -> Result<Self, String> {
        let RowKind::Job { id, stage } = row.id.kind() else {
            return Err("it is not a job".into());
        };
        StoredJob::new(id, stage, row.clone()).open()
    }

    pub(crate) fn encode(&self) -> Message {
        let error = match &self.error {
            Some(cause) if self.has_trials => Some(with_trial_mark(cause)),
            error => error.clone(),
        };
        Message {
            id: self.row_id(),
            due: self.due,
            since: self.since,
            failures: self.failures,
            error,
            data: encode_value(&self.data).expect("plain data can be encoded"),
        }
    }

    pub(crate) fn row_id(&self) -> MessageId {
        MessageId::of_job(self.stage, self.id, &self.owner)
    }

    /// Returns the steps, unless they are in a series.
    pub(crate) fn steps_in_row(&self) -> &[Step] {
        match &self.data.steps {
            StoredSteps::InRow(steps) => steps,
            StoredSteps::InSeries(_) => &[],
        }
    }

    /// Returns the size that counts towards [`BYTES_MAX`].
    pub(crate) fn size(&self) -> usize {
        self.data.stored.len() + size_of_steps(self.steps_in_row())
    }

    pub(crate) fn begun(mut self, options: &JobOptions, node: Creation, now: StoredTime) -> Self {
        self.stage = Stage::Running;
        self.due = NextAttempt::RUNNING;
        self.failures = self.failures.saturating_add(1);
        self.data.attempt = self.data.attempt.saturating_add(1);
        self.data.advanced.get_or_insert(now);
        self.data.delay = None;
        self.data.node = Some(node.bits());
        self.data.gives_up = options.give_up_after.is_some();
        self.data.trail.is_kept = options.keep.is_some();
        self.data.trail.began = Some(now);
        // A series is only read by the attempt.
        if let StoredSteps::InRow(steps) = &self.data.steps {
            self.data.names.update(options, steps);
        }
        self
    }

    pub(crate) fn end_attempt(&mut self, end: End<'_>, now: StoredTime) {
        let last_sign = self.data.advanced.unwrap_or(now);
        self.data.trail.end_attempt(end, last_sign, now);
    }

    /// Records that the running attempt has a new step.
    pub(crate) const fn advance(&mut self, now: StoredTime) {
        self.failures = 1;
        self.has_trials = false;
        self.data.forget_failures();
        self.data.advanced = Some(now);
    }
}

impl JobData {
    pub(super) const fn forget_failures(&mut self) {
        self.crashes = 0;
        self.evictions = 0;
        self.delay = None;
        self.delayed = None;
        self.undecoded = 0;
    }
}

impl Default for StoredSteps {
    fn default() -> Self {
        Self::InRow(Vec::new())
    }
}

/// Returns the verdict that discards `row`. Only its queue can tell the owner of a job.
pub(crate) fn verdict_to_discard(row: &Message) -> RowVerdict {
    if row.id.is_job() && !is_discarded(row) {
        RowVerdict::GiveUp
    } else {
        RowVerdict::Discard
    }
}

/// Returns `true` if rows with steps may belong to `row`.
pub(crate) fn may_have_series(row: &Message) -> bool {
    row.id.is_job() && !JobRow::decode(row).is_ok_and(|job| job.series().is_none())
}

/// Returns `true` for what [`RowVerdict::GiveUp`] leaves of a job.
pub(crate) fn is_discarded(row: &Message) -> bool {
    row.data.is_empty() && row.id.is_job()
}

pub(crate) fn size_of_steps(steps: &[Step]) -> usize {
    steps
        .iter()
        .map(|(name, value)| name.len() + value.len())
        .sum()
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
#[path = "row_tests.rs"]
pub(crate) mod tests;
