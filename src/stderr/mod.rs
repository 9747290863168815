//! Copes with a stalled reader of standard error.
//!
//! By default, the thread that logs also writes the line, so a crash loses nothing. On Unix, it
//! waits in `poll` instead of `write`. Other subscribers and `eprintln!` can't be interrupted, so
//! `src/exit_timer.rs` ends the program without ever logging on its own thread.
//!
//! A program whose standard error is in non-blocking mode has not chosen to lose lines, so it waits
//! for the queued lines at its exit while the reader makes room. After a signal, that wait is
//! limited, so that a slow reader doesn't cause a forced exit.
//!
//! A writer thread for every program would either lose the last lines in a crash, or cost two
//! context switches a line. noex does not set `O_NONBLOCK` itself, because other processes share
//! the flag, and `eprintln!` would panic on a full pipe.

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
