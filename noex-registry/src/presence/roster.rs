//! Pure: `Roster`, the values of one group's members, and which of them have changed last.
//!
//! A roster lists its latest changes, at most as many as it has members. A watcher reads that list
//! in its own task, or compares all members if it is further behind. A queue for each watcher would
//! make each change visit all watchers under the registry's lock.

use std::collections::VecDeque;

use bytes::Bytes;
use noex_core::Pid;
use noex_core::sorted::SortedMap;

/// The members of a group that have values. It does not know its watchers, so a slow one costs
/// nothing here.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    pub(crate) values: SortedMap<Pid, Bytes>,
    /// The latest changes with their numbers, at most as many as there are members. To compare all
    /// members costs no more than to read a longer list.
    changes: VecDeque<(u64, Pid)>,
}

impl Roster {
    /// Sets a value, or removes the member. The `number` is higher than all before it, also those
    /// of earlier rosters of the group.
    pub(crate) fn change(&mut self, number: u64, pid: Pid, value: Option<Bytes>) {
        match value {
            Some(value) => self.values.insert(pid, value),
            None => self.values.remove(&pid),
        };
        self.changes.push_back((number, pid));
        while self.changes.len() > self.values.len() {
            self.changes.pop_front();
        }
    }

    /// Returns the number of the last change, or `None` if there are no members.
    pub(super) fn last_change(&self) -> Option<u64> {
        self.changes.back().map(|(number, _)| *number)
    }

    /// Returns the current values of all members that may differ from `known`, which was right
    /// after the change `seen`. A member can be listed more than once.
    pub(super) fn changed_since(
        &self,
        seen: Option<u64>,
        known: &SortedMap<Pid, Bytes>,
    ) -> Vec<(Pid, Option<Bytes>)> {
        let current = |pid: &Pid| (*pid, self.values.get(pid).cloned());
        let changes = &self.changes;
        match changes.binary_search_by_key(&seen, |(number, _)| Some(*number)) {
            Ok(index) => changes
                .range(index + 1..)
                .map(|(_, pid)| current(pid))
                .collect(),
            Err(_) => known
                .keys()
                .chain(self.values.keys())
                .map(current)
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use noex_core::Creation;

    use super::*;

    #[test]
    fn a_watcher_reads_only_the_changes_and_these_are_no_more_than_the_members() {
        let mut roster = Roster::default();
        for number in 0..1_000 {
            let pid = Pid::new(Creation::from_bits(1), number % 100);
            roster.change(number, pid, Some(Bytes::new()));
        }
        assert_eq!(roster.changes.len(), 100);
        assert_eq!(roster.changed_since(Some(997), &roster.values).len(), 2);
    }
}
