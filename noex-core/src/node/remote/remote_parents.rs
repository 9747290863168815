//! Processes whose parent is on another node, and what that parent sees when their node shuts down.
//!
//! An orderly exit would tell the parent that the work is done. A parent that doesn't trap exits
//! would even exit with the same reason, and its supervisor might not restart it. Only the
//! supervisor of a *remote child* knows what `ExitReason::node_stopping` means.
//!
//! Other processes therefore drop their links and watchers on other nodes first. These see
//! `NoConnection` when the node leaves, so that a parent can't choose the stopping node again.

use crate::id::Pid;
use crate::node::LocalNode;

impl LocalNode {
    /// Records that a supervisor has started `pid` with `ChildSpec::remote`.
    #[doc(hidden)]
    pub fn mark_remote_child(&self, pid: Pid) {
        if let Some(process) = self.process(pid) {
            process.mailbox().mark_remote_child();
        }
    }

    /// Returns `true` if `pid` runs on this node, and was [marked](Self::mark_remote_child).
    #[doc(hidden)]
    #[must_use]
    pub fn is_remote_child(&self, pid: Pid) -> bool {
        self.process(pid)
            .is_some_and(|process| process.mailbox().is_remote_child())
    }

    /// Keeps the exit of `root`, and of the processes below it, from the links and monitors of
    /// other nodes. These see `NoConnection` when this node leaves.
    ///
    /// An earlier `NoConnection` would let the parent start its next worker on this node, which
    /// is still up but refuses calls.
    pub(in crate::node) fn hide_exits_from_peers(&self, root: Pid) {
        let mut left = vec![root];
        while let Some(pid) = left.pop() {
            let Some(process) = self.process(pid) else {
                continue;
            };
            let mut relations = process.relations().lock();
            let hidden = relations.notify_only(self.creation());
            self.forget_relations(pid, hidden.into_iter());
            let links = relations.snapshot().links;
            drop(relations);

            let is_child = |other: &Pid| self.parent_of(*other) == Some(pid);
            left.extend(links.into_iter().filter(is_child));
        }
    }
}
