//! Pure: the entries of this node's processes, and the deltas that announce their changes.

use std::collections::BTreeMap;

use noex_core::{Creation, Pid};

use super::entry::{Entry, Key};
use super::item_name::SlotName;
use super::message::{Change, Delta};
use super::message_budget::MessageBudget;

/// The entries of this node's processes.
#[derive(Debug)]
pub(crate) struct LocalEntries {
    me: Creation,
    /// The version of the entries. It is incremented with each delta.
    version: u64,
    /// The entries of each process, with a count, because a group can be joined more than once.
    entries: BTreeMap<Pid, BTreeMap<Key, u64>>,
    /// The changes that have not been sent in a delta yet.
    changes: Vec<Change>,
    /// Whether one of these changes is not that of a slot.
    has_other_changes: bool,
}

impl LocalEntries {
    pub(crate) const fn new(me: Creation) -> Self {
        Self {
            me,
            version: 0,
            entries: BTreeMap::new(),
            changes: Vec::new(),
            has_other_changes: false,
        }
    }

    /// Makes sure that the version is not 0, so that other nodes can distinguish a node without
    /// entries from a node with unknown entries.
    pub(crate) fn announce(&mut self) {
        self.version = self.version.max(1);
    }

    pub(crate) fn add(&mut self, entry: Entry) {
        let entries = self.entries.entry(entry.owner()).or_default();
        entries.insert(entry.key(), 1);
        self.record(Change::Held(entry));
    }

    /// Increments the count of an entry. Returns `false` if the process does not have the entry.
    pub(crate) fn increment_count(&mut self, pid: Pid, key: &Key) -> bool {
        let Some(count) = self.count_mut(pid, key) else {
            return false;
        };
        *count += 1;
        true
    }

    /// Decrements the count of an entry. Returns `false` and changes nothing if the count is 1, or
    /// if the process does not have the entry.
    pub(crate) fn decrement_count(&mut self, pid: Pid, key: &Key) -> bool {
        match self.count_mut(pid, key) {
            None | Some(1) => false,
            Some(count) => {
                *count -= 1;
                true
            }
        }
    }

    pub(crate) fn release(&mut self, pid: Pid, key: &Key) {
        if let Some(entries) = self.entries.get_mut(&pid) {
            entries.remove(key);
            if entries.is_empty() {
                self.entries.remove(&pid);
            }
        }
        self.record(Change::Released(key.clone()));
    }

    /// Returns the next delta to send, or `None` if nothing has changed. A delta contains as many
    /// of the unsent changes as fit in a message.
    pub(crate) fn poll_delta(&mut self, mut budget: MessageBudget) -> Option<Delta> {
        if self.changes.is_empty() {
            self.has_other_changes = false;
            return None;
        }
        let changes = self.changes.iter();
        let part = changes
            .take_while(|change| budget.takes(change.name()))
            .count();
        let before = self.version;
        self.version += 1;
        Some(Delta {
            origin: self.me,
            before,
            after: self.version,
            changes: self.changes.drain(..part).collect(),
        })
    }

    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    /// Returns `true` if there are changes to send, and all of them are changes of slots.
    pub(crate) const fn has_only_slot_changes(&self) -> bool {
        !self.changes.is_empty() && !self.has_other_changes
    }

    pub(crate) fn has_entries(&self, pid: Pid) -> bool {
        self.entries.contains_key(&pid)
    }

    /// Returns the keys of the process's entries.
    pub(crate) fn keys_of(&self, pid: Pid) -> Vec<Key> {
        self.entries
            .get(&pid)
            .into_iter()
            .flat_map(BTreeMap::keys)
            .cloned()
            .collect()
    }

    /// Returns the processes that have entries.
    pub(crate) fn pids(&self) -> impl Iterator<Item = Pid> {
        self.entries.keys().copied()
    }

    fn record(&mut self, change: Change) {
        if SlotName::parse(change.name()).is_none() {
            self.has_other_changes = true;
        }
        self.changes.push(change);
    }

    fn count_mut(&mut self, pid: Pid, key: &Key) -> Option<&mut u64> {
        self.entries.get_mut(&pid)?.get_mut(key)
    }
}
