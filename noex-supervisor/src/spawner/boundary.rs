//! `Boundary`: marks a process as a remote child.
//!
//! Kept names end above the mark. A remote child can run on its supervisor's node, but
//! its next process may run elsewhere, so the names below it must not follow an enclosing
//! distributed child. A stopping node also reads the mark, and tells the supervisor why the child
//! has exited.

use noex_core::{LocalNode, NameError, Pid};
use noex_gen_server::Name;

/// A [`Name`], because the mark must be set before `init`.
#[derive(Debug)]
pub(super) struct Boundary;

impl Name for Boundary {
    fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError> {
        node.mark_remote_child(pid);
        Ok(())
    }
}
