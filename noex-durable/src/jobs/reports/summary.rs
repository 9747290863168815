//! Pure: `Summary`, what stays of a job that has ended. It is stored as a receipt of its owner, so
//! it expires like one, in each release.
//!
//! The IDs of summaries follow those of other receipts, so listing them passes no receipt of a busy
//! owner. Storing a summary twice is no error, because two rows can have one derived ID.

use std::time::Duration;

use noex_gen_server::durable::{JobId, JobOptions};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::backend::auxiliary::Receipt;
use crate::backend::{RowLane, StoredTime, json_of};
use crate::jobs::JobError;
use crate::jobs::rows::{Effect, Span};

/// For how long a job that has failed leaves a summary, if its function has no `keep`.
const FAILED_TIME: Duration = Duration::from_hours(24);

/// It is JSON, so that SQL can read it. This is not part of the public API.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Summary {
    /// The key of its owner, for queries. A key can be nested too deeply to be read again.
    #[serde(skip_deserializing, skip_serializing_if = "Value::is_null")]
    key: Value,
    pub(crate) job: JobId,
    pub(crate) function: String,
    pub(crate) outcome: JobOutcome,
    /// When its owner has started the job.
    pub started: StoredTime,
    pub(crate) ended: StoredTime,
    pub(crate) failures: u32,
    pub(crate) attempts: Vec<Span>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) steps: Vec<Span>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) first_error: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_error: Option<String>,
}

/// How a job finished.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum JobOutcome {
    /// The job function returned `Ok`.
    Done,
    /// The job [gave up](JobError::GaveUp).
    GaveUp,
    /// The job was [cancelled](JobError::Cancelled) by its owner.
    Cancelled,
}

impl Summary {
    /// Returns the lane of the owner and the row, if `effect` ends a job that leaves a summary.
    pub(crate) fn row_for<'a>(
        effect: &'a Effect,
        options: &JobOptions,
        now: StoredTime,
    ) -> Option<(&'a RowLane, Receipt)> {
        let (job, outcome, error) = match effect {
            Effect::Finish(job, _) => (job, JobOutcome::Done, job.error.as_deref()),
            Effect::Abandon { job, error, .. } => match error {
                JobError::GaveUp(cause) => (job, JobOutcome::GaveUp, Some(&**cause)),
                JobError::Cancelled => (job, JobOutcome::Cancelled, job.error.as_deref()),
            },
            _ => return None,
        };
        let owner = &job.owner;
        let trail = &job.data.trail;
        let is_kept = options.keep.is_some();
        let has_failed = trail.failures > 0 || error.is_some();
        if !is_kept && !has_failed {
            return None;
        }

        let mut summary = Self {
            key: json_of(&owner.source().key().0),
            job: job.id,
            function: options.alias_of.unwrap_or(options.name).into(),
            outcome,
            started: job.since,
            ended: now,
            failures: trail.failures,
            attempts: trail.attempts.clone(),
            steps: Vec::new(),
            first_error: None,
            last_error: None,
        };
        if is_kept {
            summary.steps.clone_from(&trail.steps);
            summary.first_error.clone_from(&trail.first_error);
            summary.last_error = error.map(Into::into);
        }
        Some((owner, summary.encode(options.keep.unwrap_or(FAILED_TIME))))
    }

    /// Returns `None` for the receipt of a call, and for a damaged row.
    pub(crate) fn decode(row: &Receipt) -> Option<Self> {
        let json = row
            .reply
            .as_ref()
            .filter(|_| row.part == Receipt::SUMMARY)?;
        serde_json::from_slice(json).ok()
    }

    /// The IDs sort by the time of the end, the latest first.
    fn encode(&self, kept: Duration) -> Receipt {
        let mut id = Receipt::FIRST_SUMMARY;
        id[4..10].copy_from_slice(&(!self.ended.as_millis()).to_be_bytes()[2..]);
        id[10..].copy_from_slice(&blake3::hash(&self.job.to_bytes()).as_bytes()[..6]);
        let json = serde_json::to_vec(self).expect("plain data can be encoded");
        Receipt {
            id,
            part: Receipt::SUMMARY,
            digest: 0,
            reply: Some(json.into()),
            expires: (self.ended + kept).min(StoredTime::MAX),
        }
    }
}
