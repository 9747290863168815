//! `NamedChildren`: the processes below a moving server that have global names.
//!
//! The server starts them again on its next node, which fails while their names are taken. So its
//! handover waits for them.
#![cfg_attr(
    not(feature = "entities"),
    expect(dead_code, reason = "distributed children only need a part of this")
)]

use std::sync::Arc;
use std::time::Duration;

use noex_core::log::Escaped;
use noex_core::{Creation, EventKind, LocalNode, Pid, report};
use noex_registry::Registry;
use tokio::time::{Instant, timeout_at};

use crate::log_target::PROBLEMS as LOG;

/// How long the handover of one server waits for all of its named children.
const EXIT_TIMEOUT: Duration = Duration::from_secs(3);

/// The owned and linked descendants of a server that have a global name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NamedChildren(Vec<Pid>);

impl NamedChildren {
    /// Finds them below `parent`, which must still have its links. This locks the registry.
    pub(crate) fn of(node: &LocalNode, parent: Pid) -> Self {
        let mut children = node.descendants(parent);
        children.retain(|child| name_of(node, *child).is_some());
        Self(children)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, pid: Pid) -> bool {
        self.0.contains(&pid)
    }

    /// Waits until they have exited, but for at most [`EXIT_TIMEOUT`].
    pub(crate) async fn exited(&self, node: &LocalNode) {
        let deadline = Instant::now() + EXIT_TIMEOUT;
        for &pid in &self.0 {
            if timeout_at(deadline, node.ended(pid)).await.is_err()
                && let Some(name) = name_of(node, pid)
            {
                // As a `key`, the name does not keep repeats from being merged.
                report!(
                    target: LOG, warn, node, EventKind::SlowEnd,
                    %pid, key = %Escaped(&name), limit = ?EXIT_TIMEOUT,
                    "child with a global name has not stopped in time: its parent moves anyway, and \
                     may find the name taken; shorten the child's `terminate`"
                );
            }
        }
    }

    /// Tells the parent's next node which of them have exited. The changes of their names take
    /// another route, and could arrive after the parent.
    pub(crate) fn announce_exits(&self, node: &LocalNode, to: Creation) {
        for &pid in &self.0 {
            if !node.is_alive(pid) {
                node.announce_end_to(pid, to);
            }
        }
    }
}

fn name_of(node: &LocalNode, pid: Pid) -> Option<Arc<str>> {
    Registry::of(node)?.name_of(pid)
}
