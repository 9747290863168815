//! Pure: `StoredJob`, the row of a job. Its data is not decoded.
//!
//! A queue can read a job many times before it begins. It sorts, files, parks and forwards it in
//! this form, so damaged data and the fields of a later release are written back unchanged.

use std::sync::Arc;

use bytes::Bytes;
use noex_core::codec::{decode_value, encode_value};
use noex_gen_server::durable::JobId;
use noex_gen_server::moving::cause_of;

use super::line_kind::LineKind;
use super::row::{JobData, JobRow};
use crate::backend::auxiliary::{Message, MessageId, NextAttempt};
use crate::backend::{JobState, Stage, StoredTime};

#[derive(Debug, Clone)]
pub(crate) struct StoredJob {
    pub(crate) row_id: MessageId,
    pub(crate) id: JobId,
    pub(crate) stage: Stage,
    /// Its position in a page. [`state`](Self::state) says what that means.
    pub(crate) due: NextAttempt,
    pub(crate) since: StoredTime,
    pub(super) failures: u32,
    pub(crate) error: Option<Arc<str>>,
    pub(super) data: Bytes,
}

impl StoredJob {
    pub(super) fn new(id: JobId, stage: Stage, row: Message) -> Self {
        Self {
            row_id: row.id,
            id,
            stage,
            due: row.due,
            since: row.since,
            failures: row.failures,
            error: row.error,
            data: row.data,
        }
    }

    /// Puts it among the filed jobs, by its age.
    pub(crate) fn file(&mut self) {
        self.due = NextAttempt::filed(self.since);
    }

    /// Puts it after all other filed jobs.
    pub(crate) const fn file_last(&mut self) {
        self.due = NextAttempt::LAST_FILED;
    }

    /// Frees the arguments of a job that is only opened [without them](Self::without_arguments).
    pub(crate) fn drop_arguments(&mut self) {
        self.data =
            encode_value(&self.without_arguments().data).expect("plain data can be encoded");
    }

    /// Decodes its data, except for the arguments and the values of steps.
    pub(crate) fn open(&self) -> Result<JobRow, String> {
        let mut data: JobData = decode_value(&self.data)
            .map_err(|error| format!("it is damaged: {}", cause_of(&error)))?;
        if self.state() == JobState::Retried {
            data.forget_failures();
            data.advanced = None;
        }
        Ok(self.with_data(data))
    }

    /// Opens a job that ends without another attempt. It may be discarded or damaged.
    pub(crate) fn without_arguments(&self) -> JobRow {
        let mut data: JobData = decode_value(&self.data).unwrap_or_default();
        data.stored = Bytes::new();
        self.with_data(data)
    }

    pub(crate) fn state(&self) -> JobState {
        JobState::of(self.stage, self.due)
    }

    pub(crate) fn line(&self) -> LineKind {
        LineKind::of(self.due, self.since, self.failures)
    }

    fn with_data(&self, data: JobData) -> JobRow {
        let row = Message::from(self.clone());
        JobRow {
            id: self.id,
            owner: self.row_id.owner(),
            stage: self.stage,
            due: self.due,
            since: self.since,
            failures: self.failures,
            error: row.cause().map(Into::into),
            has_trials: row.has_trials(),
            data,
        }
    }
}

impl From<StoredJob> for Message {
    fn from(job: StoredJob) -> Self {
        Self {
            id: job.row_id,
            due: job.due,
            since: job.since,
            failures: job.failures,
            error: job.error,
            data: job.data,
        }
    }
}
