//! `JobInfo`: what a listed job has besides the fields of a message.

use std::time::SystemTime;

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
