//! Pure: the processes of this node that watch groups.

use std::sync::Arc;

use noex_core::Pid;
use noex_core::sorted::{SortedMap, SortedSet};

/// The processes of this node that watch groups.
#[derive(Debug, Default)]
pub(crate) struct Watchers {
    groups: SortedMap<Arc<str>, SortedSet<Pid>>,
    watching: SortedMap<Pid, SortedSet<Arc<str>>>,
}

impl Watchers {
    pub(crate) fn add(&mut self, group: &Arc<str>, watcher: Pid) {
        self.groups
            .entry(Arc::clone(group))
            .or_default()
            .insert(watcher);
        self.watching
            .entry(watcher)
            .or_default()
            .insert(Arc::clone(group));
    }

    pub(crate) fn remove(&mut self, group: &Arc<str>, watcher: Pid) {
        if let Some(watchers) = self.groups.get_mut(group) {
            watchers.remove(&watcher);
            if watchers.is_empty() {
                self.groups.remove(group);
            }
        }
        if let Some(watching) = self.watching.get_mut(&watcher) {
            watching.remove(group);
            if watching.is_empty() {
                self.watching.remove(&watcher);
            }
        }
    }

    /// Removes a process that has ended.
    pub(crate) fn forget(&mut self, watcher: Pid) {
        for group in self.watching.get(&watcher).cloned().unwrap_or_default() {
            self.remove(&group, watcher);
        }
    }

    pub(crate) fn of_group(&self, group: &str) -> impl Iterator<Item = Pid> {
        self.groups.get(group).into_iter().flatten().copied()
    }

    pub(crate) fn is_watching(&self, watcher: Pid) -> bool {
        self.watching.contains_key(&watcher)
    }

    /// Returns all processes that watch a group.
    #[cfg(test)]
    pub(crate) fn pids(&self) -> impl Iterator<Item = Pid> {
        self.watching.keys().copied()
    }
}
