//! Tells whether a value is dropped because a server exits, or on purpose.
//!
//! A call that is dropped on purpose is cancelled. See `docs/design/calls.md`.

use std::cell::Cell;
use std::thread;

use crate::process::current_process;

thread_local! {
    /// Whether this thread is dropping the state of a server that has stopped. The state can
    /// outlive its process, so the phase of the current process does not tell.
    static IS_DROPPING_STATE: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work`, which drops the state of a server that has stopped, and must not panic.
#[inline]
pub fn dropping_state<T>(work: impl FnOnce() -> T) -> T {
    let outer = IS_DROPPING_STATE.replace(true);
    let done = work();
    IS_DROPPING_STATE.set(outer);
    done
}

/// Returns `true` if the exit of a server drops the value that the running code is dropping.
#[must_use]
pub fn is_dropped_by_exit() -> bool {
    if IS_DROPPING_STATE.get() {
        return true;
    }
    let Some(process) = current_process() else {
        return false;
    };
    let mailbox = process.mailbox();
    if process.is_server() {
        // A panic drops the state before any code can enter the phase.
        mailbox.is_exiting() || thread::panicking()
    } else {
        // The program has cancelled any other task on purpose.
        mailbox.has_lost_parent()
    }
}
