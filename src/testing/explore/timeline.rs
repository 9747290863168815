//! Pure: `Timeline`, when and how often things have happened in a run.

use std::time::Duration;

use noex_core::sorted::{SortedMap, SortedSet};

use super::activity::Action;

/// Between two faults, an action of plain servers gets this many lines and sites, and then few.
const REPEATS_MAX: usize = 100;

#[derive(Default)]
pub(super) struct Timeline {
    /// The lines of the story that count for the limits of a run, and the polls of the scenario.
    events: usize,
    /// When something has happened, or is due.
    moments: SortedSet<Duration>,
    changed_at: Duration,
    /// How often each action of plain servers has happened since the last fault or `quiet`.
    repeats: SortedMap<Action, usize>,
}

impl Timeline {
    pub(super) const fn count_event(&mut self) {
        self.events += 1;
    }

    pub(super) fn add_moment(&mut self, at: Duration) {
        self.moments.insert(at);
    }

    pub(super) const fn handle_change(&mut self, now: Duration) {
        self.changed_at = now;
    }

    /// Counts an action. Returns `true` if it gets a line or a site.
    pub(super) fn admit(&mut self, action: Action) -> bool {
        let count = self.repeats.entry(action).or_default();
        *count += 1;
        *count <= REPEATS_MAX || count.is_power_of_two()
    }

    pub(super) fn forget_repeats(&mut self) {
        self.repeats.clear();
    }

    pub(super) const fn events(&self) -> usize {
        self.events
    }

    pub(super) const fn moments(&self) -> &SortedSet<Duration> {
        &self.moments
    }

    pub(super) const fn changed_at(&self) -> Duration {
        self.changed_at
    }
}
