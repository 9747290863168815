//! Pure: how long a failed child waits for its restart, and when its supervisor gives up instead.
//!
//! | the failure | the restart | the supervisor gives up |
//! |---|---|---|
//! | in the message of another process | at once | never |
//! | any other, of a child that has never been ready | at once | beyond 3 restarts in 5 s |
//! | any other | after [a backoff](super::attempts) | after a minute of quick failures |
//!
//! A dynamic supervisor uses the backoff for the second row too, and never gives up. With a limit
//! or a delay that the program has set, each failure counts, except in an inherited message.

use std::mem;
use std::time::{Duration, Instant};

use noex_core::process::Fault;

use super::children::Child;
use super::machine::{Machine, Rules, SupervisorKind};

/// Returns the longest restart delay that calls wait for. After a bad message, the restart is likely
/// to succeed.
pub(super) const fn call_wait_max(fault: Fault) -> Duration {
    match fault {
        Fault::Own => Duration::ZERO,
        Fault::Message | Fault::InheritedMessage => Duration::from_secs(1),
    }
}

impl Machine {
    /// Records the failure of a child or of its start, and returns the delay of its restart.
    pub(super) fn note_failure(&mut self, id: &str, fault: Fault, now: Instant) -> Duration {
        let is_counted = self.is_counted(id, now);
        let rules = &self.rules;
        let Some(child) = self.children.find_mut(id) else {
            return Duration::ZERO;
        };
        let is_excused = match fault {
            Fault::InheritedMessage => true,
            Fault::Message => !rules.has_own_limit,
            // Its node has stopped it.
            Fault::Own => child.has_free_restart && !is_counted,
        };

        if is_excused && fault == Fault::Message {
            child.has_free_restart = true;
            child.attempts.excuse_new_message(now)
        } else if is_excused {
            child.has_free_restart = true;
            child.attempts.excuse(now);
            Duration::ZERO
        } else if is_counted {
            child.attempts.delay(rules.restart_delay, now)
        } else {
            let delay = child.attempts.back_off(now);
            if gives_up(rules, child) {
                Duration::ZERO
            } else {
                delay
            }
        }
    }

    /// Counts the restart of a child, unless it is free. Returns `false` if the limit is reached.
    pub(super) fn admit_restart(&mut self, id: &str, now: Instant) -> bool {
        let is_counted = self.is_counted(id, now);
        let Some(child) = self.children.find_mut(id) else {
            return true;
        };
        if mem::take(&mut child.has_free_restart) {
            true
        } else if is_counted {
            self.rules.intensity.admit(now)
        } else {
            !gives_up(&self.rules, child)
        }
    }

    /// Whether the restarts of a child count towards the intensity. They do while the supervisor
    /// stops, which has no time for a backoff.
    pub(super) fn is_counted(&self, id: &str, now: Instant) -> bool {
        let is_untried = |child: &Child| !child.attempts.is_established(now);
        self.rules.has_own_limit
            || self.is_ending()
            || (self.rules.kind == SupervisorKind::Static
                && self.children.find(id).is_some_and(is_untried))
    }
}

fn gives_up(rules: &Rules, child: &Child) -> bool {
    rules.kind == SupervisorKind::Static && child.attempts.is_hopeless()
}
