//! `NamedChildren`: the processes below a moving server that have global names.
//!
//! The server starts them again on its next node, which fails while their names are taken. So its
//! handover waits for them.
//!
//! The wait ends after 3 s and kills nothing, so a child that hangs can't use up the shutdown, and
//! a slow one keeps its `terminate`. It also ends when the node kills its busy servers.
//!
//! The next holder would keep a child's call to the waiting key until that key arrives. So the call
//! of an owned child fails with `Deadlock`, and that of a linked child ends the wait for this
//! child. The wait does not see a linked child's call that was sent before it began, or that goes
//! to a distributed child. Such a call is answered after the 3 s.
#![cfg_attr(
    not(feature = "entities"),
    expect(dead_code, reason = "distributed children only need a part of this")
)]

use std::iter::successors;
use std::sync::Arc;
use std::time::Duration;

use noex_core::log::Escaped;
use noex_core::{Creation, EventKind, LocalNode, Pid, report};
use noex_registry::Registry;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// How long the handover of one server waits for all of its named children.
const EXIT_TIMEOUT: Duration = Duration::from_secs(3);

/// The owned and linked descendants of a server that have a global name. Clones share one wait.
#[derive(Debug, Clone, Default)]
pub(crate) struct NamedChildren(Option<Arc<Family>>);

#[derive(Debug)]
struct Family {
    parent: Pid,
    children: Vec<Pid>,
    /// The children that the handover has not given up on.
    awaited: watch::Sender<Vec<Pid>>,
}

impl NamedChildren {
    /// Finds them below `parent`, which must still have its links. This locks the registry.
    pub(crate) fn of(node: &LocalNode, parent: Pid) -> Self {
        let mut children = node.descendants(parent);
        children.retain(|child| name_of(node, *child).is_some());
        if children.is_empty() {
            return Self(None);
        }
        let awaited = watch::Sender::new(children.clone());
        Self(Some(Arc::new(Family {
            parent,
            children,
            awaited,
        })))
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub(crate) fn parent(&self) -> Option<Pid> {
        self.0.as_ref().map(|family| family.parent)
    }

    /// Ends the wait, even if it has not begun yet.
    pub(crate) fn give_up(&self) {
        if let Some(family) = &self.0 {
            family.awaited.send_modify(Vec::clear);
        }
    }

    /// Ends the wait for `caller`, and for the children above and below it, which may wait for it.
    pub(crate) fn give_up_on(&self, node: &LocalNode, caller: Pid) {
        let Some(family) = &self.0 else { return };
        let is_within = |pid: Pid, root: Pid| {
            successors(Some(pid), |pid| node.parent_of(*pid))
                .take_while(|pid| *pid != family.parent)
                .any(|pid| pid == root)
        };
        for &child in &family.children {
            if is_within(caller, child) || is_within(child, caller) {
                let remove = |awaited: &mut Vec<Pid>| awaited.retain(|pid| *pid != child);
                family.awaited.send_modify(remove);
            }
        }
    }

    /// Waits until each has exited or was given up on, but for at most [`EXIT_TIMEOUT`].
    pub(crate) async fn exited(&self, node: &LocalNode) {
        let Some(family) = &self.0 else { return };
        let deadline = Instant::now() + EXIT_TIMEOUT;
        let mut awaited = family.awaited.subscribe();
        for &pid in &family.children {
            let is_late = tokio::select! {
                biased;
                _ = node.ended(pid) => false,
                _ = awaited.wait_for(|awaited| !awaited.contains(&pid)) => false,
                () = sleep_until(deadline) => true,
            };
            if is_late && let Some(name) = name_of(node, pid) {
                // As a `key`, the name does not keep repeats from being merged.
                report!(
                    warn, node, EventKind::SlowEnd,
                    %pid, key = %Escaped(&name), limit = ?EXIT_TIMEOUT,
                    "child with a global name has not stopped in time: its parent moves anyway, and \
                     may find the name taken; look for a slow handler or `terminate`, or for a call \
                     to the parent"
                );
            }
        }
    }

    /// Tells the parent's next node which of them have exited. The changes of their names take
    /// another route, and could arrive after the parent.
    pub(crate) fn announce_exits(&self, node: &LocalNode, to: Creation) {
        let Some(family) = &self.0 else { return };
        for &pid in &family.children {
            if !node.is_alive(pid) {
                node.announce_end_to(pid, to);
            }
        }
    }
}

fn name_of(node: &LocalNode, pid: Pid) -> Option<Arc<str>> {
    Registry::of(node)?.name_of(pid)
}
