//! Pure: how the loss of a remote child's node counts towards the restart limit.
//!
//! The exits of a node's children arrive one by one. The first one counts, and marks all
//! children on that node. A mark lasts only as long as the child's process, so a connection that
//! keeps breaking counts each time.
//!
//! A pause or a partition costs the supervisor several nodes. So another node's loss is free if it
//! follows within one detection time, and if that node already ran a child at the counted loss.
//! Without the second condition, a child that crashes each node to which it moves would count only
//! once. It still does if those nodes also run its siblings.

use std::time::{Duration, Instant};

use noex_core::{ExitReason, Pid};

use super::machine::{Machine, Work};

/// The time after a counted loss, in which further nodes can be lost for the same cause.
#[derive(Debug, Default)]
pub(super) struct LossWindow {
    detection_time: Duration,
    /// `None` while the window is closed.
    left: Option<Duration>,
    last_input: Option<Instant>,
}

impl LossWindow {
    pub(super) fn new(detection_time: Duration) -> Self {
        Self {
            detection_time,
            ..Self::default()
        }
    }

    /// Must be called before each input, with the work that has been in progress until `now`. Only
    /// idle time passes, because a busy supervisor reads no exits. Otherwise a slow restart would
    /// split one loss in two.
    pub(super) fn advance(&mut self, work: &Work, now: Instant) {
        if let Some(left) = self.left
            && let Some(last_input) = self.last_input
            && *work == Work::Idle
        {
            self.left = left.checked_sub(now.saturating_duration_since(last_input));
        }
        self.last_input = Some(now);
    }
}

impl Machine {
    /// Decides whether the restart counts that follows this exit of a remote child.
    pub(super) fn note_remote_exit(
        &mut self,
        id: &str,
        pid: Pid,
        reason: &ExitReason,
        now: Instant,
    ) {
        let is_counted = self.is_counted(id, now);
        let Some(child) = self.children.find_mut(id) else {
            return;
        };
        if *reason != ExitReason::NoConnection {
            child.has_free_restart = reason.is_node_stopping();
            return;
        }
        if child.has_free_restart || !is_counted {
            return;
        }

        if !self.continues_last_loss(pid) {
            // The loss counts now, because a sibling's restart can include this child. If the limit
            // is reached, no child is marked, and the next restart finds that out.
            if !self.rules.intensity.admit(now) {
                return;
            }
            self.loss_window.left = Some(self.loss_window.detection_time);
            for child in self.children.iter_mut() {
                child.predates_last_loss = true;
            }
        }

        for child in self.children.iter_mut() {
            if child.is_remote_beside(pid) {
                child.has_free_restart = true;
            }
        }
    }

    /// Whether the loss of the node of `pid` belongs to the last loss that was counted.
    fn continues_last_loss(&self, pid: Pid) -> bool {
        let mut children = self.children.iter();
        self.loss_window.left.is_some()
            && children.any(|child| child.predates_last_loss && child.is_remote_beside(pid))
    }
}
