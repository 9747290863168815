//! Pure: the entries of this node's processes, and the deltas that announce their changes.

use std::sync::Arc;

use noex_core::sorted::SortedMap;
use noex_core::{Creation, Pid};

use super::entry::{Entry, Key};
use super::node_pid::is_node_pid;
use crate::proto::items::item_name::SlotName;
use crate::proto::sync::message::{Change, Delta};
use crate::proto::sync::message_budget::MessageBudget;

/// The entries of this node's processes.
#[derive(Debug)]
pub(crate) struct LocalEntries {
    me: Creation,
    /// The version of the entries. It is incremented with each delta.
    version: u64,
    /// The entries of each process, with a count, because a group can be joined more than once.
    entries: SortedMap<Pid, SortedMap<Key, u64>>,
    /// The changes that have not been sent in a delta yet.
    changes: Vec<Change>,
    /// The total size of these changes, and the highest urgency among them.
    size: usize,
    urgency: Option<Urgency>,
}

/// How soon a change has to be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    Slot,
    Member,
    Immediate,
}

impl LocalEntries {
    pub(crate) const fn new(me: Creation) -> Self {
        Self {
            me,
            version: 0,
            entries: SortedMap::new(),
            changes: Vec::new(),
            size: 0,
            urgency: None,
        }
    }

    /// Makes sure that the version is not 0, so that other nodes can distinguish a node without
    /// entries from a node with unknown entries.
    pub(crate) fn announce(&mut self) {
        self.version = self.version.max(1);
    }

    pub(crate) fn add(&mut self, entry: Entry) {
        let entries = self.entries.entry(entry.owner()).or_default();
        entries.entry(entry.key()).or_insert(1);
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
            self.size = 0;
            self.urgency = None;
            return None;
        }
        let changes = self.changes.iter();
        let part = changes
            .take_while(|change| budget.takes(change.size()))
            .count();
        let changes = self.changes.drain(..part).collect();

        let before = self.version;
        self.version += 1;
        Some(Delta {
            origin: self.me,
            before,
            after: self.version,
            changes,
        })
    }

    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    /// Returns the version after the next delta, or the current one if nothing has changed.
    pub(crate) fn next_version(&self) -> u64 {
        self.version + u64::from(!self.changes.is_empty())
    }

    /// Returns how soon the changes have to be sent, if there are any. Changes of members only
    /// wait while all fit into one delta, so that an end notice can name its version.
    pub(crate) fn urgency(&self, budget: MessageBudget) -> Option<Urgency> {
        let is_full = !budget.has_room(self.changes.len(), self.size);
        if is_full && self.urgency == Some(Urgency::Member) {
            return Some(Urgency::Immediate);
        }
        self.urgency
    }

    pub(crate) fn has_entries(&self, pid: Pid) -> bool {
        self.entries.contains_key(&pid)
    }

    /// Returns the first of the process's names. They are sorted before its groups.
    pub(crate) fn first_name(&self, pid: Pid) -> Option<Arc<str>> {
        for key in self.entries.get(&pid)?.keys() {
            match key {
                Key::Rank => {}
                Key::Name(name) => return Some(Arc::clone(name)),
                Key::Member { .. } => break,
            }
        }
        None
    }

    /// Returns the keys of the process's entries.
    pub(crate) fn keys_of(&self, pid: Pid) -> Vec<Key> {
        self.entries
            .get(&pid)
            .into_iter()
            .flat_map(SortedMap::keys)
            .cloned()
            .collect()
    }

    /// Returns the processes that have entries.
    pub(crate) fn pids(&self) -> impl Iterator<Item = Pid> {
        self.entries.keys().copied()
    }

    fn record(&mut self, change: Change) {
        let urgency = match &change {
            Change::Held(Entry::Member { pid, .. }) | Change::Released(Key::Member { pid, .. })
                if !is_node_pid(*pid) =>
            {
                Urgency::Member
            }
            _ if SlotName::parse(change.name()).is_some() => Urgency::Slot,
            _ => Urgency::Immediate,
        };
        self.urgency = self.urgency.max(Some(urgency));
        self.size += change.size();
        self.changes.push(change);
    }

    fn count_mut(&mut self, pid: Pid, key: &Key) -> Option<&mut u64> {
        self.entries.get_mut(&pid)?.get_mut(key)
    }
}
