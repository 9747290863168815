//! `ExitHook`: frees the cluster-wide names of a process that has ended.

use std::sync::Arc;

use super::LocalNode;
use crate::id::Pid;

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

impl LocalNode {
    /// Sets the hook that is notified when a process exits. Later calls have no effect.
    #[doc(hidden)]
    pub fn install_exit_hook(&self, hook: Arc<dyn ExitHook>) {
        self.inner().exit_hook.get_or_init(|| hook);
    }
}
