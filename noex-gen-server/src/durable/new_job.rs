//! How a handler adds a job to its commit, and cancels one.

use std::fmt;

use noex_core::{TraceContext, Wire};

use super::stored_cast::encode_with_digest;
use super::{Change, JobId, JobOptions, Keeper};
use crate::hosting::moving::cause_of;
use crate::{Context, GenServer};

/// Methods for background jobs. See `noex::job` for an example.
impl<S: HasJobs> Context<S> {
    /// Enqueues a job as part of this handler's commit. The returned builder has a method for each
    /// `#[job]` of this entity. Each of these methods returns the ID of the new job.
    ///
    /// # Delivery
    /// The job is stored atomically with the entity's state. It then runs on one of the nodes that
    /// host the entity type. The job runs to completion even if the entity is deleted. See "Jobs"
    /// in `noex::guide`.
    ///
    /// # Errors
    /// As with [`deliver`](Self::deliver): the server exits instead of committing if the arguments
    /// can't be stored. A job counts as a message towards the limits of a commit.
    ///
    /// # Examples
    /// See the module `noex::job`.
    pub fn job(&self) -> S::Jobs<'_> {
        S::jobs(NewJob(&**self.checked_keeper()))
    }

    /// Cancels one of this entity's jobs as part of this handler's commit.
    ///
    /// The job is cancelled if it has not started by the time the cancellation reaches the job's
    /// queue. If the job function is `abortable`, a running job is interrupted too. Completed work
    /// is not rolled back.
    ///
    /// The job's `then` handler receives the outcome: either `JobError::Cancelled` or the job's
    /// result. Cancelling has no effect if the job has finished, or belongs to another entity.
    ///
    /// # Examples
    /// See [`HasJobs`].
    pub fn cancel_job(&self, id: JobId) {
        for function in S::JOB_OPTIONS {
            if id.may_be_of(function) {
                self.checked_keeper()
                    .change(Change::CancelJob(function, id));
            }
        }
    }
}

/// A durable entity with a `#[job]`. `#[noex::server]` implements it.
///
/// # Examples
/// ```
/// use noex::job::{HasJobs, JobId};
/// use noex::prelude::*;
///
/// fn cancel_all<S: HasJobs>(jobs: &[JobId], cx: &Context<S>) {
///     for id in jobs {
///         cx.cancel_job(*id);
///     }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no jobs",
    note = "add `#[job(timeout = …)] async fn work(job: Job<Self>) -> Result<(), Failure>` to a \
            durable entity"
)]
pub trait HasJobs: GenServer {
    /// The result of [`Context::job`].
    type Jobs<'a>;

    #[doc(hidden)]
    const JOB_OPTIONS: &'static [JobOptions];

    #[doc(hidden)]
    fn jobs(new: NewJob<'_>) -> Self::Jobs<'_>;
}

/// A job that still lacks its function.
pub struct NewJob<'a>(&'a dyn Keeper);

impl NewJob<'_> {
    /// Adds the job to the commit of the running handler.
    pub fn start(self, function: &JobOptions, arguments: impl Wire) -> JobId {
        let name = function.name;
        let trace = TraceContext::current();
        let (encoded, digest) =
            encode_with_digest(arguments, trace.as_ref(), self.0.uses_digests());
        let encoded = encoded
            .map_err(|error| format!("the job `{name}` can't be stored: {}", cause_of(&error)));
        self.0.add_job(function, encoded, digest)
    }
}

impl fmt::Debug for NewJob<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NewJob")
    }
}
