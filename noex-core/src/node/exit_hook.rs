//! `ExitHook`: frees the cluster-wide names of a process on each node that learns of its end.
//!
//! Changes of names spread by other routes than a `Down`, an exit signal or a failed call, and can
//! arrive later. So these signals follow an *end notice*, for which the receiver calls its hook.

use super::LocalNode;
use crate::exit::ExitReason;
use crate::id::{Creation, EncodedKey, MonitorRef, Pid};
use crate::signal::{Signal, Target};
use crate::sorted::SortedSet;

/// Is told of the end of a process before other code on its node can see it. No method may block.
#[doc(hidden)]
pub trait ExitHook: Send + Sync + 'static {
    /// Called when a process of this node has dropped its state, and again when it no longer
    /// [runs](LocalNode::is_alive), because it may have got a name in between.
    fn process_ended(&self, node: &LocalNode, pid: Pid);

    /// Returns the number that stands for all changes of this node's names so far.
    fn version(&self) -> u64;

    /// Called when another node reports that its process has ended, with its `version` after that.
    fn remote_process_ended(&self, node: &LocalNode, pid: Pid, version: u64);
}

/// The function of [`LocalNode::count_ends`].
pub(super) type EndCounter =
    Box<dyn Fn(Option<&str>, Option<&EncodedKey>, u64, &ExitReason) + Send + Sync>;

impl LocalNode {
    /// Calls `count` for each process that no longer runs, with the type of its server, its key, the
    /// number of its messages and its exit reason. It must not block. Later calls have no effect.
    #[doc(hidden)]
    pub fn count_ends(
        &self,
        count: impl Fn(Option<&str>, Option<&EncodedKey>, u64, &ExitReason) + Send + Sync + 'static,
    ) {
        self.inner().end_counter.get_or_init(|| Box::new(count));
    }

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

    /// Handles an end notice, which is a `Down` that is sent to the node.
    pub(super) fn deliver_end_notice(&self, pid: Pid, version: MonitorRef) {
        if let Some(hook) = self.inner().exit_hook.get() {
            hook.remote_process_ended(self, pid, version.bits());
        }
    }
}
