//! End notices, which free the cluster-wide names of a process on the nodes that learn of its end.
//!
//! Changes of names spread by other routes than a `Down`, an exit signal or a failed call, and can
//! arrive later. So these signals follow an *end notice*, for which the receiver calls its
//! [`ExitHook`](super::ExitHook). On the wire, a notice is a `Down` that is sent to the node, with the
//! version of the sender's names in place of the monitor.

use super::LocalNode;
use crate::exit::ExitReason;
use crate::id::{Creation, MonitorRef, Pid};
use crate::signal::{Signal, Target};
use crate::sorted::SortedSet;

impl LocalNode {
    /// Records that other nodes may know `pid` by a name, so that its end needs a notice. Returns
    /// `false` if the process is not running.
    #[doc(hidden)]
    pub fn set_known(&self, pid: Pid) -> bool {
        let Some(process) = self.process(pid) else {
            return false;
        };
        process.relations().lock().is_known = true;
        true
    }

    /// Sends an end notice for `pid`, a process of this node, to the other ones among `nodes`.
    pub(crate) fn announce_end(&self, pid: Pid, nodes: impl IntoIterator<Item = Creation>) {
        let Some(hook) = self.inner().exit_hook.get() else {
            return;
        };
        let mut told = SortedSet::new();
        for node in nodes {
            if node == self.creation() || !told.insert(node) {
                continue;
            }
            // As a `Down`, the notice keeps its place among the signals of the process.
            let notice = Signal::Down {
                pid,
                monitor: MonitorRef::from_bits(hook.version()),
                reason: ExitReason::Normal,
            };
            self.notify(Target::Node(node), notice);
        }
    }

    /// Frees the names of `pid`, a process of this node that has ended, on the node `to`.
    #[doc(hidden)]
    pub fn announce_end_to(&self, pid: Pid, to: Creation) {
        self.announce_end(pid, [to]);
    }

    /// Handles an end notice from another node.
    pub(super) fn deliver_end_notice(&self, pid: Pid, version: MonitorRef) {
        if let Some(hook) = self.inner().exit_hook.get() {
            hook.remote_process_ended(self, pid, version.bits());
        }
    }
}
