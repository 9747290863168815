//! Pure: how a supervisor starts without a child that fails, while its tree tries other nodes.
//!
//! The supervisor continues as after a failed restart of that child, which is how the tree would
//! have run if it had not moved. But the retries don't count towards the restart limit. After a
//! move, all failing children retry together and with their shortest delay, so they could reach a
//! limit that they stayed below before.

use std::mem;
use std::time::{Duration, Instant};

use super::machine::{Machine, Step};
use crate::Strategy;

/// The time between the retries of an excused child, if its supervisor has no restart delay.
pub(super) const EXCUSED_DELAY: Duration = Duration::from_secs(1);

impl Machine {
    pub(super) fn start_excused(&mut self, now: Instant) {
        let Some(Step::Start(id)) = self.in_flight.take() else {
            return;
        };
        self.excuse(&id);
        if !self.retries_start(&id) {
            return self.child_finished(&id);
        }

        if self.rules.strategy != Strategy::OneForOne {
            // The later children start with the restart of this one.
            for step in mem::take(&mut self.steps) {
                if let Step::Start(later) = step {
                    self.excuse(&later);
                }
            }
        }
        self.retry_start(id, now);
    }

    /// Returns `true` if a child is started again after a failed start. A temporary child only is if
    /// it is excused, because it has yet to run.
    pub(super) fn retries_start(&self, id: &str) -> bool {
        let Some(child) = self.children.find(id) else {
            return false;
        };
        if child.is_excused {
            !child.spec.is_single_use
        } else {
            !self.is_temporary(id)
        }
    }

    fn excuse(&mut self, id: &str) {
        if let Some(child) = self.children.find_mut(id) {
            child.is_excused = true;
        }
    }
}
