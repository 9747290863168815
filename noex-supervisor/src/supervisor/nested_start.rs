//! Pure: which children start while the start or the stop of a later one is in progress.
//!
//! A child may rely on those before it. If they had to wait until its `init` has returned, or until
//! it has emptied its mailbox, each could wait for the other. So the current work is suspended, the
//! earlier child starts alone, and the work continues. A nested start can be suspended in turn.
//!
//! | in progress | an earlier child starts if |
//! |---|---|
//! | a start | it takes over its name, also after a failed attempt; or its restart is due under `OneForOne` |
//! | any step while the supervisor empties kept mailboxes | its restart is due |
//!
//! Other strategies must stop the later children before a restart, so that restart waits.
//!
//! A stopping supervisor does not read its own mailbox, so separate tasks watch the earlier
//! children.

use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;
use std::time::Instant;

use super::child_spec::ChildId;
use super::children::ChildState;
use super::machine::{Machine, Output, Step, SupervisorKind, Work};
use crate::Strategy;

/// Work that waits for a nested start.
#[derive(Debug)]
pub(super) struct Suspended {
    work: Work,
    in_flight: Option<Step>,
    steps: VecDeque<Step>,
}

impl Machine {
    /// Begins the next nested start, if it is due.
    pub(super) fn start_nested(&mut self, now: Instant) {
        let id = match self.next_nested() {
            Some((at, id)) if *at <= now => Arc::clone(id),
            Some(_) | None => return,
        };
        if self.state(&id) != Some(ChildState::Standby) && !self.admit_restart(&id, now) {
            if self.is_draining() {
                self.child_finished(&id);
            } else {
                // The restart stays due, so the supervisor gives up after the current work.
                self.outputs.push_back(Output::AbortStart);
            }
            return;
        }

        self.schedule.remove(&id);
        self.begin_attempt(&id, now);
        self.suspended.push(Suspended {
            work: mem::replace(&mut self.work, Work::Restarting(Arc::clone(&id))),
            in_flight: self.in_flight.take(),
            steps: mem::replace(&mut self.steps, [Step::Start(id)].into()),
        });
    }

    /// Continues the work that has waited for a nested start. Returns `false` if there is none.
    pub(super) fn resume_suspended(&mut self) -> bool {
        let Some(suspended) = self.suspended.pop() else {
            return false;
        };
        self.work = suspended.work;
        self.in_flight = suspended.in_flight;
        self.steps = suspended.steps;
        true
    }

    /// Returns the next child that starts during the step in progress, and when.
    pub(super) fn next_nested(&self) -> Option<&(Instant, ChildId)> {
        let is_draining = self.is_draining();
        let later = match self.in_flight.as_ref()? {
            Step::Start(id) if self.rules.kind == SupervisorKind::Static => id,
            Step::Stop(id) if is_draining => id,
            Step::Start(_) | Step::Stop(_) | Step::StopAll => return None,
        };
        self.schedule.iter().find(|(_, id)| {
            self.children.is_before(id, later) && (is_draining || self.starts_alone(id))
        })
    }

    pub(super) fn outermost_work(&self) -> &Work {
        match self.suspended.first() {
            Some(outermost) => &outermost.work,
            None => &self.work,
        }
    }

    /// Whether the stop of this child is in progress.
    pub(super) fn is_stopping(&self, id: &ChildId) -> bool {
        let outermost = match self.suspended.first() {
            Some(outermost) => &outermost.in_flight,
            None => &self.in_flight,
        };
        matches!(outermost, Some(Step::Stop(stopping)) if stopping == id)
    }

    /// Whether the next start of a child affects no other child.
    fn starts_alone(&self, id: &str) -> bool {
        let Some(child) = self.children.find(id) else {
            return false;
        };
        child.state == ChildState::Standby
            || child.is_taking_over
            || self.rules.strategy == Strategy::OneForOne
    }
}
