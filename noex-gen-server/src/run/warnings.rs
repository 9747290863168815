//! Logs mistakes and failures that no other process would notice. This is not part of the public API.

use std::any::type_name;

use noex_core::mailbox::Info;
use noex_core::process::note_logged_failure;
use noex_core::{ExitReason, Pid, report};

use crate::context::pending_work::LazyWork;
use crate::{Context, Flow, GenServer};

/// Warns if the notification that no handler takes is the failure of a linked process, the message
/// of a timer, or the item of an attached stream.
pub fn dropped_info<S: GenServer>(cx: &Context<S>, info: &Info) {
    report_info(
        cx.pid(),
        type_name::<S>(),
        const { S::__ROLE.is_internal() },
        cx.lazy_work(),
        info,
    );
}

/// Stops a server whose handler has returned an error. Logs it, unless a parent or a host is told.
/// The exit of a child is logged when its process ends, if the parent does not take it.
pub fn failed<S: GenServer>(cx: &Context<S>, reason: ExitReason) -> Flow {
    if !reason.is_orderly() && cx.parent().is_none() && cx.process().encoded_key().is_none() {
        report_failure(cx.pid(), type_name::<S>(), &reason);
    }
    Flow::Stop(reason)
}

fn report_failure(pid: Pid, server: &str, reason: &ExitReason) {
    note_logged_failure(reason);
    report!(
        warn, EventKind::ChildFailed, %pid, server, reason = reason.to_string(),
        "handler returned an error: the server ends, and has no supervisor to restart it"
    );
}

fn report_info(pid: Pid, server: &str, is_internal: bool, work: &LazyWork, info: &Info) {
    if let Info::Exit(exit) = info
        && !exit.reason.is_orderly()
        && !is_internal
    {
        report!(
            warn, EventKind::InfoUnhandled,
            %pid, server, from = %exit.from, reason = %exit.reason,
            "a child or another linked process has failed, and this server continues without it: add \
             an #[info] method that takes `Exit`, or implement handle_info"
        );
    }

    let Some(work) = work.get() else {
        return;
    };
    if let Some(timer) = work.take_timer_type(info) {
        report!(
            warn, EventKind::InfoUnhandled, %pid, server, timer,
            "the messages of a timer are dropped: add an #[info] method that takes this type, or \
             implement handle_info"
        );
    } else if let Some(item) = work.first_item_type() {
        report!(
            warn, EventKind::ProgrammingError, %pid, server, item,
            "items of an attached stream are dropped: add an #[info] method that takes this type, \
             or implement handle_info"
        );
    }
}
