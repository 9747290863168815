//! `JobInfo`: what a listed job has besides the fields of a message.

use std::time::SystemTime;

use noex_gen_server::durable::JobId;

use super::shown::Shown;
use crate::backend::StoredTime;
use crate::backend::auxiliary::Message;
use crate::jobs::JobRow;

/// The size in bytes after which the text of a step's value is cut.
const VALUE_SIZE_MAX: usize = 4 << 10;

/// The progress of a job, as listed by [`Store::messages`](crate::Store::messages). In the
/// enclosing [`WaitingMessage`](crate::WaitingMessage), the sender is the job's owner, and the cast
/// contains the job's arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobInfo {
    /// The ID that the job's owner received.
    pub id: JobId,
    /// The number of the most recently started attempt, or 0 if none has started.
    pub attempt: u32,
    /// The name and the value of each stored step, oldest first. Each value is human-readable text,
    /// truncated to 4 KiB. Steps beyond the first 256 KiB may be omitted.
    pub steps: Vec<(String, String)>,
    /// The time after which the job's step IDs may have expired. A retry after this time can repeat
    /// the side effects of the next step. `None` until the first attempt starts.
    pub safe_until: Option<SystemTime>,
}

impl JobInfo {
    /// Returns `None` unless the row is a job. One that is damaged only has its ID.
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
