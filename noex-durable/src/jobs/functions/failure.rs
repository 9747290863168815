//! Pure: `Failure`, why an attempt has failed, and `JobError`, why a job has no result.

use std::error::Error;
use std::fmt::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The maximum number of sources that the text of a failure has.
const SOURCES_MAX: usize = 8;

/// The error of a failed job attempt. The job is retried after a delay.
///
/// Any error or string converts to a `Failure`, so you can use `?`. Return a `Failure` only if
/// another attempt may succeed. Return a permanent rejection, such as a declined card, as an `Ok`
/// value.
///
/// # Examples
/// ```
/// use std::time::Duration;
///
/// use noex::job::Failure;
///
/// fn check(status: u16) -> Result<(), Failure> {
///     match status {
///         200 => Ok(()),
///         429 => Err(Failure::after(Duration::from_secs(30), "too many requests")),
///         other => Err(format!("status {other}").into()),
///     }
/// }
/// assert_eq!(check(503).unwrap_err().to_string(), "status 503");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    pub(crate) cause: Arc<str>,
    pub(crate) next: Next,
}

/// What follows a [`Failure`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Next {
    BackOff,
    After(Duration),
    /// Another attempt would repeat an effect, and fail again.
    End,
    /// This program can't decode what is stored. Another one may, so the attempt does not count.
    AwaitRelease,
}

impl Failure {
    /// Creates a failure that delays the next attempt by `delay`, such as the `Retry-After` of an
    /// HTTP response. Random jitter is added to the delay, so that jobs don't all retry at the same
    /// time.
    ///
    /// The failure counts towards `attempts`, but does not lengthen the backoff that follows other
    /// failures.
    pub fn after(delay: Duration, cause: impl Into<Self>) -> Self {
        Self {
            next: Next::After(delay),
            ..cause.into()
        }
    }

    /// Returns a failure after which its job is parked or gives up at once.
    #[doc(hidden)]
    #[must_use]
    pub fn unstorable(what: &str, cause: &str) -> Self {
        Self {
            cause: format!("{what} can't be stored, so a retry repeats its effect: {cause}").into(),
            next: Next::End,
        }
    }

    /// Reports that this program can't decode the arguments or a step of the job.
    #[doc(hidden)]
    pub fn undecodable(cause: impl Into<Self>) -> Self {
        Self {
            next: Next::AwaitRelease,
            ..cause.into()
        }
    }

    /// Names the step that has failed.
    pub(crate) fn in_step(self, name: &str) -> Self {
        Self {
            cause: format!("step {name:?}: {}", self.cause).into(),
            ..self
        }
    }
}

impl<E: Into<Box<dyn Error + Send + Sync>>> From<E> for Failure {
    fn from(error: E) -> Self {
        let error = error.into();
        let mut cause = error.to_string();
        let sources = std::iter::successors(error.source(), |source| (*source).source());
        for source in sources.take(SOURCES_MAX) {
            let text = source.to_string();
            // Many errors already show their source.
            if !cause.contains(&text) {
                let _infallible = write!(cause, ": {text}");
            }
        }
        Self {
            cause: cause.into(),
            next: Next::BackOff,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cause)
    }
}

/// Why a job finished without a result. Completed steps are not rolled back.
///
/// # Examples
/// ```
/// use noex::job::JobError;
///
/// fn status(result: &Result<bool, JobError>) -> &'static str {
///     match result {
///         Ok(true) => "paid",
///         Ok(false) => "declined",
///         Err(JobError::Cancelled) => "cancelled",
///         Err(_) => "unknown",
///     }
/// }
/// assert_eq!(status(&Err(JobError::GaveUp("timed out".into()))), "unknown");
/// ```
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum JobError {
    /// The job was cancelled by the entity that enqueued it. Unless the job function is
    /// `abortable`, this means that the job never started.
    #[error("the job was cancelled")]
    Cancelled,
    /// The job ran out of `attempts`, an operator discarded it, or it can't continue and its
    /// function has the `give_up_after` option. The string describes the cause, which is usually
    /// the last failure. The job's last step may have taken effect.
    #[error("the job has given up: {0}")]
    GaveUp(String),
}

noex_core::exit_reason_from!(JobError);
