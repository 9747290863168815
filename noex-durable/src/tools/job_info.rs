//! `JobInfo`: what a listed job has besides the fields of a message.

use std::time::SystemTime;

use bytes::Bytes;
use noex_gen_server::durable::JobId;

use super::shown::Shown;
use crate::backend::StoredTime;
use crate::backend::auxiliary::Message;
use crate::jobs::JobRow;

/// The size in bytes after which the text of a step's value is cut.
const VALUE_SIZE_MAX: usize = 4 << 10;

/// The progress of a job that [`Store::messages`](crate::Store::messages) lists. The sender of its
/// [`WaitingMessage`](crate::WaitingMessage) is its owner, and the cast has its arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobInfo {
    /// The id that its owner has got.
    pub id: JobId,
    /// The number of the last attempt that has begun, or 0.
    pub attempt: u32,
    /// The name and the value of each stored step, the oldest first. A value is text for people, and
    /// is cut after 4 KiB. The steps after the first 256 KiB may be left out.
    pub steps: Vec<(String, String)>,
    /// After this time, the ids of its steps may have expired, so a retry can repeat the effect of its
    /// next step. It is `None` until an attempt begins.
    pub safe_until: Option<SystemTime>,
}

impl JobInfo {
    /// Returns `None` unless the row is a job. One that is damaged only has its id.
    pub(super) fn of(row: &Message) -> Option<Self> {
        let mut info = Self {
            id: row.id.job_id()?,
            attempt: 0,
            steps: Vec::new(),
            safe_until: None,
        };
        if let Ok(job) = JobRow::decode(row) {
            info.attempt = job.data.attempt;
            info.safe_until = job.safe_until().and_then(StoredTime::to_system_time);
            for (name, value) in job.steps_in_row() {
                let value = Shown::of(value).line(VALUE_SIZE_MAX);
                info.steps.push((name.clone(), value));
            }
        }
        Some(info)
    }
}

/// Returns the times of the attempts and steps of a job that has not ended, as in its summary.
#[must_use]
pub fn trail_of(row: &Message) -> serde_json::Value {
    let Ok(job) = JobRow::decode(row) else {
        return serde_json::Value::Null;
    };
    let trail = job.data.trail;
    serde_json::json!({
        "began": trail.began, "failures": trail.failures, "attempts": trail.attempts,
        "steps": trail.steps, "first_error": trail.first_error,
    })
}

/// Returns the name and the encoded value of each step, if the row is a job that is not damaged.
#[must_use]
pub fn steps_of(row: &Message) -> Vec<(String, Bytes)> {
    let job = JobRow::decode(row);
    job.map(|job| job.steps_in_row().to_vec())
        .unwrap_or_default()
}
