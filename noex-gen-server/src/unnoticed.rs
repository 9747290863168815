//! Logs mistakes and failures that no other process would notice. This is not part of the public API.

use std::any::type_name;

use noex_core::{Pid, report};

use crate::pending_work::LazyWork;
use crate::{Context, GenServer};

/// Warns if the notification that no handler takes is the item of an attached stream.
pub fn dropped_info<S: GenServer>(cx: &Context<S>) {
    report_item(cx.pid(), type_name::<S>(), cx.lazy_work());
}

fn report_item(pid: Pid, server: &str, work: &LazyWork) {
    if let Some(work) = work.get()
        && let Some(item) = work.first_item_type()
    {
        report!(
            warn, EventKind::ProgrammingError, %pid, server, item,
            "items of an attached stream are dropped: add an #[info] method that takes this type"
        );
    }
}
