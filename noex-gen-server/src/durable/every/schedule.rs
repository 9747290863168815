//! Pure: `Every`, which says when a recurring timer rings. Times are in milliseconds since 1970.

use std::fmt;
use std::num::NonZeroU64;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::next_match;

/// How far the clocks of two nodes can differ, if the store corrects them.
const SKEW_MAX: u64 = 1_000;

/// The schedule of a [recurring timer](crate::Context::repeat): either a fixed
/// [period](Self::period), or a cron expression if the `cron` feature is enabled.
///
/// # Examples
/// ```
/// use std::time::Duration;
///
/// use noex::job::Every;
///
/// let every = Every::period(Duration::from_secs(90))?;
/// assert_eq!(every.to_string(), "every 90s");
/// # Ok::<(), noex::job::EveryError>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Every(pub(in super::super) Schedule);

/// Why a schedule is invalid.
///
/// # Examples
/// ```
/// use std::time::Duration;
///
/// use noex::job::{Every, EveryError};
///
/// assert_eq!(Every::period(Duration::ZERO), Err(EveryError::ZeroPeriod));
/// ```
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EveryError {
    /// The period is zero.
    #[error("the period of a recurring timer is zero")]
    ZeroPeriod,
    /// The string is not a valid cron expression.
    #[error("{expression:?} is not a cron expression such as \"0 3 * * *\": {cause}")]
    InvalidExpression {
        /// The invalid expression.
        expression: String,
        /// What is wrong with it.
        cause: String,
    },
    /// No time zone has this name.
    #[error("{0:?} is not a time zone such as \"Europe/Prague\" or \"UTC\"")]
    UnknownZone(String),
    /// No date matches this cron expression, for example because it specifies 30 February.
    #[error("the cron expression {0:?} never matches")]
    NeverMatches(String),
}

noex_core::exit_reason_from!(EveryError);

/// The stored form of an [`Every`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in super::super) enum Schedule {
    Period(NonZeroU64),
    Cron { expression: String, zone: String },
}

impl Every {
    /// Creates a schedule that fires one `period` after the timer was first set, and once every
    /// `period` after that. A late run does not delay later runs. The period is rounded up to a
    /// whole number of milliseconds.
    ///
    /// # Errors
    /// Returns [`EveryError::ZeroPeriod`] if `period` is zero.
    pub fn period(period: Duration) -> Result<Self, EveryError> {
        let millis = u64::try_from(period.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX);
        let millis = NonZeroU64::new(millis).ok_or(EveryError::ZeroPeriod)?;
        Ok(Self(Schedule::Period(millis)))
    }

    /// Returns the first run of a series that begins `now`.
    ///
    /// # Errors
    /// The cause, if this program can't compute it.
    #[doc(hidden)]
    pub fn first_run(&self, now: u64) -> Result<u64, String> {
        match self.0 {
            Schedule::Period(_) => self.next_run(now, now),
            // A node whose clock is ahead may just have handled an earlier run.
            Schedule::Cron { .. } => self.next_run(now, now.saturating_add(SKEW_MAX)),
        }
    }

    /// Returns the first run that is later than both `last` and `now`. `last` is the time of an
    /// earlier run, or that at which the series began.
    ///
    /// # Errors
    /// The cause, if this program can't compute it.
    #[doc(hidden)]
    pub fn next_run(&self, last: u64, now: u64) -> Result<u64, String> {
        match &self.0 {
            Schedule::Period(period) => {
                let missed = now.saturating_sub(last) / period.get();
                Ok((last + missed * period.get()).saturating_add(period.get()))
            }
            Schedule::Cron { expression, zone } => next_match(expression, zone, now.max(last)),
        }
    }
}

impl fmt::Display for Every {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Schedule::Period(period) => {
                write!(f, "every {:?}", Duration::from_millis(period.get()))
            }
            Schedule::Cron { expression, zone } => {
                write!(f, "cron {expression:?} in {}", zone.escape_debug())
            }
        }
    }
}
