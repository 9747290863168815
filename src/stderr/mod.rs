//! Copes with a stalled reader of standard error. `docs/design/health.md` has the reasons.

#[cfg(unix)]
mod unix;
#[cfg(not(unix))]
mod portable;
mod writing;

#[cfg(not(unix))]
use portable as system;
#[cfg(unix)]
use unix as system;

pub(crate) use writing::{begin_exit, is_stalled, muted_if_stalled, write_line};
#[cfg(feature = "logging")]
pub(crate) use {
    system::is_non_blocking,
    writing::{finish_line, write_what_fits},
};
