//! Pure: the inputs and the outputs of a [`Queue`](super::Queue).

use bytes::Bytes;
use noex_core::Creation;
use noex_gen_server::durable::JobId;

use crate::backend::StoredTime;
use crate::backend::auxiliary::MessageId;
use crate::jobs::functions::Next;
use crate::jobs::rows::{
    Change, Isolation, JobRow, News, Page, PagePart, QueueRow, ReadSteps, ResidenceId, Resident,
    Sought, Step, StoredJob, Write,
};
use crate::jobs::{Controls, Failure};
use crate::messages::stored_cause;

/// What has happened. An [`Answer`] continues a round. The other inputs wait in the shell while a
/// commit is open.
pub(crate) enum Input {
    /// The list in the state of the queue. It comes before the first round.
    Residents(Vec<Resident>),
    /// The store may have new rows.
    WakeUp,
    /// An owner on this node has stored this job.
    Arrived(StoredJob),
    /// From now on, no job begins, and no failure counts.
    Stop,
    /// The attempts of this queue stay in this residence. The next round stores that.
    Leave(ResidenceId),
    /// The controls were read. They are `None` if they are unchanged.
    Controls {
        changed: Option<Controls>,
        is_suspended: bool,
    },
    /// This many jobs of the function have failed or are parked.
    FailedCount(u64),
    /// An attempt has read the series of its job.
    Series(JobId, ReadSteps),
    /// The work of this step began at this time.
    Step(NewStep, StoredTime),
    Ended(JobId, Outcome),
    /// An operator has parked or removed the row of a running attempt.
    TakenAway(JobId),
    Answer(Answer),
}

/// A step that an attempt wants to store.
#[derive(Debug)]
pub(crate) struct NewStep {
    pub(crate) id: JobId,
    pub(crate) attempt: u32,
    pub(crate) step: Step,
}

/// How an attempt has ended.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// With this cast for the owner, if any.
    Done(Option<Bytes>),
    Failed(Failure),
    Interrupted,
}

/// What the shell must do next.
#[derive(Debug)]
pub(crate) enum Output {
    /// The round waits for the answer.
    Ask(Request),
    Spawn(Box<JobRow>),
    Interrupt(JobId),
    /// Fail the waiting steps of the attempt with this number, which is over.
    RefuseSteps(JobId, u32),
    /// Let all other waiting steps return.
    ConfirmSteps,
}

/// Each request has the [`Answer`] with the same name.
#[derive(Debug)]
pub(crate) enum Request {
    /// List the next purges and running jobs of an earlier queue, and then one job that has begun
    /// and waits.
    Left,
    /// Read the claims of these residences, and after that the first update.
    Update(Vec<ResidenceId>),
    /// Read a page for each of the `parts`. If asked to, read the controls at the same time, and
    /// pass them first.
    Pages {
        parts: Vec<PagePart>,
        with_controls: bool,
    },
    Ranges(Vec<Sought>),
    /// Like `Ranges`, and with its answer, but the jobs need no arguments.
    JobsToCancel(Vec<Sought>),
    /// List the next rows that this purge removes.
    Purged(MessageId),
    /// Take up to this many places of the node.
    Places(usize),
    /// Ask whether a job that may crash the program can run now.
    Permit(JobId, Isolation),
    /// Store the changes, the rows that go with none of them, and the list of residents.
    Commit(Vec<Change>, Vec<Write>),
}

pub(crate) enum Answer {
    Left {
        rows: Vec<QueueRow>,
        is_last: bool,
        is_up: Box<dyn Fn(Creation) -> bool>,
    },
    Update {
        row: Option<QueueRow>,
        /// The residences that have ended: they have released their claims, or lost their leases.
        ended: Vec<ResidenceId>,
        is_up: Box<dyn Fn(Creation) -> bool>,
    },
    /// `None` if only the controls were read.
    Pages(Option<Page>),
    Ranges(Vec<Vec<QueueRow>>),
    Purged {
        rows: Vec<MessageId>,
        is_last: bool,
    },
    Places(usize),
    Permit(bool),
    /// A change is dropped if an operator has removed its row.
    Commit {
        stored: Vec<Change>,
        dropped: Vec<Change>,
    },
}

impl Outcome {
    /// Returns what counts on a node that stops. What the attempt calls may have stopped already.
    pub(crate) fn in_stop(self) -> Self {
        match self {
            Self::Failed(failure) if failure.next != Next::End => Self::Interrupted,
            Self::Done(_) | Self::Failed(_) | Self::Interrupted => self,
        }
    }

    pub(crate) fn into_news(self) -> News {
        match self {
            Self::Done(cast) => News::Done(cast),
            Self::Failed(Failure { cause, next }) => News::Failed {
                cause: stored_cause(&cause).to_string(),
                next,
            },
            Self::Interrupted => News::Interrupted,
        }
    }

    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Done(Some(cast)) => cast.len(),
            Self::Done(None) | Self::Failed(_) | Self::Interrupted => 0,
        }
    }
}
