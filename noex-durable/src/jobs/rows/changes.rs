//! Pure: `Change`, what the commit of a queue does for one job.

use bytes::Bytes;
use noex_gen_server::durable::JobId;

use super::row::JobRow;
use super::stored_job::StoredJob;
use super::write::Write;
use crate::backend::auxiliary::{AuxiliaryRows, Message, MessageId, Receiver, ReceiverSlot};
use crate::jobs::JobError;

#[derive(Debug)]
pub(crate) struct Change {
    /// The row that is replaced or removed.
    pub(crate) old: MessageId,
    pub(crate) effect: Effect,
    /// The rows of series that are stored or removed with it.
    pub(crate) steps: Vec<Write>,
}

#[derive(Debug)]
pub(crate) enum Effect {
    /// The row is replaced, and then this attempt runs.
    Begin(JobRow),
    /// The running job has new steps.
    Advance(JobRow),
    /// The row is not written. It is that of a running job, or a purge.
    Stay,
    /// The job waits or is parked.
    Keep { job: JobRow, reason: Reason },
    /// The row is removed, and the owner gets this cast, if any.
    Finish(JobRow, Option<Bytes>),
    /// The row is removed, and the owner gets this error.
    Abandon {
        job: JobRow,
        error: JobError,
        /// Whether the failure of an attempt has ended it.
        has_just_failed: bool,
    },
    /// The row moves to the first queue of this function.
    Forward(Message, &'static str),
    /// The job is filed, or is taken out of the filed ones.
    Put(StoredJob),
    /// The row can't be decoded, and is stored like this.
    Park(StoredJob),
    /// The row is removed, and has no result.
    Remove,
    /// The request to cancel this job is removed, because the job has begun.
    Refuse(JobId),
}

/// Why a job waits or is parked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reason {
    Failure,
    Crash,
    /// A parked job has failed again, and has another trial. That says nothing about its function.
    Trial,
    /// Nothing has gone wrong, or an operator has parked the job. Nothing is reported.
    None,
}

impl Effect {
    pub(crate) const fn abandon(job: JobRow, error: JobError) -> Self {
        Self::Abandon {
            job,
            error,
            has_just_failed: false,
        }
    }

    pub(crate) const fn put_back(job: JobRow) -> Self {
        let reason = Reason::None;
        Self::Keep { job, reason }
    }
}

impl Change {
    /// Returns the job if it runs after this change.
    pub(crate) fn attempt(&self) -> Option<JobId> {
        match self.effect {
            Effect::Begin(_) | Effect::Advance(_) | Effect::Stay => self.old.job_id(),
            _ => None,
        }
    }

    /// Returns the row that takes the place of the old one.
    fn new_row(&self) -> Option<Message> {
        match &self.effect {
            Effect::Begin(job) | Effect::Advance(job) | Effect::Keep { job, .. } => {
                Some(job.encode())
            }
            Effect::Put(row) | Effect::Park(row) => Some(row.clone().into()),
            Effect::Stay
            | Effect::Finish(..)
            | Effect::Abandon { .. }
            | Effect::Forward(..)
            | Effect::Remove
            | Effect::Refuse(_) => None,
        }
    }
}

/// Returns the rows of a commit with these `changes`, which also has the messages that are `sent`.
pub(crate) fn rows_of(
    changes: &[Change],
    sent: Vec<(Receiver, Message)>,
    slot: ReceiverSlot,
) -> AuxiliaryRows {
    let mut rows = AuxiliaryRows {
        sent,
        slot,
        ..AuxiliaryRows::default()
    };
    for change in changes {
        rows.own.extend(change.steps.iter().map(Write::encode));
        if matches!(change.effect, Effect::Stay) {
            continue;
        }
        rows.expected.insert(change.old.clone());
        rows.own.insert(change.old.clone(), None);
        if let Some(row) = change.new_row() {
            rows.own.insert(row.id.clone(), Some(row));
        }
    }
    rows
}
