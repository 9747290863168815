//! The messages and timers of a running server. `Post` decides by the rules in `messages`, and
//! `PostShell` acts.

mod state;
mod shell;
mod admission;
mod reading;
mod pacing;
mod stateless;
mod handler_watch;
mod aftermath;

pub(super) use aftermath::Aftermath;
pub(super) use shell::{PostShell, Prompt};
pub(super) use state::Post;
pub(super) use stateless::drop_late_rows;
