//! Pure: how the loss of a remote child's node counts towards the restart limit.
//!
//! The exits of a node's children arrive one by one. The first one counts, and marks all
//! children on that node. A mark lasts only as long as the child's process, so a connection that
//! keeps breaking counts each time.

use std::sync::Arc;
use std::time::Instant;

use noex_core::{ExitReason, Pid};

use super::child_spec::ChildId;
use super::machine::Machine;

impl Machine {
    /// Decides whether the restart counts that follows this exit of a remote child.
    pub(super) fn note_remote_exit(
        &mut self,
        id: &str,
        pid: Pid,
        reason: &ExitReason,
        now: Instant,
    ) {
        let Some(child) = self.children.find_mut(id) else {
            return;
        };
        if *reason != ExitReason::NoConnection {
            child.has_free_restart = reason.is_node_stopping();
            return;
        }
        // The loss counts now, because a sibling's restart can include this child. If the limit is
        // reached, no child is marked, and the next restart finds that out.
        if child.has_free_restart || !self.rules.intensity.admit(now) {
            return;
        }

        let is_neighbour = |other: Pid| other.creation() == pid.creation();
        let neighbours: Vec<ChildId> = self
            .children
            .iter()
            .filter(|child| child.spec.is_remote() && child.state.pid().is_some_and(is_neighbour))
            .map(|child| Arc::clone(&child.spec.id))
            .collect();
        for id in neighbours {
            if let Some(child) = self.children.find_mut(&id) {
                child.has_free_restart = true;
            }
        }
    }

    /// Counts the restart of a child, unless it is free. Returns `false` if the limit is reached.
    pub(super) fn admit_restart(&mut self, id: &str, now: Instant) -> bool {
        if let Some(child) = self.children.find_mut(id)
            && child.has_free_restart
        {
            child.has_free_restart = false;
            return true;
        }
        self.rules.intensity.admit(now)
    }
}
