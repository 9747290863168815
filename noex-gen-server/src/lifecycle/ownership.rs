//! `Ownership`: the options of a start that make the server an owned child.

use std::time::Duration;

use noex_core::{ExitReason, LocalNode, Pid};

use crate::StartError;

/// Which process owns a new server, and how long it waits for that server to stop.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ownership {
    pub(super) owner: Option<Pid>,
    pub(super) stop_timeout: Option<Duration>,
}

impl Ownership {
    /// Fails if the owner can't take a child on `node`, so that no `init` runs in vain.
    pub(super) fn check(&self, node: &LocalNode) -> Result<(), StartError> {
        match self.owner {
            Some(owner) if !node.can_adopt(owner) => Err(refusal(node, owner)),
            Some(_) | None => Ok(()),
        }
    }

    /// Gives the new process `child` to its owner, which may have exited since the check.
    pub(super) fn establish(&self, node: &LocalNode, child: Pid) -> Result<(), StartError> {
        let Some(owner) = self.owner else {
            return Ok(());
        };
        if node.adopt(owner, child, self.stop_timeout) {
            Ok(())
        } else {
            Err(refusal(node, owner))
        }
    }
}

fn refusal(node: &LocalNode, owner: Pid) -> StartError {
    let cause = if owner.creation() == node.creation() {
        "has exited"
    } else {
        "is on another node; use `link_with` or `ChildSpec::remote`"
    };
    StartError::Init(ExitReason::error(format_args!(
        "the parent {owner} {cause}"
    )))
}
