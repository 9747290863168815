//! Pure: how a supervisor starts without a child that fails, while its tree tries other nodes.
//!
//! The supervisor continues as after a failed restart of that child, which is how the tree would
//! have run if it had not moved. But the retries don't count towards the restart limit. After a
//! move, all failing children retry together and with their shortest delay, so they could reach a
//! limit that they stayed below before.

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
        if self.is_temporary(&id) {
            return self.child_finished(&id);
        }

        if self.rules.strategy != Strategy::OneForOne {
            // The later children start with the restart of this one.
            self.steps.clear();
        }
        if let Some(child) = self.children.find_mut(&id) {
            child.is_excused = true;
        }
        self.postpone(id, now);
    }
}
