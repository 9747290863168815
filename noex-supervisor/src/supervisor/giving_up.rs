//! Pure: the exit reasons of a supervisor that gives up. Its parent only gets their text, and may be
//! on another node.

use std::fmt::Display;

use noex_core::ExitReason;

const CHILD: &str = "child `";
const NOT_STARTED: &str = "` did not start: ";
const TOO_OFTEN: &str = "children were restarted too often";

pub(super) fn not_started(child: &str, error: &dyn Display) -> ExitReason {
    ExitReason::ShutdownWith(format!("{CHILD}{child}{NOT_STARTED}{error}").into())
}

pub(super) fn restarted_too_often(child: &str) -> ExitReason {
    ExitReason::ShutdownWith(format!("{TOO_OFTEN}, most recently `{child}`").into())
}

/// Returns `true` if `reason` is that of a supervisor that has given up.
#[must_use]
pub fn has_given_up(reason: &ExitReason) -> bool {
    let ExitReason::ShutdownWith(text) = reason else {
        return false;
    };
    text.starts_with(TOO_OFTEN) || (text.starts_with(CHILD) && text.contains(NOT_STARTED))
}
