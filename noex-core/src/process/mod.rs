//! Processes: a task with a mailbox, an entry in the node's table, links and monitors.
//!
//! `run.rs` is the future of the task: it polls the process within a `Scope` (the current node and
//! process), catches panics, and obeys exit requests. `finish.rs` performs the final steps. A
//! process has two phases: its initialisation, which `spawn.rs` polls once in the code that starts
//! the process, and its loop.

mod handle;
mod contained;
mod waker;
mod receiver;
mod relations;
mod names;
mod run;
mod finish;
mod entered;
mod exit_notes;
mod failed_exit;
mod owned_children;
mod overdue;
mod scope;
mod spawn;
mod launch;
mod shared_task;
mod keeping;
mod kept_mailbox;
mod time_slice;
mod turns;
mod thread;

pub use crate::panic::{catch, catch_future, is_panic_quiet, note_panic};
pub use contained::{Contained, drop_contained};
pub use entered::EnterGuard;
#[doc(hidden)]
pub use failed_exit::{
    current_failure, note_failed_init, note_logged_failure, note_restarted_child, note_stop,
    report_unread_exit,
};
pub use handle::Process;
pub use keeping::KeptMessage;
pub use kept_mailbox::{Fault, Keep, KeptMailbox, LastEnd, ParkedMailbox, hand_over};
#[doc(hidden)]
pub use launch::Launch;
pub use receiver::{Inbox, Receiver};
pub use scope::{
    BlockGuard, current_key, current_pid, current_server, is_across_test_network, refuse,
};
#[doc(hidden)]
pub use shared_task::SharedTask;
pub use spawn::{FindError, SpawnOptions, Unstarted};
#[doc(hidden)]
pub use thread::ThreadScope;
pub use thread::{DroppedReplies, run_as};
#[doc(hidden)]
pub use turns::Turns;
#[doc(hidden)]
pub use waker::{shielded, wake};

pub(crate) use handle::{AnyProcess, ProcessHeader};

pub(crate) use exit_notes::{ExitNotes, Failure};
pub(crate) use failed_exit::{FailedExit, silence};
pub(crate) use finish::fail_after_end;
pub(crate) use keeping::Keeping;
pub(crate) use overdue::StopLimit;
pub(crate) use owned_children::OwnedChild;
pub(crate) use relations::{ExitEffect, Relations};
pub(crate) use scope::{
    Scope, Unanswered, bind_thread, current_node, current_process, current_process_addr, discard,
    fail_unanswered, is_current_node, is_current_process_or_its_child, is_mailbox_of_current_child,
    is_mailbox_of_current_process, set_unanswered_error, with_current_node,
};
pub(crate) use waker::shield;
