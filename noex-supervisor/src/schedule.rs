//! Pure: `Schedule`, the children that need an action at a later time, such as a restart.

use std::sync::Arc;
use std::time::Instant;

use noex_core::sorted::{SortedMap, SortedSet};

use crate::supervisor::ChildId;

/// The children that need an action at a later time, such as a restart. Each child has at most one
/// scheduled time.
#[derive(Debug, Default)]
pub struct Schedule {
    by_time: SortedSet<(Instant, ChildId)>,
    times: SortedMap<ChildId, Instant>,
}

impl Schedule {
    /// Schedules a child for the time `at`, replacing any time that was set before.
    pub fn set(&mut self, id: ChildId, at: Instant) {
        self.remove(&id);
        self.by_time.insert((at, Arc::clone(&id)));
        self.times.insert(id, at);
    }

    /// Removes the time of a child.
    pub fn remove(&mut self, id: &ChildId) {
        if let Some(at) = self.times.remove(id) {
            self.by_time.remove(&(at, Arc::clone(id)));
        }
    }

    /// Returns and removes the child with the earliest time, if this time has come.
    pub fn pop(&mut self, now: Instant) -> Option<ChildId> {
        if self.next()? > now {
            return None;
        }
        let (_, id) = self.by_time.pop_first()?;
        self.times.remove(&id);
        Some(id)
    }

    /// Returns the time for which the child is scheduled.
    pub fn get(&self, id: &str) -> Option<Instant> {
        self.times.get(id).copied()
    }

    /// Returns the children with their times, the earliest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &(Instant, ChildId)> {
        self.by_time.iter()
    }

    /// Returns the earliest time.
    pub fn next(&self) -> Option<Instant> {
        self.by_time.first().map(|(at, _)| *at)
    }
}
