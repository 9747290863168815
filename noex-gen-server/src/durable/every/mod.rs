//! The schedules of recurring timers.

mod schedule;
mod long_step;
#[cfg(feature = "cron")]
mod cron;
#[cfg(not(feature = "cron"))]
mod no_cron;

pub use schedule::{Every, EveryError};

pub(super) use long_step::warn_of_long_step;
pub(super) use schedule::Schedule;

#[cfg(feature = "cron")]
use cron::next_match;
#[cfg(not(feature = "cron"))]
use no_cron::next_match;
