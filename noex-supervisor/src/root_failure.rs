//! `RootFailure`: reports that a supervisor without a parent gave up.

use std::sync::Arc;

use noex_core::inspect::ProcessInfo;
use noex_core::{EventKind, ExitReason, LocalNode, Pid, report};
use noex_registry::Registry;
use tokio::sync::SetOnce;

/// Reports that a root supervisor of a node gave up: it restarted its children too often, stopped
/// them, and ended. A root supervisor is one that was started without a link, so no other
/// supervisor restarts it.
///
/// Attach a `RootFailure` to a node to watch that node's root supervisors.
/// `#[noex::main]` does so, and ends the program when one of them gives up.
#[derive(Debug, Default)]
pub struct RootFailure(SetOnce<()>);

impl RootFailure {
    /// Waits until a root supervisor has given up.
    ///
    /// # Cancel safety
    /// Dropping the future has no effect.
    pub async fn happened(&self) {
        self.0.wait().await;
    }

    /// Reports another failure that must end the program.
    #[doc(hidden)]
    pub fn trigger(&self) {
        let _is_first = self.0.set(());
    }
}

/// Logs that a supervisor gave up, and reports it if it is a root supervisor.
pub(crate) fn gave_up(node: &LocalNode, supervisor: Pid, reason: &ExitReason) {
    let info = node.process_info(supervisor);
    let name = info.as_ref().and_then(|info| name_of(node, info));
    let name = name.as_deref();
    if info.is_none_or(|info| info.started_linked) {
        report!(
            warn, node, EventKind::SupervisorGaveUp, %supervisor, name?, %reason,
            "supervisor gave up and stopped its children: its parent decides what to do"
        );
    } else if let Some(failure) = node.extension::<RootFailure>() {
        // This comes first, because the log can block until the program begins to exit.
        let _is_first = failure.0.set(());
        report!(
            error, node, EventKind::SupervisorGaveUp, %supervisor, name?, %reason,
            "root supervisor gave up: ending the program"
        );
    } else {
        report!(
            error, node, EventKind::SupervisorGaveUp, %supervisor, name?, %reason,
            "root supervisor gave up: its children stay stopped"
        );
    }
}

fn name_of(node: &LocalNode, supervisor: &ProcessInfo) -> Option<Arc<str>> {
    if let Some(name) = supervisor.names.first() {
        return Some(Arc::clone(name));
    }
    Registry::of(node)?.name_of(supervisor.pid)
}
